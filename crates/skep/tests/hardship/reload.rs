//! What a running daemon takes over from its files, and whether containers end with it.

use std::fs;
use std::net::SocketAddr;

use nix::sys::signal::Signal;
use serde_json::json;
use skep_testkit::{Host, Lab, eventually, get_in};

use crate::hardship::{ask, hosts, import, run, state};

#[test]
fn sighup_reloads_and_says_so_and_the_end_is_as_asked() {
    let mut lab = hosts(1);
    let file = lab.hosts[0].dir.join("daemon.json");
    fs::write(&file, r#"{"labels": ["a=1"], "debug": false}"#).unwrap();
    let path = file.display().to_string();
    let metrics = "0.0.0.0:9323";
    lab.hosts[0]
        .start_with(&["--config-file", &path, "--metrics-addr", metrics])
        .unwrap();
    import(&lab.hosts[0]);
    let host = &lab.hosts[0];
    assert_eq!(
        ask(host, "GET", "/info", None, 200)["Labels"],
        json!(["a=1"])
    );
    let begin = ask(host, "GET", "/info", None, 200)["SystemTime"]
        .as_str()
        .unwrap()
        .to_owned();
    fs::write(
        &file,
        r#"{"labels": ["a=2"], "debug": true, "insecure-registries": ["r.test:5000"],
            "max-concurrent-downloads": 9, "shutdown-timeout": 7, "features": {"cdi": true},
            "runtimes": {"other": {"path": "/usr/sbin/runc"}}}"#,
    )
    .unwrap();
    host.signal(Signal::SIGHUP);
    eventually("the labels are new", || {
        let info = ask(host, "GET", "/info", None, 200);
        let right = info["Labels"] == json!(["a=2"]) && info["Debug"] == true;
        if right {
            Ok(())
        } else {
            Err(info["Labels"].to_string())
        }
    });
    // Until a second is over: times of the command line have no more digits.
    let begin = format!("{}Z", &begin[..19]);
    eventually("an event tells of it", || {
        let until = ["events", "--since", &begin, "--until", "0s"];
        let said = host.docker(&[&until[..], &["--filter", "type=daemon"]].concat());
        let told = said.stdout.contains("daemon reload")
            && said.stdout.contains("max-concurrent-downloads=9")
            && said.stdout.contains("shutdown-timeout=7")
            && said.stdout.contains("features={\"cdi\":true}");
        if told {
            Ok(())
        } else {
            Err(said.stdout + &said.stderr)
        }
    });
    let info = ask(host, "GET", "/info", None, 200);
    assert_eq!(info["Runtimes"]["other"]["path"], "/usr/sbin/runc");
    another_runtime_learns_which_system_calls_are_open(host);
    // A file that cannot be used changes nothing.
    fs::write(&file, r#"{"no-such-key": 1}"#).unwrap();
    host.signal(Signal::SIGHUP);
    eventually("the refusal is logged", || {
        let log = fs::read_to_string(host.dir.join("daemon.log")).unwrap();
        let text = "the following directives don't match any configuration option: no-such-key";
        if log.contains(text) { Ok(()) } else { Err(log) }
    });
    assert_eq!(
        ask(host, "GET", "/info", None, 200)["Labels"],
        json!(["a=2"])
    );
    let address = SocketAddr::from((host.address, 9323));
    let text = get_in(&host.namespace, address, "/metrics").unwrap().text();
    assert!(text.contains("engine_daemon_"), "{text}");

    containers_end_with_the_daemon_where_configured(&mut lab);
    crate::hardship::assert_no_leaks(&mut lab);
}

fn another_runtime_learns_which_system_calls_are_open(host: &Host) {
    let look = ["grep", "Seccomp:", "/proc/self/status"];
    let body =
        json!({"Image": crate::hardship::IMAGE, "Cmd": look, "HostConfig": {"Runtime": "other"}});
    ask(
        host,
        "POST",
        "/containers/create?name=elsewhere",
        Some(body),
        201,
    );
    ask(host, "POST", "/containers/elsewhere/start", None, 204);
    ask(host, "POST", "/containers/elsewhere/wait", None, 200);
    let said = host.docker(&["logs", "elsewhere"]).ok();
    assert_eq!(said, "Seccomp:\t2");
    ask(host, "DELETE", "/containers/elsewhere", None, 204);
}

/// Containers outlive their daemon, unless it is started with `--stop-containers`.
fn containers_end_with_the_daemon_where_configured(lab: &mut Lab) {
    let lives = run(&lab.hosts[0], "lives", json!({}));
    lab.hosts[0].stop();
    assert!(!lab.hosts[0].socket().exists(), "its socket goes with it");
    lab.hosts[0].start().unwrap();
    let runs = |host: &Host| state(host, &lives)["Running"] == true;
    assert!(runs(&lab.hosts[0]), "it outlived the first daemon");
    lab.hosts[0].stop();
    lab.hosts[0].start_with(&["--stop-containers"]).unwrap();
    assert!(
        !runs(&lab.hosts[0]),
        "what the last daemon left running is stopped"
    );
    ask(&lab.hosts[0], "POST", "/containers/lives/start", None, 204);
    lab.hosts[0].stop();
    lab.hosts[0].start().unwrap();
    assert!(!runs(&lab.hosts[0]), "it was stopped with its daemon");
    ask(&lab.hosts[0], "DELETE", "/containers/lives", None, 204);
}
