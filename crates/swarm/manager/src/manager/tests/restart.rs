//! A manager that starts again.

use skep_objects::swarmkit::CreateServiceRequest;
use skep_objects::swarmkit::node_spec::Availability;
use skep_rpc::NodeIdentity;
use tonic::Request;

use super::{founded, web, within};
use crate::manager::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_manager_that_restarts_has_everything_and_leads_again() {
    within(async {
        let fixture = founded().await;
        let request = CreateServiceRequest { spec: Some(web()) };
        fixture
            .manager
            .control()
            .create_service(Request::new(request))
            .await
            .unwrap();
        fixture.manager.stop().await;

        let dir = fixture._dir;
        let credentials = NodeFiles::new(dir.path()).load(None).unwrap();
        let config = ManagerConfig {
            state_dir: dir.path().to_owned(),
            identity: NodeIdentity::new(credentials),
            listen_addr: "127.0.0.1:0".parse().unwrap(),
            advertise_addr: "127.0.0.1:2377".to_owned(),
            join_addrs: Vec::new(),
            lost_place: false,
            force_new_cluster: false,
            kek: None,
            new_cluster: None,
            availability: Availability::Active,
            plugins: skep_plugin::Plugins::default(),
            services: Default::default(),
            stop: CancellationToken::new(),
        };
        let manager = Manager::start(config).await.unwrap();
        manager.leads().wait_for(|leads| *leads).await.unwrap();
        assert!(manager.store().view().service_by_name("web").is_some());
        manager.stop().await;
    })
    .await;
}
