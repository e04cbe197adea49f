//! A daemon that dies between the start of a container and its record.

use serde_json::json;

use crate::hardship::{IMAGE, ask, one_host, state};

#[test]
fn a_program_that_has_ended_meanwhile_counts_as_run() {
    let mut lab = one_host();
    let host = &mut lab.hosts[0];
    let body = json!({"Image": IMAGE, "Cmd": ["sh", "-c", "exit 7"]});
    let created = ask(host, "POST", "/containers/create?name=job", Some(body), 201);
    ask(host, "POST", "/containers/job/start", None, 204);
    ask(host, "POST", "/containers/job/wait", None, 200);
    host.kill();
    // A container that was only created has no such file.
    let file = format!("containers/{}/state.json", created["Id"].as_str().unwrap());
    std::fs::remove_file(host.data_root().join(file)).unwrap();
    host.start().unwrap();
    let found = state(host, "job");
    assert_eq!(found["Status"], "exited");
    assert_eq!(found["ExitCode"], 7);
}
