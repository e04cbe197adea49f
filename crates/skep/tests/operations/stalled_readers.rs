//! Streams whose reader has stopped, as in `service exec db pg_dump | less`.

use super::{PROGRAM, await_text, sh, start};

#[test]
fn stalled_streams_delay_neither_other_streams_nor_signals() {
    let cluster = start();
    let host = &cluster.hosts[(cluster.leader().unwrap() + 1) % 3];
    // Each command reports when it has written more than a stream's window.
    let stall = r#"skep $create -q --name web --stop-signal TERM --stop-grace-period 2s --constraint node.hostname==host4 box:1 sleep 999
        exec >/dev/null 2>&1
        for n in 1 2 3 4 5 6; do
          skep service exec web sh -c "head -c 2000000 /dev/zero; touch /out/full$n; head -c 18000000 /dev/zero" 2>error$n |
            (until [ -e read ] || [ ! -e error$n ]; do sleep 0.2; done; wc -c) >count$n 2>&1 &
        done"#;
    sh(host, stall).ok();
    await_text(host, "ls full? | wc -l", "6");
    let other = "skep service exec web head -c 20000000 /dev/zero | wc -c";
    assert_eq!(sh(host, other).ok(), "20000000");

    let terminated = format!(
        "mkfifo unread; exec 3<>unread
        {PROGRAM} service run web sh -c 'head -c 2000000 /dev/zero; touch /out/blocked; sleep 999' >&3 2>&3 &
        until [ -e blocked ]; do sleep 0.1; done; kill $!; wait $! || echo $?"
    );
    assert_eq!(sh(host, &terminated).ok(), "143");

    await_text(host, "touch read; cat count? | wc -l", "6");
    assert_eq!(sh(host, "cat error? count? | uniq").ok(), "20000000");
    assert_eq!(sh(host, "skep service ps -q web | wc -l").ok(), "1");
}
