//! The reverse proxy serves the dashboard at its domain.

use serde_json::json;
use skep_testkit::Cluster;

use crate::dashboard::team::{PASSWORD, add_user};
use crate::proxy::requests::Request;

#[test]
fn every_manager_serves_the_dashboard_at_its_domain() {
    let cluster = Cluster::standard()
        .daemon_flag("--dashboard=127.0.0.1:8443")
        .daemon_flag("--dashboard-domain=swarm.test")
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    add_user(&cluster.hosts[0], "ann", "viewer");
    let credentials = json!({"name": "ann", "password": PASSWORD}).to_string();
    let ca = crate::proxy::certificates::private_ca(&cluster);
    for manager in &cluster.hosts[..3] {
        let answer = Request::new("https://swarm.test/session")
            .with("cacert", &ca)
            .with("interface", "127.0.0.3")
            .with("header", "Origin: https://swarm.test")
            .with("data", &credentials)
            .until(manager, 200);
        assert!(answer.headers["set-cookie"].ends_with("; Secure"));
        let log = std::fs::read_to_string(manager.data_root().join("dashboard-audit.log")).unwrap();
        assert!(log.contains("127.0.0.3"), "{log}");
        let plain = Request::new("http://swarm.test/").send(manager);
        assert_eq!(plain.headers["location"], "https://swarm.test/");
    }
    let routes = cluster.hosts[0].api("GET", "/routes", None).unwrap().json();
    assert_eq!(routes.as_array().unwrap().len(), 1, "{routes}");
}
