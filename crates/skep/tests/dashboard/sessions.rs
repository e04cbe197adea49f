//! The end of a session, at all managers of a swarm.

use serde_json::Value;
use skep_testkit::{Cluster, eventually};

use crate::dashboard::PROGRAM;
use crate::dashboard::access::Session;
use crate::dashboard::team::add_user;

#[track_caller]
fn await_status(session: &Session<'_>, expected: u16) {
    eventually(&format!("the status is {expected}"), || {
        let (status, text) = session.get("/api/services");
        (status == expected).then_some(()).ok_or(text)
    });
}

#[test]
fn a_logout_ends_only_its_own_session_on_all_managers_and_for_good() {
    let builder = Cluster::standard().daemon_flag("--dashboard=127.0.0.1:8443");
    let mut cluster = builder.start(PROGRAM).unwrap();
    add_user(&cluster.hosts[0], "ann", "viewer");
    let ending = Session::log_in(&cluster.hosts[0], "ann");
    let lasting = Session::log_in(&cluster.hosts[1], "ann").cookies;
    let copied = cluster.dir().join("copied.cookies");
    std::fs::copy(&ending.cookies, &copied).unwrap();
    assert_eq!(ending.send("DELETE", "/session", &Value::Null).0, 204);

    cluster.hosts[1].kill();
    cluster.hosts[1].start().unwrap();
    for host in &cluster.hosts[..3] {
        for (cookies, status) in [(lasting.clone(), 200), (copied.clone(), 401)] {
            await_status(&Session { host, cookies }, status);
        }
    }
}
