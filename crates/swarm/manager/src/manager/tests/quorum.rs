//! Several managers.

use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{CreateServiceRequest, NodeRole, UpdateNodeRequest};
use skep_rpc::{Credentials, NodeIdentity};
use tonic::Request;

use super::{founded, web, within};
use crate::control::Members;
use crate::manager::*;

/// Starts a manager in its own directory, with these credentials.
pub(super) async fn start(
    dir: &Path,
    credentials: Credentials,
    join_addr: Option<String>,
) -> Manager {
    let files = NodeFiles::new(dir);
    files.save_roots(credentials.roots()).unwrap();
    files
        .save(credentials.key(), credentials.certificate(), None)
        .unwrap();
    let addr = free_addr();
    let config = ManagerConfig {
        state_dir: dir.to_owned(),
        identity: NodeIdentity::new(credentials),
        listen_addr: addr,
        advertise_addr: addr.to_string(),
        join_addrs: join_addr.into_iter().collect(),
        lost_place: false,
        force_new_cluster: false,
        kek: None,
        new_cluster: None,
        availability: Availability::Active,
        plugins: skep_plugin::Plugins::default(),
        services: Default::default(),
        stop: CancellationToken::new(),
    };
    Manager::start(config).await.unwrap()
}

/// Returns a port that was free a moment ago. Raft's members need to know their ports in advance.
pub(super) fn free_addr() -> SocketAddr {
    let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    socket.local_addr().unwrap()
}

async fn services(manager: &Manager) -> usize {
    let control = manager.control();
    let request = Request::new(skep_objects::swarmkit::ListServicesRequest::default());
    let answer = control.list_services(request).await;
    answer.unwrap().into_inner().services.len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn when_the_leader_stops_another_leads_and_nothing_is_lost() {
    within(async {
        let fixture = founded().await;
        let addr = fixture.manager.listen_addr().to_string();
        let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let mut others = Vec::new();
        for dir in &dirs {
            let credentials = fixture.join(true).await;
            others.push(start(dir.path(), credentials, Some(addr.clone())).await);
        }
        // A follower forwards the request.
        let request = CreateServiceRequest { spec: Some(web()) };
        let created = others[0]
            .control()
            .create_service(Request::new(request))
            .await;
        created.unwrap();
        assert_eq!(services(&fixture.manager).await, 1);
        assert_eq!(fixture.manager.quorum().all().len(), 3);

        fixture.manager.stop().await;
        let mut leads = [others[0].leads(), others[1].leads()];
        let [one, two] = &mut leads;
        tokio::select! {
            _ = one.wait_for(|leads| *leads) => {}
            _ = two.wait_for(|leads| *leads) => {}
        }
        for manager in &others {
            assert_eq!(services(manager).await, 1);
        }
        let mut second = web();
        second.annotations.as_mut().unwrap().name = "second".to_owned();
        let request = CreateServiceRequest { spec: Some(second) };
        let created = others[1]
            .control()
            .create_service(Request::new(request))
            .await;
        created.unwrap();
        assert_eq!(services(&others[0]).await, 2);
        for manager in &others {
            manager.stop().await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_demoted_manager_leaves_the_quorum_and_loses_its_role() {
    within(async {
        let fixture = founded().await;
        let addr = fixture.manager.listen_addr().to_string();
        let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let mut others = Vec::new();
        for dir in &dirs {
            let credentials = fixture.join(true).await;
            others.push(start(dir.path(), credentials, Some(addr.clone())).await);
        }
        // A member that the leader never heard of would not hear of its removal either.
        let mut status = others[1].node.status();
        status
            .wait_for(|status| status.leader.is_some())
            .await
            .unwrap();
        let id = others[1].node_id().to_owned();
        let view = fixture.manager.store().view();
        let node = view.node(&id).unwrap();
        let mut spec = node.spec.clone().unwrap();
        spec.desired_role = NodeRole::Worker.into();
        let request = UpdateNodeRequest {
            node_id: id.clone(),
            node_version: node.meta.as_ref().unwrap().version,
            spec: Some(spec),
        };
        let control = fixture.manager.control();
        control.update_node(Request::new(request)).await.unwrap();
        let (view, mut watch) = fixture.manager.store().watch();
        let mut role = view.node(&id).unwrap().role();
        while role == NodeRole::Manager {
            role = watch
                .recv_commit()
                .await
                .unwrap()
                .view
                .node(&id)
                .unwrap()
                .role();
        }
        assert_eq!(fixture.manager.quorum().all().len(), 2);
        assert_eq!(others[1].ended().await, ManagerExit::Removed);
        for manager in others.iter().chain([&fixture.manager]) {
            manager.stop().await;
        }
    })
    .await;
}
