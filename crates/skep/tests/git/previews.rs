//! Stacks with `--expires`.

use serde_json::json;
use skep_testkit::{Cluster, TestCluster as _, eventually};

use super::{PROGRAM, write_stack};
use crate::command_line::checked;
use crate::operations::{assert_has, sh};

#[test]
fn a_preview_is_removed_with_only_the_volumes_that_it_has_created() {
    let site = Cluster::standard().with_busybox(PROGRAM).unwrap();
    let (manager, worker) = (&site.cluster.hosts[0], &site.cluster.hosts[3]);
    checked::skep(worker, "volume create pr_earlier");
    checked::skep(worker, "volume create shared");
    let web = json!({
        "image": site.image,
        "command": ["sleep", "1000"],
        "stop_signal": "KILL",
        "volumes": ["own:/own", "earlier:/earlier", "shared:/shared", "copies:/copies", "lent:/lent"],
        "deploy": {"placement": {"constraints": [format!("node.hostname=={}", worker.name)]}, "update_config": {"monitor": "100ms"}},
    });
    let replicated = json!({"driver": "skep", "driver_opts": {"copies": "2", "size": "64m"}});
    let volumes = json!({"copies": replicated, "own": {}, "lent": {}, "earlier": {}, "shared": {"external": true}});
    write_stack(
        manager,
        &json!({"services": {"web": web}, "volumes": volumes}),
    );
    let deploy = |words: &str| {
        sh(
            manager,
            &format!("skep stack deploy --detach=false -c stack.yml {words}"),
        )
    };
    deploy("prod").ok();
    assert_has(
        &deploy("--expires 1s prod").refused(),
        "stack prod is permanent",
    );

    assert_has(&deploy("--expires 7d pr").ok(), "is a preview");
    assert_has(&deploy("pr").ok(), "in 168h");
    assert_has(&checked::skep(manager, "stack history pr"), "Expires:");
    assert_has(&checked::skep(worker, "volume ls -q"), "pr_own");
    assert_has(
        &checked::skep(manager, "volume ls -q -f driver=skep"),
        "pr_copies",
    );
    checked::skep(
        manager,
        &format!(
            "service create -d --name guest --replicas 0 --mount src=pr_lent,dst=/lent {}",
            site.image
        ),
    );
    checked::skep(manager, "service rm guest");
    deploy("--expires 10s --detach=true pr").ok();
    eventually(
        "only the other stack and the older volumes are left",
        || {
            let left = sh(manager, "skep service ls --format {{.Name}}; skep network ls --format {{.Name}} | grep _default").stdout
            + &checked::skep(worker, "volume ls -q -f driver=local");
            let wanted = "prod_web\nprod_default\npr_earlier\npr_lent\nprod_earlier\nprod_lent\nprod_own\nshared";
            (left == wanted).then_some(()).ok_or(left)
        },
    );
    eventually("only the other stack's replicated volume is left", || {
        let left = checked::skep(manager, "volume ls -q -f driver=skep");
        (left == "prod_copies").then_some(()).ok_or(left)
    });
}
