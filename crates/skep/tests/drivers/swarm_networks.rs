//! Networks of the swarm that plugins make, or give out the addresses of.

use skep_testkit::{Cluster, Host, eventually, images};

use super::{TestPlugin, docker, standard_cluster};

const SERVE: &str = "small:1 httpd -f -p 80 -h /etc";

/// Starts a plugin, and has its node tell the managers of it.
fn plug(host: &Host, kind: &str, name: &str) -> TestPlugin {
    let plugin = TestPlugin::start(host, kind, name);
    // Else the daemon would find it with its next look, some seconds later.
    docker(host, "volume ls").ok();
    plugin
}

fn create_service(manager: &Host, name: &str, flags: &str) {
    let create = "service create --detach --stop-grace-period 1s --init";
    docker(manager, &format!("{create} --name {name} {flags} {SERVE}")).ok();
}

/// The container of a service on a host, once it runs.
fn container(host: &Host, service: &str) -> String {
    eventually(&format!("{service} runs on {}", host.name), || {
        let id = docker(host, &format!("ps -q -f name={service}.")).ok();
        Some(id)
            .filter(|id| !id.is_empty())
            .ok_or("no container".to_owned())
    })
}

fn wait_until_reached(host: &Host, container: &str, name: &str) {
    eventually(&format!("{name} answers"), || {
        let asked = docker(
            host,
            &format!("exec {container} busybox timeout 3 wget -qO- http://{name}/passwd"),
        );
        asked
            .stdout
            .contains("root")
            .then_some(())
            .ok_or(asked.stderr)
    });
}

fn wait_until_said(manager: &Host, service: &str, why: &str) {
    eventually("the service says why it waits", || {
        let said = docker(
            manager,
            &format!("service ps --no-trunc --format {{{{.Error}}}} {service}"),
        )
        .ok();
        said.contains(why).then_some(()).ok_or(said)
    });
}

fn wait_for_files(plugin: &TestPlugin, folder: &str, count: usize) {
    eventually(&format!("the plugin has {count} in {folder}"), || {
        let files = plugin.files(folder);
        (files.len() == count)
            .then_some(())
            .ok_or(format!("{files:?}"))
    });
}

#[test]
fn a_plugins_network_spans_the_nodes_that_have_the_plugin() {
    let mut cluster = standard_cluster();
    let known = cluster.hosts[0].dir.join("../wide-nodes");
    std::fs::create_dir_all(&known).unwrap();
    // The client's node, a worker, and the other managers: the leader allocates the network.
    let mut plugins = [0, 3, 1, 2].map(|at| {
        let host = &cluster.hosts[at];
        std::fs::write(known.join(host.address.to_string()), "").unwrap();
        plug(host, "wide", "wide")
    });
    let [manager, _, _, worker, bare] = &mut cluster.hosts[..] else {
        unreachable!()
    };
    let id = docker(manager, "network create -d wide --attachable -o a=b n1").ok();
    create_service(
        manager,
        "web",
        &format!("--network n1 --constraint node.hostname=={}", worker.name),
    );
    create_service(
        manager,
        "lost",
        &format!("--network n1 --constraint node.hostname=={}", bare.name),
    );
    let web = container(worker, "web");
    wait_until_said(manager, "lost", "missing plugin on 1 node");
    let shown = docker(
        manager,
        "network inspect -f {{.Scope}},{{.Driver}},{{.Options}} n1",
    )
    .ok();
    assert_eq!(shown, "swarm,wide,map[a:b number:7]");
    let allocated = plugins.iter().flat_map(|plugin| plugin.files("allocated"));
    assert_eq!(allocated.collect::<Vec<_>>(), [id.as_str()]);
    assert_eq!(plugins[1].files("made"), [id]);
    assert!(plugins[0].files("made").is_empty());
    // The plugin names no gateway, so the way out is that of overlay networks.
    let routes = docker(worker, &format!("exec {web} ip route")).ok();
    assert!(routes.contains("default via 172."), "{routes}");

    std::fs::write(plugins[0].directory.join("gateway"), "").unwrap();
    docker(
        manager,
        &format!("run -d --name guest --network n1 {SERVE}"),
    )
    .ok();
    let routes = docker(manager, "exec guest ip route").ok();
    assert!(
        routes.contains("default via 10.0.1.1 dev net0") && !routes.contains("172."),
        "{routes}"
    );
    for name in ["web", "tasks.web"] {
        wait_until_reached(manager, "guest", name);
    }

    the_network_is_recreated_only_after_a_boot(worker, &mut plugins[1]);

    docker(manager, "rm -f guest").ok();
    docker(manager, "service rm web lost").ok();
    for plugin in &plugins {
        wait_for_files(plugin, "made", 0);
    }
    let calls = plugins[1].calls();
    let last = ["Leave", "DeleteEndpoint", "DeleteNetwork"].map(|it| format!("NetworkDriver.{it}"));
    assert!(calls.ends_with(&last), "{calls:?}");
    eventually("the network is free", || {
        let removed = docker(manager, "network rm n1");
        removed
            .stderr
            .is_empty()
            .then_some(())
            .ok_or(removed.stderr)
    });
    for plugin in &plugins {
        wait_for_files(plugin, "allocated", 0);
    }
    each_node_has_its_own_network_of_a_local_plugin(&cluster.hosts[..3]);
}

fn the_network_is_recreated_only_after_a_boot(worker: &mut Host, plugin: &mut TestPlugin) {
    let creations = |plugin: &TestPlugin| {
        let calls = plugin.calls().into_iter();
        calls.filter(|call| call.ends_with("CreateNetwork")).count()
    };
    let web = container(worker, "web");
    worker.kill();
    worker.start().unwrap();
    wait_until_reached(worker, &web, "guest");
    wait_until_reached(worker, &web, "web");
    assert_eq!(creations(plugin), 1);

    worker.lose_power();
    worker.prepare_exec_root().unwrap();
    *plugin = TestPlugin::start(worker, "wide", "wide");
    worker.start().unwrap();
    wait_until_reached(worker, &container(worker, "web"), "guest");
    assert!(creations(plugin) > 1);
}

fn each_node_has_its_own_network_of_a_local_plugin(managers: &[Host]) {
    // The leader asks its own plugin for the network's scope.
    let wires = managers.iter().map(|host| plug(host, "networks", "wires"));
    let wires: Vec<_> = wires.collect();
    let manager = &managers[0];
    docker(manager, "network create -d wires --scope swarm n2").ok();
    create_service(
        manager,
        "near",
        &format!("--network n2 --constraint node.hostname=={}", manager.name),
    );
    let near = container(manager, "near");
    wait_until_reached(manager, &near, &near);
    assert!(
        !wires
            .iter()
            .flat_map(TestPlugin::calls)
            .any(|call| call.ends_with("AllocateNetwork"))
    );
}

#[test]
fn a_plugin_of_the_managers_gives_out_the_addresses_of_an_overlay_network() {
    // Not the standard cluster: the plugin keeps its addresses on its own host, and the test needs that host to
    // be the leader again after a restart.
    let cluster = Cluster::managers(1).workers(1);
    let mut cluster = cluster.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    let small = images::busybox().unwrap();
    for host in &cluster.hosts {
        host.docker_with_input(&["import", "-", "small:1"], &small)
            .ok();
    }
    let [manager, worker] = &mut cluster.hosts[..] else {
        unreachable!()
    };
    let plugin = plug(manager, "addresses", "register");
    let create = "network create -d overlay --attachable --ipam-driver register";
    docker(manager, &format!("{create} --ipam-opt refuse=1 n0")).ok();
    // Each takes an address of the routing mesh before it waits, and gives it back.
    create_service(manager, "also", "--network n0 --publish 81:80");
    create_service(manager, "stuck", "--network n0 --publish 82:80");
    wait_until_said(
        manager,
        "stuck",
        "IpamDriver.RequestPool: all pools are in use",
    );
    docker(manager, "service rm stuck also").ok();
    docker(manager, "network rm n0").ok();

    // Six addresses: the gateway, the service, its task, the task's node, a container and its node.
    docker(manager, &format!("{create} --subnet 10.97.0.0/29 n1")).ok();
    create_service(
        manager,
        "web",
        "--network n1 --constraint node.role==worker",
    );
    let web = container(worker, "web");
    wait_for_files(&plugin, "given/pool", 4);
    let guest = format!("run -d --name guest --network n1 --ip 10.97.0.1 {SERVE}");
    docker(manager, &guest).ok();
    wait_until_reached(manager, "guest", "web");
    wait_until_reached(worker, &web, "10.97.0.1");
    let vip = docker(manager, "service inspect -f {{.Endpoint.VirtualIPs}} web").ok();
    assert!(vip.contains("10.97.0.5/29"), "{vip}");
    wait_for_files(&plugin, "given/pool", 6);
    docker(manager, "service scale --detach web=2").ok();
    wait_until_said(
        manager,
        "web",
        "IpamDriver.RequestAddress: no address is free",
    );

    // The next leader tells a plugin that has forgotten everything what is in use.
    manager.kill();
    std::fs::remove_dir_all(plugin.directory.join("given")).unwrap();
    manager.start().unwrap();
    wait_for_files(&plugin, "given/pool", 6);
    docker(manager, "rm -f guest").ok();
    eventually("the task that waited gets an address", || {
        let running = docker(worker, "ps -q").ok();
        (running.lines().count() == 2).then_some(()).ok_or(running)
    });

    // While the plugin says nothing, others get their addresses.
    plugin.set_hanging(true);
    docker(manager, "service rm web").ok();
    docker(manager, "network create -d overlay n2").ok();
    create_service(
        manager,
        "other",
        "--network n2 --constraint node.role==worker",
    );
    container(worker, "other");
    plugin.set_hanging(false);
    wait_for_files(&plugin, "given/pool", 1);
    docker(manager, "network rm n1").ok();
    wait_for_files(&plugin, "given", 0);
}

#[test]
fn a_refused_allocation_is_an_error_and_a_plugin_gets_its_interface_back() {
    let cluster = standard_cluster();
    std::fs::create_dir_all(cluster.hosts[0].dir.join("../wide-nodes")).unwrap();
    let plugins = [0, 1, 2].map(|at| plug(&cluster.hosts[at], "wide", "wide"));
    let manager = &cluster.hosts[0];
    let said = docker(manager, "network create -d wide -o refuse=1 span").refused();
    assert!(said.contains("no number is free"), "{said}");
    docker(manager, "network create -d wide --attachable span").ok();
    std::fs::create_dir(plugins[0].directory.join("returned")).unwrap();
    docker(
        manager,
        &format!("run -d --name guest --network span {SERVE}"),
    )
    .ok();
    docker(manager, "rm -f guest").ok();
    wait_for_files(&plugins[0], "returned", 1);
}
