//! A running stack: its logs, commands during a hook, and what other tools find on a node.

use std::fs;

use serde_json::json;
use skep_testkit::Host;

use super::{assert_has, await_text, sh, start};

#[test]
fn a_stack_is_observed_and_changed_during_a_hook() {
    let cluster = start();
    let host = &cluster.hosts[0];
    let create = "for name in shop_web shop_db other_web; do
          docker $create -d --name $name -l com.docker.stack.namespace=${name%_*} box:1 sh -c \"echo $name; sleep 999\"
        done";
    sh(host, create).ok();
    await_text(host, "skep stack logs other", "| other_web");
    await_text(
        host,
        "echo :$(skep stack logs --raw shop | sort):",
        ":shop_db shop_web:",
    );
    assert_eq!(
        sh(host, "skep stack logs --raw shop web shop_web").ok(),
        "shop_web"
    );
    assert_has(
        &sh(host, "skep stack logs shop other_web").refused(),
        "no such service",
    );
    assert_has(&sh(host, "skep stack logs nope").refused(), "nothing found");
    a_rollback_fails_the_waiting_update_and_keeps_a_scaling(host);
    an_old_client_writes_to_submounts_and_cadvisor_finds_the_layer(host);
}

fn a_rollback_fails_the_waiting_update_and_keeps_a_scaling(host: &Host) {
    // No node could run a hook with this reservation.
    let update = "skep service update --reserve-cpu 9999 --label-add 'skep.pre-deploy=sh -c \"echo runs >/out/hook; sleep 999\"' shop_web >progress";
    let update = format!("({update} || echo exit $?) </dev/null >result 2>&1 &");
    sh(host, &update).ok();
    await_text(host, "cat hook", "runs");
    await_text(host, "cat progress", "pre-deploy hook");
    sh(
        host,
        "skep service scale -d shop_web=2; skep service rollback -d shop_web",
    )
    .ok();
    await_text(
        host,
        "cat result",
        "cancelled during its pre-deploy hook\nexit 1",
    );
    await_text(host, "skep stack services shop", "2/2");
}

fn an_old_client_writes_to_submounts_and_cadvisor_finds_the_layer(host: &Host) {
    let source = host.dir.join("source");
    sh(
        host,
        &format!(
            "mkdir -p {0}/sub; mount -t tmpfs none {0}/sub",
            source.display()
        ),
    )
    .ok();
    let body = json!({
        "Image": "box:1", "Cmd": ["sh", "-c", "grep ' /host/sub ' /proc/mounts >/seen"],
        "HostConfig": {
            "NetworkMode": "none", "Binds": [format!("{}:/host:ro", source.display())],
            "Mounts": [{"Type": "bind", "Source": host.dir.with_file_name("out"), "Target": "/out", "BindOptions": {}}],
        },
    });
    let created = host
        .api("POST", "/v1.43/containers/create", Some(&body))
        .unwrap()
        .json();
    let id = created["Id"].as_str().unwrap();
    sh(host, &format!("skep start -a {id}")).ok();
    let read = |path: String| fs::read_to_string(host.data_root().join(path)).unwrap();
    let layer = read(format!("image/overlay2/layerdb/mounts/{id}/mount-id"));
    // Go's `path.Join` resolves `..` without the file system.
    let seen = read(format!("overlay2/{layer}/diff/seen").replace("overlay2/../", ""));
    assert_has(&seen, " rw,");
}
