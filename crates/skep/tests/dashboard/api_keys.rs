//! CI builds and deploys through a manager's dashboard, with a key that a command has created.

use serde_json::json;
use skep_testkit::{Cluster, TestCluster as _, eventually};

use crate::dashboard::PROGRAM;
use crate::dashboard::team::{add_user, served_address};

#[test]
fn an_operators_key_builds_and_deploys_until_it_is_removed() {
    let builder = Cluster::standard().daemon_flag("--dashboard=:8443");
    let site = builder.with_busybox(PROGRAM).unwrap();
    let (manager, runner) = (&site.cluster.hosts[0], &site.cluster.hosts[4]);
    let keys = |args: &[&str]| manager.skep(&[&["dashboard", "key"][..], args].concat());
    let operator = keys(&["create", "--role=operator", "ci"]).ok();
    let viewer = keys(&["create", "monitor"]).ok();
    add_user(manager, "ann", "admin");
    let listed = keys(&["ls"]).ok();
    let listed: Vec<&str> = listed.split_whitespace().collect();
    assert_eq!(listed.join(" "), "NAME ROLE ci operator monitor viewer");
    assert!(keys(&["rm", "ann"]).refused().contains("no such API key"));

    let project = runner.dir.join("project");
    std::fs::create_dir_all(&project).unwrap();
    let web = json!({"build": ".", "command": ["sh", "-c", "cat /word; exec sleep 1000"]});
    for (name, text) in [
        ("stack.yml", json!({"services": {"web": web}}).to_string()),
        ("Dockerfile", format!("FROM {}\nCOPY word /\n", site.image)),
        ("word", "built-by-ci\n".to_owned()),
    ] {
        std::fs::write(project.join(name), text).unwrap();
    }
    served_address(manager);
    let run = |key: &str, command: &str| {
        let script = format!(
            "cd {} && DOCKER_CUSTOM_HEADERS='Authorization=Bearer {key}' \
             {PROGRAM} -H tcp://{}:8443 {command}",
            project.display(),
            manager.address
        );
        runner.run_client("sh", &["-c", &script])
    };
    let expect = |key: &str, command: &str, wanted: &str| {
        eventually(wanted, || {
            let output = run(key, command);
            let text = format!("{}{}", output.stdout, output.stderr);
            text.contains(wanted).then_some(()).ok_or(text)
        });
    };
    expect(&viewer, "build .", "requires the operator role");
    // To the key of another swarm, this manager is a stranger.
    let (secret, _) = viewer.trim().rsplit_once('_').unwrap();
    for flags in ["", "--tls --tlscacert="] {
        let command = format!("{flags} service ls");
        expect(
            &format!("{secret}_00"),
            &command,
            "the API key was not sent",
        );
    }
    expect(
        &viewer,
        "dashboard user ls",
        "run this command on a manager",
    );
    run(
        &operator,
        "stack deploy --build --detach=false -c stack.yml shop",
    )
    .ok();
    expect(&viewer, "service logs shop_web", "built-by-ci");

    keys(&["rm", "ci"]).ok();
    expect(&operator, "service ls", "sign in first");
}
