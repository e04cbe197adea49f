//! Further processes in a container.

use std::fs;

use serde_json::json;
use skep_runtime::cgroup::Cgroup;
use skep_runtime::shim::protocol::{Event, Request};

use crate::container::{kill, started, stdin_frame};
use crate::support::{Bundle, wait_until};

#[test]
fn execs_have_users_terminals_and_input_of_their_own() {
    let bundle = Bundle::new(&["sleep", "1000"]);
    let state = started(&bundle);
    let user = json!({ "args": ["id"], "user": { "uid": 1000, "gid": 1000, "additionalGids": [5] }, "cwd": "/tmp" });
    let outcome = bundle.wait(bundle.exec_process("user", user).unwrap());
    assert_eq!(outcome.stdout, "uid=1000(user) gid=1000(user) groups=5\n");
    let terminal = json!({
        "args": ["sh", "-c", "tty; stty size; read x; echo got $x"], "terminal": true,
        "consoleSize": { "height": 30, "width": 90 },
    });
    let mut connection = bundle.exec_process("tty", terminal).unwrap();
    connection.send(&stdin_frame(b"word\n")).unwrap();
    let outcome = bundle.wait(connection);
    // The terminal echoes the word somewhere among them.
    assert!(
        outcome.stdout.contains("/dev/pts/0\r\n") && outcome.stdout.contains("30 90\r\n"),
        "{:?}",
        outcome.stdout
    );
    assert!(outcome.stdout.ends_with("got word\r\n"));
    let mut connection = bundle.exec("input", &["wc", "-c"]).unwrap();
    connection
        .send(&stdin_frame(&vec![b'x'; 1_000_000]))
        .unwrap();
    connection
        .call(&Request::CloseStdin {
            exec: Some("input".into()),
        })
        .unwrap();
    assert_eq!(bundle.wait(connection).stdout.trim(), "1000000");
    kill(&bundle);
    bundle.wait_for_shim(&state);
    bundle.assert_clean();
}

#[test]
fn an_exec_dies_with_the_container_and_its_client_is_notified() {
    let bundle = Bundle::new(&["sleep", "1000"]);
    started(&bundle);
    let exec = bundle.exec("long", &["sleep", "1000"]).unwrap();
    let mut watcher = bundle.connect();
    watcher.call(&Request::Subscribe).unwrap();
    kill(&bundle);
    assert_eq!(bundle.wait(exec).exit.code, 137);
    let mut ended = Vec::new();
    while let Some(frame) = watcher.next_frame().unwrap() {
        if let Event::Exited { exec, exit } = frame.event().unwrap() {
            ended.push((exec, exit.code));
        }
    }
    ended.sort();
    assert_eq!(ended, [(None, 137), (Some("long".into()), 137)]);
}

#[test]
fn many_execs_leave_nothing_behind() {
    let bundle = Bundle::new(&["sleep", "1000"]);
    let state = started(&bundle);
    let descriptors = || {
        fs::read_dir(format!("/proc/{}/fd", state.shim_pid))
            .unwrap()
            .count()
    };
    let files = || fs::read_dir(&bundle.dir).unwrap().count();
    let run = |n: u32| {
        drop(bundle.wait(bundle.exec(&format!("{n}"), &["true"]).unwrap()));
        assert!(bundle.exec(&format!("bad{n}"), &["nope"]).is_err());
    };
    run(0);
    wait_until("clients are gone", || descriptors() <= 12);
    let before = (descriptors(), files());
    (1..20).for_each(run);
    wait_until("descriptors are closed", || descriptors() <= before.0);
    assert_eq!(files(), before.1);
    // The last refused one tells why, and ends after that.
    let cgroup = Cgroup::open(state.cgroup.clone());
    wait_until("the refused end", || cgroup.pids().unwrap() == [state.pid]);
}
