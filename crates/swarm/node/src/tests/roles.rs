//! Tests with real managers on the loopback interface. Roles change faster than the nodes can follow,
//! and each node ends with the role that was requested last.

use std::net::TcpListener;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use skep_engine::events::Events;
use skep_objects::swarmkit::raft_member_status::Reachability;
use skep_objects::swarmkit::{ListClustersRequest, ListNodesRequest, Node, UpdateNodeRequest};
use tonic::Request;

use super::*;
use crate::assembly::RealManagers;

/// For everything, on a loaded machine.
const TEST_TIMEOUT: Duration = Duration::from_secs(120);

struct Host {
    dir: tempfile::TempDir,
    addr: String,
    node: SwarmNode,
    /// Of its node, once it is one.
    id: String,
}

async fn open(dir: &Path) -> SwarmNode {
    SwarmNode::open(SwarmConfig {
        features: Default::default(),
        managers: Arc::new(RealManagers {
            events: Events::new(),
            plugins: skep_plugin::Plugins::default(),
        }),
        connect_timeout: TEST_TIMEOUT,
        clock_check: TEST_TIMEOUT,
        ..crate::testing::config(dir.join("swarm"), None)
    })
    .await
}

impl Host {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let free = TcpListener::bind("127.0.0.1:0").unwrap();
        Self {
            addr: free.local_addr().unwrap().to_string(),
            node: open(dir.path()).await,
            id: String::new(),
            dir,
        }
    }

    async fn restart(&mut self) {
        self.node.shutdown().await;
        self.node = open(self.dir.path()).await;
    }
}

/// A swarm founded by the first of these hosts, which the others join as workers.
async fn swarm(hosts: usize) -> Vec<Host> {
    swarm_with(hosts, false).await
}

async fn swarm_with(hosts: usize, auto_lock_managers: bool) -> Vec<Host> {
    let mut first = Host::new().await;
    let request = InitRequest {
        auto_lock_managers,
        listen_addr: first.addr.clone(),
        advertise_addr: first.addr.clone(),
        ..Default::default()
    };
    first.id = first.node.init(request).await.unwrap();
    let mut swarm = vec![first];
    for _ in 1..hosts {
        swarm.push(worker_of(&swarm[0]).await);
    }
    swarm
}

async fn worker_of(manager: &Host) -> Host {
    let control = manager.node.control().unwrap();
    let clusters = control.list_clusters(Request::new(ListClustersRequest::default()));
    let cluster = clusters.await.unwrap().into_inner().clusters.remove(0);
    let mut host = Host::new().await;
    let request = JoinRequest {
        listen_addr: host.addr.clone(),
        advertise_addr: host.addr.clone(),
        remote_addrs: Some(vec![manager.addr.clone()]),
        join_token: cluster.root_ca.unwrap().join_tokens.unwrap().worker,
        ..Default::default()
    };
    host.node.join(request).await.unwrap();
    host.id = host.node.node_id().unwrap();
    host
}

async fn nodes(asked: &Host) -> Result<Vec<Node>, String> {
    let control = asked.node.control().map_err(|error| error.to_string())?;
    let nodes = control.list_nodes(Request::new(ListNodesRequest::default()));
    let nodes = nodes.await.map_err(|status| status.to_string())?;
    Ok(nodes.into_inner().nodes)
}

/// Asks until it succeeds.
async fn eventually<T>(what: &str, mut ask: impl AsyncFnMut() -> Result<T, String>) -> T {
    let until = tokio::time::Instant::now() + TEST_TIMEOUT;
    loop {
        match ask().await {
            Ok(answer) => return answer,
            Err(error) if tokio::time::Instant::now() > until => panic!("{what}: {error}"),
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}

/// Asks for a node's role, as `node promote` and `node demote` do.
async fn set_role(asked: &Host, id: &str, role: NodeRole) {
    eventually("the role is asked for", async || {
        let nodes = nodes(asked).await?;
        let node = nodes.into_iter().find(|node| node.id == id);
        let node = node.ok_or("no such node")?;
        let mut spec = node.spec.unwrap();
        spec.desired_role = role.into();
        let request = UpdateNodeRequest {
            node_id: node.id,
            node_version: node.meta.unwrap().version,
            spec: Some(spec),
        };
        let control = asked.node.control().map_err(|error| error.to_string())?;
        let updated = control.update_node(Request::new(request)).await;
        updated.map(drop).map_err(|status| status.to_string())
    })
    .await;
}

/// Waits until every host is, for itself and for the others, what is said of it.
async fn are(hosts: &[Host], wanted: &[NodeRole]) {
    eventually("all have the roles that were asked for last", async || {
        let nodes = nodes(&hosts[0]).await?;
        for (host, role) in hosts.iter().zip(wanted) {
            let node = nodes.iter().find(|node| node.id == host.id);
            let node = node.ok_or("a node is missing")?;
            let reachability = node.manager_status.as_ref().map(|m| m.reachability());
            let (place, header) = match role {
                NodeRole::Manager => (Some(Reachability::Reachable), "active/manager"),
                NodeRole::Worker => (None, "active/worker"),
            };
            let is = (node.role(), reachability, host.node.header());
            if is != (*role, place, header.to_owned()) {
                return Err(format!("{} is {is:?} instead of {role:?}", host.id));
            }
        }
        Ok(())
    })
    .await;
}

async fn end(hosts: Vec<Host>) {
    for host in hosts {
        host.node.shutdown().await;
    }
}

use NodeRole::{Manager, Worker};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_port_that_is_taken_is_reported_in_dockers_words() {
    let host = Host::new().await;
    let taken = TcpListener::bind(&host.addr).unwrap();
    let request = InitRequest {
        listen_addr: host.addr.clone(),
        advertise_addr: host.addr.clone(),
        ..Default::default()
    };
    let refused = host.node.init(request).await.unwrap_err().to_string();
    let expect = format!("listen tcp {}: bind: address already in use", host.addr);
    assert!(refused.ends_with(&expect), "{refused}");
    drop(taken);
    assert_eq!(host.node.header(), "inactive");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_manager_that_is_demoted_and_promoted_at_once_is_one() {
    let hosts = swarm(2).await;
    let id = hosts[1].id.clone();
    for pause in [0, 50, 600] {
        set_role(&hosts[0], &id, Manager).await;
        are(&hosts, &[Manager, Manager]).await;
        set_role(&hosts[0], &id, Worker).await;
        tokio::time::sleep(Duration::from_millis(pause)).await;
        set_role(&hosts[0], &id, Manager).await;
        are(&hosts, &[Manager, Manager]).await;
        set_role(&hosts[0], &id, Worker).await;
        are(&hosts, &[Manager, Worker]).await;
    }
    end(hosts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_manager_of_a_locked_swarm_can_be_one_again() {
    let mut hosts = swarm_with(3, true).await;
    let id = hosts[1].id.clone();
    set_role(&hosts[0], &hosts[2].id, Manager).await;
    for _ in 0..2 {
        set_role(&hosts[0], &id, Manager).await;
        are(&hosts, &[Manager; 3]).await;
        set_role(&hosts[0], &id, Worker).await;
        are(&hosts, &[Manager, Worker, Manager]).await;
    }
    set_role(&hosts[0], &id, Manager).await;
    are(&hosts, &[Manager; 3]).await;
    // Demoted while it is locked: it learns so with its key.
    let key = hosts[0].node.unlock_key().await.unwrap();
    hosts[1].restart().await;
    assert_eq!(hosts[1].node.header(), "locked");
    set_role(&hosts[0], &id, Worker).await;
    hosts[1].node.unlock(&key).await.unwrap();
    are(&hosts, &[Manager, Worker, Manager]).await;
    let files = NodeFiles::new(&hosts[1].dir.path().join("swarm"));
    eventually("it has its worker's certificate", async || {
        match files.is_locked() {
            Ok(false) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    hosts[1].restart().await;
    are(&hosts, &[Manager, Worker, Manager]).await;
    end(hosts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_manager_that_was_demoted_while_it_was_away_is_a_worker_when_it_is_back() {
    let mut hosts = swarm(3).await;
    for host in &hosts[1..] {
        set_role(&hosts[0], &host.id, Manager).await;
    }
    are(&hosts, &[Manager; 3]).await;
    let id = hosts[2].id.clone();
    hosts[2].node.shutdown().await;
    set_role(&hosts[0], &id, Worker).await;
    hosts[2].node = open(hosts[2].dir.path()).await;
    are(&hosts, &[Manager, Manager, Worker]).await;
    end(hosts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn roles_end_as_asked_for_last_at_any_speed() {
    let seed = skep_testkit::seed();
    let mut random = StdRng::seed_from_u64(seed);
    let mut hosts = swarm(3).await;
    let mut wanted = [Manager, Worker, Worker];
    for _ in 0..25 {
        let place = random.random_range(1..3);
        if random.random_ratio(1, 5) {
            hosts[place].restart().await;
        } else {
            wanted[place] = match random.random() {
                true => Manager,
                false => Worker,
            };
            set_role(&hosts[0], &hosts[place].id, wanted[place]).await;
        }
        let pause = random.random_range(0..800);
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
    are(&hosts, &wanted).await;
    end(hosts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_ends_in_order_at_any_moment() {
    let mut hosts = swarm(2).await;
    for pause in 0..20 {
        tokio::time::sleep(Duration::from_millis(pause * 5)).await;
        hosts[1].restart().await;
    }
    are(&hosts, &[Manager, Worker]).await;
    for pause in 0..6 {
        tokio::time::sleep(Duration::from_millis(pause * 200)).await;
        hosts[0].restart().await;
    }
    are(&hosts, &[Manager, Worker]).await;
    hosts[1].node.leave(false).await.unwrap();
    assert_eq!(hosts[1].node.header(), "inactive");
    end(hosts).await;
}

#[test]
fn a_worker_whose_runtime_is_blocked_for_seconds_stays_ready() {
    use skep_objects::swarmkit::node_status::State;
    use tokio::runtime::{Builder, Runtime};

    let managers = Runtime::new().unwrap();
    let manager = managers.block_on(swarm(1)).remove(0);
    // It runs only within `block_on`.
    let blocked = Builder::new_current_thread().enable_all().build().unwrap();
    let worker = blocked.block_on(worker_of(&manager));
    std::thread::sleep(Duration::from_secs(7));
    let nodes = managers.block_on(nodes(&manager)).unwrap();
    let node = nodes.into_iter().find(|it| it.id == worker.id).unwrap();
    assert_eq!(node.status.unwrap().state(), State::Ready);
    blocked.block_on(worker.node.shutdown());
    managers.block_on(manager.node.shutdown());
}
