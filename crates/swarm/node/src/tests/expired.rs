//! Tests of nodes whose certificates have expired.

use super::*;

#[tokio::test]
async fn a_node_whose_certificate_has_expired_says_so() {
    let bench = Bench::new(false);
    bench.write_member(None, OffsetDateTime::now_utc() - time::Duration::hours(5));
    let node = bench.open().await;
    assert_eq!(node.header(), "error");
    assert!(matches!(
        node.control().err(),
        Some(SwarmError::CertificatesExpired)
    ));
    let info = node.info().await;
    assert!(info.error.starts_with("Swarm certificates have expired."));
    node.leave(false).await.unwrap();
    assert_eq!(node.header(), "inactive");
}

#[tokio::test]
async fn a_clock_that_is_set_right_makes_a_certificate_valid_again() {
    let bench = Bench::new(false);
    bench.write_member(None, OffsetDateTime::now_utc() - time::Duration::hours(5));
    let node = bench.open().await;
    assert_eq!(node.header(), "error");
    // As good as setting the clock.
    bench.write_member(None, OffsetDateTime::now_utc());
    let mut waited = 0;
    while node.header() != "active/manager" {
        waited += 1;
        assert!(waited < 1000, "{}", node.header());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    node.shutdown().await;
}

#[tokio::test]
async fn a_manager_whose_certificate_has_expired_can_be_made_the_only_one() {
    let bench = Bench::new(false);
    bench.write_member(None, OffsetDateTime::now_utc() - time::Duration::hours(5));
    let node = bench.open().await;
    let request = InitRequest {
        force_new_cluster: true,
        ..Default::default()
    };
    node.init(request).await.unwrap();
    assert_eq!(node.header(), "active/manager");
    assert!(bench.managers.starts.lock()[0].force_new_cluster);
    node.leave(true).await.unwrap();
}

#[tokio::test]
async fn a_join_replaces_a_membership_whose_certificate_has_expired() {
    let mut bench = Bench::new(false);
    bench.connect_timeout = Duration::from_millis(200);
    bench.write_member(None, OffsetDateTime::now_utc() - time::Duration::hours(5));
    let node = bench.open().await;
    let mut request = JoinRequest {
        remote_addrs: Some(Vec::new()),
        join_token: skep_rpc::JoinToken::generate(b"root").to_string(),
        listen_addr: "127.0.0.1:0".into(),
        advertise_addr: "127.0.0.1".into(),
        ..Default::default()
    };
    let refused = node.join(request.clone()).await.unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::InvalidArgument);
    assert_eq!(
        node.header(),
        "error",
        "what cannot be right changes nothing"
    );
    // It takes connections, and says nothing on them.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = silent.local_addr().unwrap().to_string();
    request.remote_addrs = Some(vec![addr]);
    let late = node.join(request).await.unwrap_err();
    assert!(matches!(late, SwarmError::JoinTimeout), "{late}");
    assert_eq!(node.header(), "pending", "it goes on trying");
    node.leave(true).await.unwrap();
}
