//! Secret providers.

use skep_testkit::eventually;

use super::{TestPlugin, standard_cluster};

#[test]
fn each_task_gets_its_own_secret_from_the_driver_and_no_store_has_it() {
    let cluster = standard_cluster();
    let host = &cluster.hosts[0];
    let start = |manager| TestPlugin::start(manager, "secrets", "vault");
    let plugins: Vec<_> = cluster.hosts[..3].iter().map(start).collect();
    host.docker(&["secret", "create", "--driver", "vault", "pass"])
        .ok();
    let shows = "cat /run/secrets/pass; echo; sleep 100000";
    let create = [
        "service",
        "create",
        "-d",
        "--name",
        "s",
        "--replicas",
        "2",
        "--secret",
        "pass",
    ];
    host.docker(&[&create[..], &["small:1", "sh", "-c", shows]].concat())
        .ok();
    let tasks = ["service", "ps", "s", "--no-trunc", "-q"];
    eventually("tasks show their secrets", || {
        let logs = host.docker(&["service", "logs", "--raw", "s"]).ok();
        let tasks = host.docker(&tasks).ok();
        let has_own = |task: &str| logs.contains(&format!("pass of {task}"));
        match tasks.lines().count() == 2 && tasks.lines().all(has_own) {
            true => Ok(()),
            false => Err(format!("{tasks}\n{logs}")),
        }
    });
    let mut calls: Vec<_> = plugins.iter().flat_map(TestPlugin::calls).collect();
    calls.retain(|call| call != "Plugin.Activate");
    assert_eq!(calls, ["SecretProvider.GetSecret"; 2]);
}
