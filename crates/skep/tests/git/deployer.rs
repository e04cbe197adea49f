//! A key with the role `deployer`, used by both command lines through a follower's dashboard.

use serde_json::{Value, json};
use skep_testkit::{Cluster, TestCluster as _, eventually};

use super::{PROGRAM, publish, versioned, write_stack};
use crate::command_line::{checked, skep};
use crate::dashboard::team::served_address;
use crate::operations::{assert_has, await_text, sh};

const ONLY_IMAGES: &str = "only the tags and digests of";

#[test]
fn a_deployer_changes_only_the_images_of_its_stack() {
    let site = Cluster::standard()
        .daemon_flag("--dashboard=:8443")
        .with_busybox(PROGRAM)
        .unwrap();
    let manager = &site.cluster.hosts[0];
    let [first, second, third] =
        ["1", "2", "3"].map(|tag| publish(&site, &format!("app:{tag}"), &format!("version-{tag}")));
    let write = |image: &str, change: fn(&mut Value)| {
        let mut stack =
            json!({"services": {"web": versioned(image)}, "secrets": {"word": {"file": "word"}}});
        stack["services"]["web"]["secrets"] = json!(["word"]);
        change(&mut stack["services"]);
        write_stack(manager, &stack);
    };
    write(&first, |services| {
        services["web"]["environment"] = json!({"OLD": "1"})
    });
    sh(
        manager,
        "echo one >word; skep stack deploy --detach=false -c stack.yml shop",
    )
    .ok();
    write(&first, |_| {});
    sh(
        manager,
        "for stack in shop other; do skep stack deploy --detach=false -c stack.yml $stack; done",
    )
    .ok();

    assert_has(
        &skep(manager, "dashboard key create --role deployer ci").refused(),
        "needs --stack",
    );
    assert_has(
        &skep(
            manager,
            "dashboard key create --role operator --stack shop ci",
        )
        .refused(),
        "deployer role",
    );
    let key = checked::skep(
        manager,
        "dashboard key create --role deployer --stack shop ci",
    );
    served_address(manager);
    let run = |program: &str, line: &str| {
        let connection = format!("-H tcp://{}:8443 --tls --tlscacert=", manager.address);
        sh(
            manager,
            &format!(
                "DOCKER_CUSTOM_HEADERS='Authorization=Bearer {}' {program} {connection} {line}",
                key.trim()
            ),
        )
    };
    let listed = eventually("the key is known", || {
        let output = run("skep", "service ls --format {{.Name}}");
        (output.code == 0)
            .then_some(output.stdout)
            .ok_or(output.stderr)
    });
    assert_eq!(listed, "shop_web\n");

    let deploy = "stack deploy --detach=false -c stack.yml shop";
    write(&second, |_| {});
    run("skep", deploy).ok();
    assert_has(&run("skep", "stack logs shop").ok(), "version-2");
    assert_has(&run("skep", "stack history shop").ok(), " ci ");
    run("skep", "stack ps shop").ok();
    run("skep", "stack rollback shop").ok();
    run(
        "docker",
        &format!("service update -q --image {third} shop_web"),
    )
    .ok();
    await_text(manager, "skep service logs shop_web", "version-3");
    run("docker", "service update -q --force shop_web").ok();

    let spec = || sh(manager, "skep service inspect -f '{{json .Spec}}' shop_web").ok();
    let before = spec();
    let changes: [fn(&mut Value); 3] = [
        |services| services["web"]["volumes"] = json!(["/etc:/host"]),
        |services| services["web"]["command"] = json!(["id"]),
        |services| services["web"]["deploy"]["labels"] = json!({"skep.pre-deploy": "id"}),
    ];
    for change in changes {
        write(&second, change);
        assert_has(&run("skep", deploy).refused(), ONLY_IMAGES);
    }
    write(&second, |services| {
        services["more"] = services["web"].clone()
    });
    assert_has(&run("skep", deploy).refused(), "cannot create a service");
    write(&second, |_| {});
    sh(manager, "echo two >word").ok();
    for line in [
        deploy,
        "stack rollback shop 1",
        "stack rm shop",
        "stack pause shop",
        "stack key shop",
        "stack deploy -c stack.yml other",
        "service scale -d shop_web=0",
        "service update -d --cap-add ALL shop_web",
        &format!("service update -d --image {} shop_web", site.image),
        "service update -d --force other_web",
        "service logs other_web",
        "secret inspect other_word",
        &format!("run --rm {first} true"),
    ] {
        assert_has(&run("skep", line).refused(), ONLY_IMAGES);
    }
    assert_eq!(spec(), before);
}

#[test]
fn a_deployer_deploys_from_another_checkout_only_with_the_same_files() {
    let site = Cluster::standard()
        .daemon_flag("--dashboard=:8443")
        .with_busybox(PROGRAM)
        .unwrap();
    let manager = &site.cluster.hosts[0];
    let [first, _] = ["1", "2"].map(|tag| publish(&site, &format!("app:{tag}"), tag));
    let mut web = versioned(&first.replace("app:1", "app:${TAG:-1}"));
    web["volumes"] = json!(["./conf:/conf:ro"]);
    write_stack(manager, &json!({"services": {"web": web}}));
    let deploy = "stack deploy --detach=false -c stack.yml shop";
    sh(
        manager,
        &format!("mkdir conf; echo one >conf/a; skep {deploy} --files copy; cp -r . ../ci"),
    )
    .ok();
    let key = checked::skep(
        manager,
        "dashboard key create --role deployer --stack shop ci",
    );
    served_address(manager);
    let in_ci = |script: &str, flags: &str| {
        let line = format!(
            "cd ../ci; {script}; TAG=2 DOCKER_CUSTOM_HEADERS='Authorization=Bearer {key}' skep -H tcp://{}:8443 --tls --tlscacert= {deploy} {flags}",
            manager.address
        );
        sh(manager, &line)
    };
    in_ci("true", "").ok();
    assert_has(
        &in_ci("true", "--files in-place").refused(),
        "cannot change --files",
    );
    assert_has(
        &in_ci("echo two >conf/a", "").refused(),
        "a mounted file differs",
    );
}
