//! A task's log on a small disk.

use skep_testkit::{Cluster, Host, own_disk};

use super::{PROGRAM, assert_has, await_text, import, sh};

fn start(host: &mut Host, flags: &[&str]) -> anyhow::Result<()> {
    if host.name == "host4" {
        own_disk::mount_at(host, &host.data_root(), 128 << 20)?;
    }
    host.start_with(flags)
}

#[test]
fn a_task_log_is_limited_counted_and_named_when_the_disk_is_full() {
    let cluster = Cluster::standard()
        .started_by(start)
        .start(PROGRAM)
        .unwrap();
    import(&cluster);
    let (follower, worker) = (&cluster.hosts[0], &cluster.hosts[3]);
    // Over 60 MB in the log, where a zero byte takes six.
    let create = "docker $create -d --name noisy --constraint node.hostname==host4 box:1 \
        sh -c 'head -c 11000000 /dev/zero; touch /out/written; sleep 999'";
    sh(follower, create).ok();
    await_text(follower, "ls", "written");
    let usage = worker.api("GET", "/system/df", None).unwrap().json();
    let mib = usage["Containers"][0]["SizeRw"].as_u64().unwrap() >> 20;
    assert!((20..=50).contains(&mib), "{usage}");

    let plain = "docker inspect -f '{{json .HostConfig.LogConfig}}' $(docker create box:1 true)";
    assert_has(&sh(worker, plain).ok(), r#""Config":{}"#);

    let fill = format!(
        "cd {}; sync -f .; fallocate -l $(($(stat -fc '%a*%S' .) - 2000000)) filler",
        own_disk::disk_of(worker).display()
    );
    sh(worker, &fill).ok();
    await_text(
        follower,
        "skep swarm doctor",
        "the log of container noisy.1.",
    );
}
