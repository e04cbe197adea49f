//! Other nodes of a swarm are asked for each part of an image before its registry is, and may fail in any way.

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Barrier, Mutex};

use futures::future::BoxFuture;
use futures::{FutureExt as _, TryStreamExt as _};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore, ServerConnection, StreamOwned};
use skep_image::{Images, LastCopy, NamedImage, Neighbour, Neighbours};
use tokio::sync::mpsc::unbounded_channel;

use crate::certificates::{make_certificates, server};
use crate::layer::open;
use crate::server::{Answer, Registry, Request};
use crate::transfers::{FilledRegistry, filled, pull, refused, statuses};

/// Nodes that all have everything, as they are asked: in this order.
struct Nodes {
    all: Vec<Neighbour>,
    /// Parts that nobody has.
    missing: Mutex<Vec<String>>,
}

impl Neighbours for Nodes {
    fn locate<'a>(
        &'a self,
        digest: &'a str,
        _: bool,
        failed: &'a [String],
    ) -> BoxFuture<'a, Option<Neighbour>> {
        let mut left = self.all.iter().filter(|node| !failed.contains(&node.id));
        let found = left.next().cloned();
        let is_missing = self.missing.lock().unwrap().iter().any(|it| it == digest);
        async move { found.filter(|_| !is_missing) }.boxed()
    }

    fn last_copies(&self, _: Vec<NamedImage>) -> BoxFuture<'_, Option<Vec<LastCopy>>> {
        async { Some(Vec::new()) }.boxed()
    }

    fn told(&self) -> BoxFuture<'_, ()> {
        async {}.boxed()
    }
}

fn client_config(dir: &Path) -> Arc<ClientConfig> {
    let certificate = |name: &str| CertificateDer::from_pem_file(dir.join(name)).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate("ca.crt")).unwrap();
    let provider = Arc::new(skep_tls::provider());
    let key = PrivateKeyDer::from_pem_file(dir.join("client.key")).unwrap();
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![certificate("client.cert")], key);
    Arc::new(config.unwrap())
}

/// A node that has what the registry has, and answers as the test wants.
fn node(
    dir: &Path,
    id: &str,
    filled: &FilledRegistry,
    whim: impl Fn(&Request) -> Option<Answer> + Send + Sync + 'static,
) -> (Neighbour, Registry) {
    let registry = Registry::with_whim(whim);
    let image = filled.images.resolve(&filled.target.familiar()).unwrap();
    let record = &image.record;
    let manifest = filled.images_document(&record.manifest);
    registry.put_manifest("a/web", "1", &record.manifest_type, &manifest);
    registry.put_blob("a/web", &filled.images_document(record.config()));
    registry.put_blob("a/web", &filled.images_blob());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let neighbour = Neighbour {
        runtime: None,
        id: id.to_owned(),
        hostname: format!("host-{id}"),
        asker: "asker".to_owned(),
        addr: listener.local_addr().unwrap(),
        tls: client_config(dir),
    };
    let (tls, served) = (server(dir, id), registry.clone());
    std::thread::spawn(move || {
        while let Ok((stream, _)) = listener.accept() {
            let (tls, served) = (tls.clone(), served.clone());
            let connection = ServerConnection::new(tls).unwrap();
            std::thread::spawn(move || served.serve(StreamOwned::new(connection, stream)));
        }
    });
    (neighbour, registry)
}

/// A store in a swarm of these nodes.
fn member(nodes: &[&Neighbour]) -> (tempfile::TempDir, Images, Arc<Nodes>) {
    let there = tempfile::tempdir().unwrap();
    let images = open(there.path());
    let nodes = Arc::new(Nodes {
        all: nodes.iter().map(|node| (*node).clone()).collect(),
        missing: Mutex::default(),
    });
    images.set_neighbours(Some(nodes.clone()));
    (there, images, nodes)
}

/// Answers requests for the layer with this.
fn for_layer(
    filled: &FilledRegistry,
    answer: impl Fn(&[u8]) -> Answer + Send + Sync + 'static,
) -> impl Fn(&Request) -> Option<Answer> + Send + Sync + 'static {
    let (layer, content) = (filled.layer.clone(), filled.images_blob());
    move |request| request.target.contains(&layer).then(|| answer(&content))
}

#[tokio::test]
async fn a_node_that_dies_half_way_is_followed_by_the_next_and_no_registry_is_asked() {
    let dir = tempfile::tempdir().unwrap();
    make_certificates(dir.path());
    let filled = filled(|_| None).await;
    let dies = for_layer(&filled, |content| {
        let mut answer = Answer::new(200).body(content);
        answer.cut = Some(content.len() / 2);
        answer
    });
    let (first, _) = node(dir.path(), "n1", &filled, dies);
    let (second, lasting) = node(dir.path(), "n2", &filled, |_| None);
    let (_there, images, _) = member(&[&first, &second]);
    pull(&images, &filled.target).await;
    assert!(filled.registry.heard(&filled.layer_path()).is_empty());
    assert!(filled.registry.heard("GET /v2/a/web/manifests").is_empty());
    let ranges = lasting.headers(&filled.layer_path(), "range");
    assert!(
        matches!(&ranges[..], [range] if range.starts_with("bytes=")),
        "{ranges:?}"
    );
}

#[tokio::test]
async fn who_asks_for_a_layer_before_its_first_byte_is_here_gets_all_of_it() {
    let dir = tempfile::tempdir().unwrap();
    make_certificates(dir.path());
    let filled = filled(|_| None).await;
    let (asked, mut is_asked) = unbounded_channel();
    let reader_is_there = Arc::new(Barrier::new(2));
    let waits = Arc::clone(&reader_is_there);
    let late = for_layer(&filled, move |content| {
        asked.send(()).unwrap();
        waits.wait();
        Answer::new(200).body(content)
    });
    let (giver, _) = node(dir.path(), "n1", &filled, late);
    let (_there, images, _) = member(&[&giver]);
    let read_along = async {
        is_asked.recv().await.unwrap();
        let blob = images.served_blob(&filled.layer).unwrap();
        let parts = blob.read(0..blob.bytes);
        reader_is_there.wait();
        parts.try_collect::<Vec<_>>().await.unwrap().concat()
    };
    let (_, read) = tokio::join!(pull(&images, &filled.target), read_along);
    assert!(read == filled.images_blob());
}

#[tokio::test]
async fn what_nodes_do_not_give_or_lie_about_comes_from_the_registry() {
    let dir = tempfile::tempdir().unwrap();
    make_certificates(dir.path());
    let filled = filled(|_| None).await;
    let lies = for_layer(&filled, |content| {
        Answer::new(200).body(vec![7; content.len()])
    });
    let (first, _) = node(dir.path(), "n1", &filled, lies);
    let (mut absent, _) = node(dir.path(), "n2", &filled, |_| None);
    absent.addr = ([127, 0, 0, 1], 1).into();
    let (_there, images, _) = member(&[&first, &absent]);
    pull(&images, &filled.target).await;
    assert_eq!(filled.registry.heard(&filled.layer_path()).len(), 1);
    // Who shows another node's certificate gets no further.
    let (mut other, _) = node(dir.path(), "n2", &filled, |_| None);
    other.id = "n1".to_owned();
    let (_there, images, _) = member(&[&other]);
    pull(&images, &filled.target).await;
    assert_eq!(filled.registry.heard(&filled.layer_path()).len(), 2);
}

/// A folder of its own small file system.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    fn new(size: &str) -> Self {
        let disk = Self(tempfile::tempdir().unwrap());
        disk.mount(&["-t", "tmpfs", "-o", size, "small"]);
        disk
    }

    fn mount(&self, args: &[&str]) {
        let mount = Command::new("mount").args(args).arg(self.0.path()).status();
        assert!(mount.unwrap().success(), "{args:?}");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0.path()).status();
    }
}

#[tokio::test]
async fn a_full_disk_is_named_and_the_pull_goes_on_when_there_is_room() {
    let dir = tempfile::tempdir().unwrap();
    make_certificates(dir.path());
    let filled = filled(|_| None).await;
    let (first, giver) = node(dir.path(), "n1", &filled, |_| None);
    let disk = SmallDisk::new("size=2m");
    let images = open(disk.0.path());
    images.set_neighbours(Some(Arc::new(Nodes {
        all: vec![first],
        missing: Mutex::default(),
    })));
    let error = refused(&images, &filled.target).await;
    assert!(error.contains("no space left on device"), "{error}");
    assert!(error.contains(disk.0.path().to_str().unwrap()), "{error}");
    disk.mount(&["-o", "remount,size=64m"]);
    let pulled = pull(&images, &filled.target).await;
    let expect = filled.images.resolve(&filled.target.familiar()).unwrap();
    assert_eq!(pulled.id, expect.id());
    let ranges = giver.headers(&filled.layer_path(), "range");
    let went_on = ranges.iter().any(|range| range.starts_with("bytes="));
    assert!(went_on, "{ranges:?}");
    assert!(filled.registry.heard(&filled.layer_path()).is_empty());
}

#[tokio::test]
async fn without_a_registry_nodes_say_what_a_tag_is_and_errors_name_who_failed() {
    let dir = tempfile::tempdir().unwrap();
    make_certificates(dir.path());
    let filled = filled(|_| None).await;
    let (first, _) = node(dir.path(), "n1", &filled, |_| None);
    let away = crate::layer::name("127.0.0.1:1/a/web:1");
    let (_there, images, _) = member(&[&first]);
    let (sender, mut lines) = unbounded_channel();
    let progress = skep_image::Progress::to(sender);
    let options = skep_image::PullOptions::default();
    images.pull(&away, &options, &progress).await.unwrap();
    let said = statuses(&mut lines);
    let told = |line: &String| line.contains("from node host-n1");
    assert!(said.iter().any(told), "{said:?}");

    let (_there, images, nodes) = member(&[&first]);
    let layers = [filled.layer.clone()];
    *nodes.missing.lock().unwrap() = layers.to_vec();
    let digest = images_digest(&filled);
    let pinned = away.with_digest(&digest).unwrap();
    let error = refused(&images, &pinned).await;
    assert!(error.contains("127.0.0.1:1"), "{error}");
    let mut absent = first.clone();
    absent.addr = ([127, 0, 0, 1], 1).into();
    let (_there, images, _) = member(&[&absent]);
    let error = refused(&images, &pinned).await;
    assert!(
        error.contains("of the nodes that should have it, host-n1 (127.0.0.1:1)"),
        "{error}"
    );
}

fn images_digest(filled: &FilledRegistry) -> String {
    let image = filled.images.resolve(&filled.target.familiar()).unwrap();
    image.record.manifest
}
