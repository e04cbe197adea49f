//! The logs of a service, while the swarm or the service changes.

use super::*;

pub fn a_follower_gets_each_line_once_across_a_failover(cluster: &mut Cluster) {
    let count = "sh -c n=0;while~:;do~echo~line-$((n+=1))-;sleep~0.1;done";
    create(
        &cluster.hosts[0],
        "web",
        "--constraint node.role==worker",
        count,
    );
    let leader = cluster.leader().unwrap();
    let mut follower = crate::liveness::follower::Follower::start(&cluster.hosts[(leader + 1) % 3]);
    follower.wait_for("line-", 5);
    cluster.hosts[leader].kill();
    follower.seen.extend(follower.lines.try_iter());
    follower.wait_for("line-", follower.seen.len() + 40);
    for (index, line) in follower.seen.iter().enumerate() {
        assert!(
            line.ends_with(&format!("line-{}-", index + 1)),
            "{:#?}",
            follower.seen
        );
    }
    cluster.hosts[leader].start().unwrap();
}

pub fn logs_stay_when_the_service_is_scaled_to_0(manager: &Host) {
    docker(manager, "service scale -d web=0");
    await_output(
        manager,
        "service ps web --format {{slice~.CurrentState~0~8}}",
        "Shutdown",
    );
    assert!(docker(manager, "service logs web").contains("line-1-"));
}
