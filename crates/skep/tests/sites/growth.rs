//! Networks that outgrow their first subnet.

use super::*;

#[test]
fn full_networks_grow_and_old_tasks_reach_the_new_ones() {
    // Not the standard cluster: its subnets are too large to fill.
    let mut lab = Lab::new(&LabSpec::new(PROGRAM, 4)).unwrap();
    for host in &mut lab.hosts {
        host.start().unwrap();
    }
    import(&lab.hosts);
    let (leader, follower) = (&lab.hosts[0], &lab.hosts[1]);
    let pool = "--default-addr-pool 10.77.0.0/16 --default-addr-pool-mask-length 29";
    docker(leader, &format!("swarm init --advertise-addr eth0 {pool}"));
    let join = |host: &Host, role: &str| {
        let token = docker(leader, &format!("swarm join-token -q {role}"));
        docker(
            host,
            &format!("swarm join --token {token} {}", leader.address),
        );
    };
    lab.hosts[1..3]
        .iter()
        .for_each(|host| join(host, "manager"));
    docker(follower, "network create -d overlay net");
    let serve = "httpd -f -h /etc";
    create(
        follower,
        "old",
        "--network net -p 8080:80 --constraint node.hostname==host1",
        serve,
    );
    await_replicas(follower, "old", "1/1");
    let old = docker(leader, "ps -q");
    // The ingress network is full now.
    join(&lab.hosts[3], "worker");
    create(
        follower,
        "new",
        "--network net -p 8081:80 --replicas 8",
        serve,
    );
    await_replicas(follower, "new", "8/8");
    let subnets = docker(
        follower,
        "network inspect net --format {{range~.IPAM.Config}}{{.Subnet}},{{end}}",
    );
    assert_eq!(subnets, "10.77.0.8/29,10.77.255.192/27,");

    let (client, _) = lab.make_client().unwrap();
    let check = |lab: &Lab| {
        let get = |name: &str| format!("timeout~2~wget~-qO-~{name}/hostname");
        let all = format!(
            "exec {old} sh -c for~n~in~$(seq~8);do~{};done|sort~-u|wc~-l",
            get("new")
        );
        await_output(&lab.hosts[0], &all, "8");
        let new = docker(&lab.hosts[3], "ps -ql");
        assert_eq!(
            docker(&lab.hosts[3], &format!("exec {new} sh -c {}", get("old"))),
            old
        );
        for (host, port) in lab.hosts.iter().flat_map(|it| [(it, 8080), (it, 8081)]) {
            for _ in 0..8 {
                let answer = get_in(&client, (host.address, port).into(), "/hostname");
                assert_eq!(answer.unwrap().status, 200);
            }
        }
    };
    check(&lab);
    lab.hosts[0].stop();
    lab.hosts[0].start().unwrap();
    check(&lab);
}
