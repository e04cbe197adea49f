//! The server of these tests, with a real engine and fakes of the swarm.

use std::sync::Arc;

use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use skep::daemon::features;
use skep::http::{Api, server};
use skep::observe::Facts;
use skep::settings::{Config, flags::FlagValues};
use skep_engine::Engine;
use skep_manager::parts::{ControlServer, Member, Members};
use skep_node::SwarmNode;
use skep_objects::api::swarm::InitRequest;
use skep_objects::swarmkit as proto;
use skep_rpc::swarmkit::control_server::Control;
use skep_store::Store;
use tokio::net::UnixStream;
use tokio_util::sync::CancellationToken;

#[derive(Debug)]
struct NoMembers;

impl Members for NoMembers {
    fn all(&self) -> Vec<Member> {
        Vec::new()
    }

    fn can_remove(&self, _: u64) -> bool {
        false
    }
}

pub struct TestServer {
    pub api: Arc<Api>,
    _dir: tempfile::TempDir,
}

impl TestServer {
    pub async fn outside_a_swarm() -> Self {
        Self::with(None).await
    }

    pub async fn manager() -> Self {
        let store = Store::in_memory();
        let cluster = proto::Cluster {
            id: "c1".into(),
            spec: Some(skep_objects::convert::swarm::default_spec()),
            ..Default::default()
        };
        store
            .update(|tx| tx.create_cluster(cluster))
            .await
            .expect("a store that takes it");
        Self::with(Some(Arc::new(ControlServer::new(
            store,
            Arc::new(NoMembers),
        ))))
        .await
    }

    /// A host that is a manager where there is a control API for it.
    pub async fn with(control: Option<Arc<dyn Control>>) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let path = |name: &str| dir.path().join(name).display().to_string();
        let (data, run) = (path("data"), path("run"));
        // Without a bridge: these tests share the kernel's network with others.
        let flags = [
            "--data-root",
            &data,
            "--exec-root",
            &run,
            "--bridge",
            "none",
        ];
        let flags = flags.map(str::to_owned);
        let config =
            Config::load(&FlagValues::parse(&flags).expect("flags")).expect("a configuration");
        std::fs::create_dir_all(&config.engine.data_root).expect("a directory");
        let engine = Engine::open(config.engine.clone())
            .await
            .expect("an engine");
        let is_manager = control.is_some();
        let fakes = skep_node::testing::config(dir.path().join("swarm"), control);
        let swarm = SwarmNode::open(fakes).await;
        if is_manager {
            let request = InitRequest {
                listen_addr: "127.0.0.1:0".into(),
                advertise_addr: "127.0.0.1".into(),
                ..Default::default()
            };
            swarm.init(request).await.expect("a swarm");
        }
        let facts = Arc::new(Facts::gather(&config));
        let build = skep::daemon::builder::open(&engine, &facts).await;
        let build = build.expect("a builder");
        let daemon = features::register(&facts).0.finish(engine, swarm);
        Self {
            api: Arc::new(Api::new(daemon, features::ALL, facts, build)),
            _dir: dir,
        }
    }

    pub fn connect(&self) -> UnixStream {
        let (ours, theirs) = UnixStream::pair().expect("a socket");
        let stop = CancellationToken::new();
        skep_async::spawn(server::connection(
            self.api.clone(),
            Box::new(theirs),
            None,
            stop,
        ));
        ours
    }

    pub async fn send(&self, method: &str, path: &str, body: Option<Value>) -> Response<Incoming> {
        let io = TokioIo::new(self.connect());
        let (mut sender, connection) = hyper::client::conn::http1::handshake(io)
            .await
            .expect("a connection");
        skep_async::spawn(connection);
        let path = path
            .replace('{', "%7B")
            .replace('}', "%7D")
            .replace('"', "%22");
        let method: Method = method.parse().expect("a method");
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", "d");
        if body.is_some() {
            request = request.header("content-type", "application/json");
        }
        let body = body.map(|body| body.to_string()).unwrap_or_default();
        let request = request
            .body(Full::new(Bytes::from(body)))
            .expect("a request");
        sender.send_request(request).await.expect("an answer")
    }

    pub async fn ask(&self, method: &str, path: &str, body: Option<Value>) -> (u16, Value) {
        let response = self.send(method, path, body).await;
        let status = response.status().as_u16();
        let body = response
            .into_body()
            .collect()
            .await
            .expect("a body")
            .to_bytes();
        (status, serde_json::from_slice(&body).unwrap_or(Value::Null))
    }

    pub async fn refused(
        &self,
        method: &str,
        path: &str,
        body: Option<Value>,
        expect: (u16, &str),
    ) {
        let (status, answer) = self.ask(method, path, body).await;
        let message = answer["message"].as_str().unwrap_or_default();
        assert_eq!((status, message), expect, "{method} {path}");
    }
}

pub fn nginx() -> Value {
    json!({
        "Name": "web",
        "Labels": {"tier": "web"},
        "TaskTemplate": {"ContainerSpec": {"Image": "nginx:latest", "Init": false}},
        "Mode": {"Replicated": {"Replicas": 2}},
        "EndpointSpec": {"Mode": "vip"}
    })
}
