//! Docker's tutorials for overlay networks, with its own command line, and what their readers do next:
//! containers of `docker run` on networks of the swarm, on managers and on workers.

mod tutorials;

use std::collections::BTreeSet;

use skep_testkit::{Cluster, Output, Site, TestCluster as _, eventually};

use tutorials::{tutorial_for_containers, tutorial_for_services};

/// The cluster's hosts by their numbers in these tests: a follower, the two workers, the other managers.
const HOSTS: [usize; 5] = [0, 3, 4, 1, 2];

/// A command line on a host; `IMAGE` is the image of the registry, `~` a blank within a word.
fn run(site: &Site, host: usize, line: &str) -> Output {
    let line = line.replace("IMAGE", &site.image);
    crate::command_line::docker(&site.cluster.hosts[HOSTS[host]], &line)
}

/// The same where it is to succeed.
#[track_caller]
fn ok(site: &Site, host: usize, line: &str) -> String {
    let output = run(site, host, line);
    assert_eq!(output.code, 0, "{line}\n{}{}", output.stdout, output.stderr);
    output.stdout.trim_end().to_owned()
}

/// Runs until it succeeds.
#[track_caller]
fn soon(site: &Site, host: usize, line: &str) -> String {
    eventually(line, || {
        let output = run(site, host, line);
        match output.code {
            0 => Ok(output.stdout.trim_end().to_owned()),
            _ => Err(output.stdout + &output.stderr),
        }
    })
}

/// Names of the networks that a host lists.
fn networks(site: &Site, host: usize) -> BTreeSet<String> {
    let listed = ok(site, host, "network ls --format {{.Name}}");
    listed.lines().map(str::to_owned).collect()
}

fn address(site: &Site, host: usize, container: &str, network: &str) -> String {
    let format = format!("{{{{(index~.NetworkSettings.Networks~\"{network}\").IPAddress}}}}");
    ok(
        site,
        host,
        &format!("inspect --format {format} {container}"),
    )
}

/// What a name means to a container.
fn lookup(site: &Site, host: usize, container: &str, name: &str) -> BTreeSet<String> {
    let said = run(site, host, &format!("exec {container} nslookup {name}"));
    let answer = said.stdout.split_once("Name:").unwrap_or_default().1;
    let lines = answer.lines().filter(|line| line.starts_with("Address"));
    let addresses = lines.filter_map(|line| line.split_whitespace().last());
    addresses.map(str::to_owned).collect()
}

/// Waits until the name means these addresses, and no other.
#[track_caller]
fn means(site: &Site, from: (usize, &str), name: &str, expect: &[&str]) {
    let expect: BTreeSet<String> = expect.iter().map(|ip| (*ip).to_owned()).collect();
    eventually(&format!("{name} means {expect:?} to {from:?}"), || {
        let found = lookup(site, from.0, from.1, name);
        if found == expect {
            Ok(())
        } else {
            Err(format!("{found:?}"))
        }
    });
}

/// The node has the ingress network and not yet the other one, whose name is how the ingress network's id begins.
fn a_name_wins_over_the_beginning_of_an_id(site: &Site) {
    let ingress = ok(site, 0, "network inspect -f {{.Id}} ingress");
    let name = &ingress[..4];
    ok(
        site,
        0,
        &format!("network create -d overlay --attachable {name}"),
    );
    ok(
        site,
        3,
        &format!("run -d --name first --network {name} IMAGE"),
    );
    ok(site, 4, "run -d --name second IMAGE");
    ok(site, 4, &format!("network connect {name} second"));
    means(
        site,
        (3, "first"),
        "second",
        &[&address(site, 4, "second", name)],
    );
    ok(site, 3, "rm -f first");
    ok(site, 4, "rm -f second");
    soon(site, 0, &format!("network rm {name}"));
}

/// By whatever name the network and the container are called.
fn names(site: &Site) {
    a_name_wins_over_the_beginning_of_an_id(site);
    let id = ok(
        site,
        0,
        "network create -d overlay --attachable --subnet 10.99.0.0/24 net",
    );
    let asker = "service create --quiet --name asker --network name=net,alias=sal --replicas 5 \
                 --replicas-max-per-node 1 IMAGE sleep 10000";
    ok(site, 0, asker);
    let short = ok(
        site,
        1,
        &format!("run -d --name db --network-alias store --network {id} IMAGE"),
    );
    let short = &short[..12];
    ok(
        site,
        2,
        &format!("run -d --name web --network {} IMAGE", &id[..6]),
    );
    let shown = ok(
        site,
        2,
        "inspect --format {{json~.NetworkSettings.Networks}} web",
    );
    assert!(shown.starts_with("{\"net\":"), "{shown}");
    let ip = address(site, 1, "db", "net");
    let task = "ps -q --filter label=com.docker.swarm.service.name=asker";
    let tasks: Vec<String> = (0..3).map(|host| ok(site, host, task)).collect();
    for name in ["db", "store", short, "db.net"] {
        means(site, (2, "web"), name, &[&ip]);
        means(site, (0, &tasks[0]), name, &[&ip]);
    }
    // A service's alias is the service's, also where a task of it runs.
    let vip = "service inspect --format {{(index~.Endpoint.VirtualIPs~0).Addr}} asker";
    let vip = ok(site, 0, vip);
    let vip = vip.split('/').next().unwrap();
    for name in ["asker", "sal"] {
        means(site, (1, "db"), name, &[vip]);
        means(site, (0, &tasks[0]), name, &[vip]);
    }
    let format = "{{json~.NetworkSettings.Networks.net.Aliases}}{{json~.NetworkSettings.Networks.net.DNSNames}}";
    let shown = ok(site, 0, &format!("inspect --format {format} {}", tasks[0]));
    assert!(
        shown.starts_with("null[") && !shown.contains("sal"),
        "{shown}"
    );
    ok(site, 1, "rename db base");
    means(site, (2, "web"), "base", &[&ip]);
    means(site, (2, "web"), "db", &[]);
    ok(site, 1, "rename base db");
    means(site, (2, "web"), "db", &[&ip]);
}

/// Daemons come and go under their containers.
fn restarts(site: &mut Site) {
    let before = [
        address(site, 1, "db", "net"),
        address(site, 2, "web", "net"),
    ];
    for host in [1, 2] {
        site.cluster.hosts[HOSTS[host]].stop();
        site.cluster.hosts[HOSTS[host]].start().unwrap();
        // Whoever asks at once is not told that the node is in no swarm yet.
        let state = ok(site, host, "info --format {{.Swarm.LocalNodeState}}");
        assert_eq!(state, "active");
    }
    assert_eq!(address(site, 1, "db", "net"), before[0]);
    means(site, (2, "web"), "db", &[&before[0]]);
    means(site, (1, "db"), "web", &[&before[1]]);
    means(site, (1, "db"), "db", &[&before[0]]);
    soon(site, 2, "exec web wget -q -O- http://db/");
    ok(site, 2, "rm -f web");
}

/// `docker network connect`, of whatever a container is just doing.
fn connects(site: &Site) {
    let db = address(site, 1, "db", "net");
    for host in [0, 2] {
        // One that runs elsewhere.
        ok(site, host, "run -d --name late IMAGE");
        ok(site, host, "network connect --alias tardy net late");
        let ip = address(site, host, "late", "net");
        means(site, (1, "db"), "tardy", &[&ip]);
        soon(site, host, "exec late wget -q -O- http://db/");
        let again = run(site, host, "network connect net late").refused();
        assert!(
            again.contains("late is already attached to network net"),
            "{again}"
        );
        // It keeps its way out, and has one without the bridge too.
        let gone = "network disconnect bridge late";
        ok(site, host, gone);
        let routes = ok(site, host, "exec late ip route");
        assert!(routes.contains("default via"), "{routes}");
        ok(site, host, "network disconnect net late");
        means(site, (1, "db"), "tardy", &[]);
        assert_eq!(ok(site, host, "exec late ip -o -4 addr").lines().count(), 1);
        ok(site, host, "network connect net late");
        soon(site, host, "exec late wget -q -O- http://db/");
        ok(site, host, "rm -f late");
        // One that does not run yet.
        ok(site, host, "create --name later IMAGE");
        ok(site, host, "network connect net later");
        ok(site, host, "start later");
        let ip = address(site, host, "later", "net");
        means(site, (1, "db"), "later", &[&ip]);
        ok(site, host, "stop -t 1 later");
        ok(site, host, "network disconnect net later");
        ok(site, host, "start later");
        assert!(!ok(site, host, "exec later ip -o -4 addr").contains("10.99."));
        ok(site, host, "rm -f later");
    }
    assert_eq!(address(site, 1, "db", "net"), db);
    ok(
        site,
        2,
        "run -d --name fixed --network net --ip 10.99.0.77 IMAGE",
    );
    assert_eq!(address(site, 2, "fixed", "net"), "10.99.0.77");
    ok(site, 2, "rm -f fixed");
}

fn refusals(site: &Site) {
    a_name_may_be_the_beginning_of_several_ids(site);
    ok(site, 0, "network create -d overlay closed");
    for host in [0, 1] {
        let said = run(site, host, "run -d --name not --network closed IMAGE").refused();
        let expect = "Could not attach to network closed: rpc error: code = PermissionDenied desc = \
                      network closed not manually attachable";
        assert!(said.contains(expect), "{said}");
        ok(site, host, "rm not");
        let said = run(site, host, "run -d --name not --network nosuch IMAGE").refused();
        assert!(said.contains("network nosuch not found"), "{said}");
        ok(site, host, "rm not");
    }
    for (flags, expect) in [
        (
            "--ingress mesh",
            "Ingress network can only be global scope network",
        ),
        (
            "-d overlay --ipv4=false six",
            "IPv4 cannot be disabled in a Swarm scoped network",
        ),
        ("-d weave --scope swarm w", "plugin \"weave\" not found"),
        ("-d overlay --ipam-driver x w", "plugin \"x\" not found"),
        (
            "-d overlay --label com.docker.swarm.predefined=true w",
            "is for internally created",
        ),
    ] {
        let said = run(site, 0, &format!("network create {flags}")).refused();
        assert!(said.contains(expect), "{flags}: {said}");
    }
    ok(site, 0, "network create -d bridge both");
    let taken = run(site, 0, "network create -d overlay both").refused();
    assert!(
        taken.contains("network with name both already exists"),
        "{taken}"
    );
    let taken = run(site, 0, "network create -d bridge closed").refused();
    assert!(
        taken.contains("network with name closed already exists"),
        "{taken}"
    );
    ok(site, 0, "network create -d overlay --ipam-opt foo=bar told");
    let options = ok(
        site,
        0,
        "network inspect --format {{json~.IPAM.Options}} told",
    );
    assert_eq!(
        options,
        r#"{"com.docker.network.ipam.serial":"true","foo":"bar"}"#
    );
    let pruned = ok(site, 0, "network prune -f");
    let pruned: BTreeSet<&str> = pruned.lines().skip(1).collect();
    assert_eq!(pruned, BTreeSet::from(["both", "closed", "told"]));
    ok(site, 0, "network create -d overlay unused");
    let pruned = ok(site, 0, "system prune -f");
    assert!(pruned.contains("Deleted Networks:\nunused\n"), "{pruned}");
    assert!(networks(site, 0).contains("ingress"));
}

/// Portainer stops a container, and then disconnects it by the id of a network that has left the host.
fn recreates(site: &Site) {
    let id = ok(site, 0, "network create -d overlay --attachable alone");
    ok(site, 1, "run -d --name old --network alone IMAGE");
    ok(site, 1, "kill old");
    eventually("the network has left", || {
        (!networks(site, 1).contains("alone"))
            .then_some(())
            .ok_or(String::new())
    });
    ok(site, 1, &format!("network disconnect -f {id} old"));
    assert_eq!(
        ok(
            site,
            1,
            "inspect --format {{json~.NetworkSettings.Networks}} old"
        ),
        "{}"
    );
    ok(site, 1, "rm old");
    soon(site, 0, "network rm alone");
}

/// A node that leaves takes its containers off the swarm's networks; they run on.
fn leaves(site: &Site) {
    ok(site, 1, "swarm leave");
    let left = ok(
        site,
        1,
        "inspect --format {{json~.NetworkSettings.Networks}} db",
    );
    assert_eq!(left, "{}");
    assert_eq!(
        ok(site, 1, "inspect --format {{.State.Status}} db"),
        "running"
    );
    assert!(!networks(site, 1).contains("net"));
    ok(site, 1, "network create own");
    ok(site, 1, "network connect own db");
    ok(site, 1, "rm -f db");
}

#[test]
fn containers_are_on_the_swarms_networks_as_the_tutorials_say() {
    let site = Cluster::standard();
    let mut site = site.with_nginx(env!("CARGO_BIN_EXE_skep")).unwrap();
    tutorial_for_services(&site);
    tutorial_for_containers(&site);
    names(&site);
    restarts(&mut site);
    connects(&site);
    recreates(&site);
    refusals(&site);
    leaves(&site);
}

fn a_name_may_be_the_beginning_of_several_ids(site: &Site) {
    let mut ids: Vec<String> = Vec::new();
    // Ids have 36 different characters.
    let name = loop {
        let id = ok(
            site,
            0,
            &format!("network create -d overlay some{}", ids.len()),
        );
        let first = id[..1].to_owned();
        ids.push(id);
        if ids.iter().filter(|id| id.starts_with(&first)).count() == 2 {
            break first;
        }
    };
    ids.push(ok(site, 0, &format!("network create -d overlay {name}")));
    ok(site, 0, &format!("network rm {}", ids.join(" ")));
}
