//! Tests of a membership whose manager only dispatches.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use skep_objects::ErrorKind;
use skep_objects::api::swarm::{InitRequest, JoinRequest};
use skep_objects::swarmkit::NodeRole;
use skep_rpc::{
    Credentials, Kek, KeyHeaders, NodeCertificate, NodeCertificateRequest, NodeFiles, NodeKey,
    RootBundle, SigningRoot,
};
use socket2::{Domain, Socket, Type};
use time::OffsetDateTime;

use crate::state::{Settings, StateDir};
use crate::testing::{FakeHost, FakeManagers};
use crate::{SwarmConfig, SwarmError, SwarmNode};

mod expired;
mod roles;

struct Bench {
    host: Arc<FakeHost>,
    managers: Arc<FakeManagers>,
    connect_timeout: Duration,
    dir: tempfile::TempDir,
}

impl Bench {
    fn new(cannot_listen: bool) -> Self {
        Self {
            host: Arc::default(),
            managers: Arc::new(FakeManagers {
                cannot_listen,
                ..Default::default()
            }),
            connect_timeout: Duration::from_secs(10),
            dir: tempfile::tempdir().unwrap(),
        }
    }

    fn state_dir(&self) -> PathBuf {
        self.dir.path().join("swarm")
    }

    async fn open(&self) -> SwarmNode {
        SwarmNode::open(SwarmConfig {
            features: Default::default(),
            host: self.host.clone(),
            managers: self.managers.clone(),
            connect_timeout: self.connect_timeout,
            ..crate::testing::config(self.state_dir(), None)
        })
        .await
    }

    /// The files of a manager that was one before.
    fn write_member(&self, kek: Option<&Kek>, born: OffsetDateTime) {
        let settings = Settings::new(
            "127.0.0.1:2377".parse().unwrap(),
            "127.0.0.1:2377".parse().unwrap(),
        );
        StateDir::new(self.state_dir())
            .save_settings(&settings)
            .unwrap();
        let root = SigningRoot::create(born).unwrap();
        let key = NodeKey::generate().unwrap();
        let csr = key.csr().unwrap();
        let request = NodeCertificateRequest {
            csr: &csr,
            node_id: "node1",
            role: NodeRole::Manager,
            cluster_id: "cluster1",
            life: time::Duration::hours(2),
        };
        let chain = NodeCertificate::from_pem(&root.sign(&request, born).unwrap()).unwrap();
        let roots = RootBundle::from_pem(root.cert_pem()).unwrap();
        let made = Credentials::new(key, chain, roots).unwrap();
        let files = NodeFiles::new(&self.state_dir());
        files.save_roots(made.roots()).unwrap();
        files.save(made.key(), made.certificate(), kek).unwrap();
        files.set_headers(&KeyHeaders::default(), kek).unwrap();
    }
}

fn init_request() -> InitRequest {
    InitRequest {
        listen_addr: "127.0.0.1:0".into(),
        advertise_addr: "127.0.0.1".into(),
        ..Default::default()
    }
}

fn exists(path: &Path) -> bool {
    path.exists()
}

#[tokio::test]
async fn a_new_swarm_survives_a_restart_and_leaving_removes_it() {
    let bench = Bench::new(false);
    let node = bench.open().await;
    assert_eq!(node.header(), "inactive");
    let id = node.init(init_request()).await.unwrap();
    assert_eq!(node.header(), "active/manager");
    assert_eq!(node.node_id().as_deref(), Some(id.as_str()));
    let again = node.init(init_request()).await.unwrap_err();
    assert!(matches!(again, SwarmError::AlreadyMember));
    node.shutdown().await;

    let node = bench.open().await;
    let status = node.ready().await;
    assert!(status.is_ok());
    assert_eq!(node.node_id().as_deref(), Some(id.as_str()));
    {
        let starts = bench.managers.starts.lock();
        assert!(starts[0].new_cluster.is_some());
        assert!(starts[1].new_cluster.is_none());
    }
    node.leave(true).await.unwrap();
    assert_eq!(node.header(), "inactive");
    assert!(!exists(&bench.state_dir()));
    assert_eq!(bench.host.memberships.lock().last(), Some(&None));
    assert!(matches!(node.leave(true).await, Err(SwarmError::NotMember)));
}

#[tokio::test]
async fn a_swarm_that_cannot_be_founded_leaves_nothing_behind() {
    let bench = Bench::new(true);
    let node = bench.open().await;
    let error = node.init(init_request()).await.unwrap_err();
    assert!(
        error.to_string().contains("address already in use"),
        "{error}"
    );
    assert_eq!(node.header(), "inactive");
    assert!(!exists(&bench.state_dir()));
}

#[tokio::test]
async fn a_swarm_that_cannot_be_right_is_refused_before_anything_is_done() {
    let bench = Bench::new(false);
    let node = bench.open().await;
    let mut named = init_request();
    named.spec.name = "x".into();
    for (request, text) in [
        (
            InitRequest::default(),
            "invalid ListenAddr \"\": invalid empty address",
        ),
        (named, "swarm spec must be named \"default\""),
    ] {
        let error = node.init(request).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidArgument);
        assert_eq!(error.to_string(), text);
    }
    assert!(!exists(&bench.state_dir()));
}

#[tokio::test]
async fn a_swarm_that_was_not_made_in_time_is_forgotten() {
    let bench = Bench::new(false);
    bench.write_member(None, OffsetDateTime::now_utc());
    let dir = StateDir::new(bench.state_dir());
    let mut settings = dir.settings().unwrap().unwrap();
    settings.is_founding = true;
    dir.save_settings(&settings).unwrap();
    let node = bench.open().await;
    assert_eq!(node.header(), "inactive");
    assert!(!exists(&bench.state_dir()));
}

#[tokio::test]
async fn a_join_that_cannot_be_right_is_refused_before_anything_is_done() {
    let bench = Bench::new(false);
    let node = bench.open().await;
    let request = |remotes: &[&str], token: &str| JoinRequest {
        remote_addrs: Some(remotes.iter().map(|r| (*r).to_owned()).collect()),
        join_token: token.to_owned(),
        listen_addr: "127.0.0.1:0".into(),
        ..Default::default()
    };
    let token = skep_rpc::JoinToken::generate(b"root").to_string();
    for (request, text) in [
        (
            request(&[], &token),
            "at least 1 RemoteAddr is required to join",
        ),
        (request(&["127.0.0.1:1"], "nonsense"), "invalid join token"),
        (
            request(&["127.0.0.1:x"], &token),
            "invalid remote address \"127.0.0.1:x\"",
        ),
        (
            request(&["127.0.0.1:1"], ""),
            "rpc error: code = InvalidArgument desc = A valid join token is necessary to join this \
             cluster",
        ),
        (
            JoinRequest {
                listen_addr: String::new(),
                ..request(&["127.0.0.1:1"], &token)
            },
            "invalid ListenAddr \"\": invalid empty address",
        ),
    ] {
        let error = node.join(request).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidArgument);
        assert_eq!(error.to_string(), text);
    }
    assert!(!exists(&bench.state_dir()));
}

#[tokio::test]
async fn a_locked_node_waits_for_its_key() {
    let bench = Bench::new(false);
    let kek = Kek::generate();
    bench.write_member(Some(&kek), OffsetDateTime::now_utc());
    let node = bench.open().await;
    assert_eq!(node.header(), "locked");
    assert!(matches!(node.control().err(), Some(SwarmError::Locked)));
    let refused = node.leave(false).await.unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::Unavailable);
    assert_eq!(
        refused.to_string(),
        "Swarm is encrypted and locked. Unlock it, or leave with `--force`."
    );
    for wrong in ["nonsense", &Kek::generate().to_string()] {
        let error = node.unlock(wrong).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unauthenticated);
        assert_eq!(node.header(), "locked");
    }
    node.unlock(&kek.to_string()).await.unwrap();
    assert_eq!(node.header(), "active/manager");
    assert!(matches!(node.unlock("x").await, Err(SwarmError::NotLocked)));
    node.leave(true).await.unwrap();
}

#[tokio::test]
async fn a_join_where_nobody_listens_is_refused_at_once() {
    let mut bench = Bench::new(false);
    bench.connect_timeout = Duration::from_secs(60);
    let node = bench.open().await;
    // It has its port, and does not listen.
    let silent = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
    silent.bind(&any_port.into()).unwrap();
    let addr = silent.local_addr().unwrap().as_socket().unwrap();
    let addr = addr.to_string();
    let request = JoinRequest {
        remote_addrs: Some(vec![addr.clone()]),
        join_token: skep_rpc::JoinToken::generate(b"root").to_string(),
        listen_addr: "127.0.0.1:0".into(),
        advertise_addr: "127.0.0.1".into(),
        ..Default::default()
    };
    let refused = node.join(request).await.unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::Unavailable);
    assert_eq!(
        refused.to_string(),
        format!(
            "rpc error: code = Unavailable desc = connection error: desc = \"transport: Error while \
             dialing: dial tcp {addr}: connect: connection refused\""
        )
    );
    assert_eq!(node.header(), "inactive");
}
