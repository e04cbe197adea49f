//! An update of a service with one replica and default settings, while a request is open.

use std::time::Duration;

use skep_testkit::images;

use crate::proxy::requests::Request;
use crate::proxy::setup::{self, skep, words};

/// `/cgi-bin/slow` answers when `/finish` exists.
const SERVER: &str = r"mkdir /cgi-bin
printf '#!/bin/sh\ntouch /open\nuntil [ -e /finish ]; do sleep 0.1; done\necho\necho finished\n' >/cgi-bin/slow
chmod +x /cgi-bin/slow
exec httpd -f -h /";

#[test]
fn new_requests_are_held_while_the_last_task_finishes_an_open_one() {
    let cluster = setup::swarm();
    let (host, entry, other) = (&cluster.hosts[0], &cluster.hosts[3], &cluster.hosts[4]);
    host.docker_with_input(&words("import - box"), &images::busybox().unwrap())
        .ok();
    skep(host, "swarm update --acme-server off");
    let create = format!(
        "service create -q --name app --stop-signal KILL --constraint node.hostname=={} \
         --label skep.http=a.test:80 box sh -c",
        host.name
    );
    host.skep(&[words(&create), vec![SERVER]].concat()).ok();
    let get = |path: &str| Request::new(&format!("https://a.test/{path}")).with("max-time", "60");
    let old = get("etc/hostname").until(other, 200).body;
    get("etc/hostname").until(entry, 200);
    std::thread::scope(|scope| {
        let open = scope.spawn(|| get("cgi-bin/slow").send(entry));
        get("open").until(entry, 200);
        skep(host, "service update -d --force app");
        setup::await_log(host, "the stop signal waits for open requests");
        let held = scope.spawn(|| get("etc/hostname").send(other));
        // Without a draining task, a request waits only 5 s.
        std::thread::sleep(Duration::from_secs(6));
        host.docker(&["exec", old.trim(), "touch", "/finish"]);
        assert_eq!(open.join().unwrap().body.trim(), "finished");
        let held = held.join().unwrap();
        assert_eq!(held.status, 200);
        assert_ne!(held.body, old);
    });
}
