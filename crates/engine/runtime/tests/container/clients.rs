//! Clients of a shim: what they read and write, and how long they are waited for.

use std::io::Write;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::process::{Resource, Rlimit};
use skep_runtime::shim::protocol::{Attach, Kind, Request};

use crate::container::{started, stdin_frame};
use crate::support::{Bundle, wait_until};

#[test]
fn a_client_that_reads_nothing_holds_nobody_up_for_long() {
    let bundle = Bundle::shell("head -c 20000000 /dev/zero | tr '\\0' x; echo done > /tmp/done");
    bundle.create().unwrap();
    let _never_reads = bundle.attach();
    let begin = Instant::now();
    bundle.connect().call(&Request::Start).unwrap();
    wait_until("all is written", || {
        bundle.rootfs().join("tmp/done").exists()
    });
    skep_testkit::speed_goal(
        "20 MB of output beside a stalled client",
        begin.elapsed(),
        Duration::from_secs(9),
    );
    wait_until("it ended", || bundle.exit_record().is_some());
    let logged: usize = bundle.logged().iter().map(|(_, text)| text.len()).sum();
    assert_eq!(logged, 20_000_000, "the log has everything all the same");
}

#[test]
fn an_exec_and_a_client_that_is_waited_for_lose_nothing_however_late_they_read() {
    const SIZE: usize = 4_000_000;
    let flood = format!("head -c {SIZE} /dev/zero | tr '\\0' x");
    let bundle = Bundle::shell(&format!(
        "until test -f /tmp/go; do sleep 0.01; done; {flood}; exit 5"
    ));
    bundle.create().unwrap();
    let (patient, impatient) = (bundle.attach_as(true), bundle.attach());
    bundle.connect().call(&Request::Start).unwrap();
    let script = format!("{flood}; exit 3");
    let exec = bundle.exec("dump", &["sh", "-c", &script]).unwrap();
    poll(exec.stream(), PollFlags::IN);
    std::fs::write(bundle.rootfs().join("tmp/go"), "").unwrap();
    // Nobody reads. The one that may be let go tells when the timeout has expired.
    poll(impatient.stream(), PollFlags::empty());
    for (client, code) in [(exec, 3), (patient, 5)] {
        let outcome = bundle.wait(client);
        assert_eq!((outcome.stdout.len(), outcome.exit.code), (SIZE, code));
    }
}

/// Waits for events, or for the end of the connection.
fn poll(stream: &std::os::unix::net::UnixStream, events: PollFlags) {
    let mut fds = [PollFd::new(stream, events)];
    let timeout = Timespec::try_from(Duration::from_secs(30)).unwrap();
    assert_eq!(rustix::event::poll(&mut fds, Some(&timeout)).unwrap(), 1);
}

#[test]
fn a_shim_without_room_for_clients_keeps_its_container_and_takes_them_later() {
    const FILES: u64 = 64;
    let bundle = Bundle::new(&["sleep", "1000"]);
    let state = started(&bundle);
    let hard = rustix::process::getrlimit(Resource::Nofile).maximum;
    let limit = |current| Rlimit {
        current,
        maximum: hard,
    };
    let shim = rustix::process::Pid::from_raw(state.shim_pid);
    rustix::process::prlimit(shim, Resource::Nofile, limit(Some(FILES))).unwrap();
    let mut clients: Vec<_> = (0..FILES + 10).map(|_| bundle.connect()).collect();
    wait_until("no more are taken", || {
        let said = std::fs::read_to_string(bundle.dir.join("shim.log")).unwrap_or_default();
        said.contains("accept")
    });
    let mut last = clients.pop().unwrap();
    drop(clients);
    last.call(&Request::Hello).unwrap();
    assert!(state.is_alive());
}

#[test]
fn a_slow_client_gets_every_byte() {
    let bundle = Bundle::shell("seq 1 200000");
    let outcome = bundle.run();
    let expect: String = (1..=200_000).map(|n| format!("{n}\n")).collect();
    assert!(
        outcome.stdout == expect,
        "{} of {} bytes",
        outcome.stdout.len(),
        expect.len()
    );
}

#[test]
fn many_clients_share_output_and_input() {
    let bundle = Bundle::new(&["cat"]).open_stdin();
    bundle.create().unwrap();
    let mut clients: Vec<_> = (0..3).map(|_| bundle.attach()).collect();
    bundle.connect().call(&Request::Start).unwrap();
    clients[0].send(&stdin_frame(b"from 0\n")).unwrap();
    for client in &mut clients[..2] {
        assert_eq!(client.next_frame().unwrap().unwrap().payload, b"from 0\n");
    }
    let mut last = clients.pop().unwrap();
    assert_eq!(last.next_frame().unwrap().unwrap().payload, b"from 0\n");
    last.send(&stdin_frame(b"last\n")).unwrap();
    assert_eq!(last.next_frame().unwrap().unwrap().payload, b"last\n");
    last.call(&Request::CloseStdin { exec: None }).unwrap();
    assert_eq!(bundle.wait(last).exit.code, 0);
    for client in clients {
        assert_eq!(bundle.wait(client).exit.code, 0);
    }
}

#[test]
fn input_ends_with_its_first_client_when_asked_so() {
    let mut bundle = Bundle::new(&["cat"]).open_stdin();
    bundle.spec.stdin_once = true;
    let state = bundle.create().unwrap();
    let mut client = bundle.attach();
    client.call(&Request::Start).unwrap();
    client.send(&stdin_frame(b"x\n")).unwrap();
    drop(client);
    wait_until("cat saw the end", || bundle.exit_record().is_some());
    assert_eq!(bundle.exit_record().unwrap().code, 0);
    assert_eq!(bundle.logged(), [("stdout".into(), "x\n".to_owned())]);
    bundle.wait_for_shim(&state);
}

#[test]
fn nonsense_on_the_socket_costs_its_sender_only() {
    let bundle = Bundle::new(&["sleep", "1000"]);
    started(&bundle);
    for bytes in [
        vec![0xff; 64],
        stdin_frame(b"x"),
        vec![5, 0, 0, 0, 0, b'{', b'}', b'}', b'}', b'}'],
        vec![1],
    ] {
        let mut connection = bundle.connect();
        // Whatever the answer is.
        let _ = connection.send(&bytes);
    }
    let mut connection = bundle.connect();
    let mut stream = connection.stream();
    stream.write_all(&Request::Hello.to_bytes()[..3]).unwrap();
    stream.write_all(&Request::Hello.to_bytes()[3..]).unwrap();
    let frame = connection.next_frame().unwrap().unwrap();
    assert_eq!(frame.kind, Kind::Reply);
    let missing = Request::Attach(Attach {
        exec: Some("none".into()),
        ..Attach::default()
    });
    assert_eq!(
        connection.call(&missing).unwrap_err().to_string(),
        "exec none is not running"
    );
}

#[test]
fn a_terminal_is_resized() {
    let bundle = Bundle::shell(
        "trap 'stty size; exit' WINCH; echo up > /tmp/up; while :; do sleep 0.01; done",
    )
    .terminal();
    started(&bundle);
    let mut attached = bundle.attach();
    wait_until("the trap is set", || {
        bundle.rootfs().join("tmp/up").exists()
    });
    attached
        .call(&Request::Resize {
            exec: None,
            rows: 11,
            columns: 22,
        })
        .unwrap();
    assert_eq!(bundle.wait(attached).stdout, "11 22\r\n");
}
