//! The parsers.

use std::path::PathBuf;
use std::sync::OnceLock;

use prost::Message as _;
use skep_image::{Images, RegistryConfig};
use skep_objects::{api, raftpb, swarmkit};

use crate::seeds;

#[derive(Debug, Clone, Copy)]
pub struct Target {
    pub name: &'static str,
    /// Must return whatever the bytes are.
    pub run: fn(&[u8]),
    /// Valid inputs to begin with.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

const fn target(name: &'static str, run: fn(&[u8]), seeds: fn() -> Vec<Vec<u8>>) -> Target {
    Target { name, run, seeds }
}

pub const TARGETS: &[Target] = &[
    target("image_reference", image_reference, seeds::references),
    target("tar_layer", tar_layer, seeds::layers),
    target("image_archive", image_archive, seeds::archives),
    target("manifest", skep_image::fuzz::manifest, seeds::manifests),
    // Databases are in its corpus.
    target("bolt", skep_adopt::fuzz::bolt, Vec::new),
    target("create_container", create_container, seeds::containers),
    target("service_spec", service_spec, seeds::services),
    target("multiplexed", skep_cli::fuzz::multiplexed, seeds::streams),
    target("dns_packet", skep_net::fuzz::dns_packet, seeds::dns),
    target("wal_record", skep_store::fuzz::wal_record, seeds::messages),
    target(
        "etcd_log",
        skep_store::fuzz::etcd_log,
        skep_store::fuzz::etcd_logs,
    ),
    target("raft_entry", skep_store::fuzz::raft_entry, seeds::messages),
    target("snapshot", skep_store::fuzz::snapshot, seeds::messages),
    target("rpc_message", rpc_message, seeds::messages),
    target("stack_file", stack_file, seeds::stacks),
    target("oci_config", skep_runtime::fuzz::oci_config, seeds::oci),
    target("user_files", skep_runtime::fuzz::user_files, seeds::users),
    target("join_token", join_token, seeds::tokens),
    target("request_body", request_body, seeds::requests),
    target("swarm_body", swarm_body, seeds::swarms),
    target("registry_auth", registry_auth, seeds::credentials),
    target(
        "log_record",
        skep_engine::fuzz::log_record,
        seeds::log_records,
    ),
    target(
        "plugin_log",
        skep_plugin::fuzz::log_entries,
        seeds::plugin_logs,
    ),
    target(
        "plugin_file",
        skep_plugin::fuzz::definition,
        seeds::plugin_files,
    ),
    target("shim_frame", skep_runtime::fuzz::shim_frame, seeds::frames),
    target(
        "netlink_answer",
        skep_net::fuzz::netlink_answer,
        seeds::netlink,
    ),
    target("bus_message", skep_dbus::fuzz::message, seeds::bus_messages),
    target(
        "dockerfile",
        skep_build::fuzz::dockerfile,
        seeds::dockerfiles,
    ),
    target("dockerignore", dockerignore, seeds::ignores),
    target(
        "dashboard_request",
        skep_dashboard::fuzz::dashboard_request,
        seeds::dashboard_requests,
    ),
    target(
        "registry_request",
        skep_registry::fuzz::request,
        seeds::registry_requests,
    ),
    target("job_label", skep_jobs::fuzz::label, skep_jobs::fuzz::seeds),
    target(
        "monitoring_value",
        monitoring_value,
        seeds::monitoring_values,
    ),
    target("template", skep_cli::fuzz::template, seeds::templates),
    target("task_template", task_template, seeds::task_templates),
    target("file_packets", file_packets, seeds::packets),
    target("ignore_patterns", ignore_patterns, seeds::patterns),
    target(
        "gossip_packet",
        skep_gossip::fuzz::packet,
        skep_gossip::fuzz::seeds,
    ),
    target(
        "gossip_stream",
        skep_gossip::fuzz::stream,
        skep_gossip::fuzz::seeds,
    ),
    target("front", skep_proxy::fuzz::front, skep_proxy::fuzz::seeds),
    target(
        "copy_stream",
        skep_blocks::fuzz::pieces,
        skep_blocks::fuzz::seeds,
    ),
    target("sops_file", sops_file, seeds::sops_files),
    target("git_address", git_address, seeds::git_addresses),
    target("tree_stream", tree_stream, skep_tree_sync::fuzz::seeds),
    target("sites", skep_routes::fuzz::sites, skep_routes::fuzz::seeds),
    target(
        "proxy_credentials",
        skep_proxy_leader::fuzz::credentials,
        skep_proxy_leader::fuzz::seeds,
    ),
    target(
        "backup",
        skep_restic::fuzz::repository,
        skep_restic::fuzz::seeds,
    ),
];

pub fn find(name: &str) -> Option<Target> {
    TARGETS.iter().copied().find(|target| target.name == name)
}

fn text(bytes: &[u8]) -> std::borrow::Cow<'_, str> {
    String::from_utf8_lossy(bytes)
}

/// A directory in memory, for what is written.
fn scratch() -> tempfile::TempDir {
    let memory = PathBuf::from("/dev/shm");
    let place = if memory.is_dir() {
        memory
    } else {
        std::env::temp_dir()
    };
    let dir = tempfile::Builder::new()
        .prefix("skep-fuzz-")
        .tempdir_in(place);
    dir.expect("a directory for what is unpacked")
}

fn image_reference(bytes: &[u8]) {
    let given = text(bytes);
    if let Ok(reference) = skep_objects::reference::Reference::parse(&given) {
        let shown = reference.to_string();
        let again = skep_objects::reference::Reference::parse(&shown);
        assert!(
            again.is_ok_and(|again| again == reference),
            "{given:?} is shown as {shown:?}"
        );
    }
}

fn tar_layer(bytes: &[u8]) {
    let dir = scratch();
    let root = dir.path().join("root");
    std::fs::create_dir(&root).expect("a directory below our own");
    skep_image::fuzz::layer(&root, bytes);
    let beside = std::fs::read_dir(dir.path()).map_or(0, Iterator::count);
    assert_eq!(beside, 1, "something was written beside the root");
}

fn image_archive(bytes: &[u8]) {
    static STORE: OnceLock<(tempfile::TempDir, Images)> = OnceLock::new();
    let (_, images) = STORE.get_or_init(|| {
        let dir = scratch();
        let images = Images::open(dir.path(), RegistryConfig::default());
        (dir, images.expect("an image store"))
    });
    skep_image::fuzz::archive(images, bytes);
}

fn create_container(bytes: &[u8]) {
    let _ = api::decode::from_json::<api::container::Config>(bytes);
    let _ = api::decode::from_json::<api::container::HostConfig>(bytes);
    let _ = api::decode::from_json::<api::container::NetworkingConfig>(bytes);
    let _ = skep_engine::Filters::parse(&text(bytes));
}

fn service_spec(bytes: &[u8]) {
    if let Ok(spec) = api::decode::from_json::<api::service::ServiceSpec>(bytes)
        && let Ok(proto) = skep_objects::convert::service::to_spec(spec)
    {
        let _ = skep_objects::convert::service::from_spec(&proto);
    }
}

/// The smaller bodies of the engine's API.
fn request_body(bytes: &[u8]) {
    let _ = api::decode::from_json::<api::exec::ExecCreate>(bytes);
    let _ = api::decode::from_json::<api::exec::ExecStart>(bytes);
    let _ = api::decode::from_json::<api::network::NetworkCreate>(bytes);
    let _ = api::decode::from_json::<api::network::NetworkConnect>(bytes);
    let _ = api::decode::from_json::<api::volume::VolumeCreate>(bytes);
    let _ = api::decode::from_json::<api::container::UpdateConfig>(bytes);
}

/// Those of the swarm's, without services.
fn swarm_body(bytes: &[u8]) {
    let _ = api::decode::from_json::<api::swarm::InitRequest>(bytes);
    let _ = api::decode::from_json::<api::swarm::JoinRequest>(bytes);
    let _ = api::decode::from_json::<api::swarm::SwarmSpec>(bytes);
    let _ = api::decode::from_json::<api::node::NodeSpec>(bytes);
    let _ = api::decode::from_json::<api::secret::SecretSpec>(bytes);
}

/// What a service may say of its tasks' names, environment, secrets and mounts.
fn task_template(bytes: &[u8]) {
    use skep_objects::swarmkit::{Annotations, NodeDescription, Task};
    use skep_template::task::{Payload, TaskContext};
    let annotations = Annotations {
        name: "web".to_owned(),
        labels: [("a".to_owned(), "b".to_owned())].into(),
        ..Annotations::default()
    };
    let task = Task {
        slot: 1,
        service_annotations: Some(annotations.into()),
        ..Task::default()
    };
    let payload = Payload {
        env: [("A".to_owned(), "b".to_owned())].into(),
        ..Payload::default()
    };
    for payload in [None, Some(&payload)] {
        let context = TaskContext {
            task: &task,
            node: &NodeDescription::default(),
            payload,
        };
        let _ = context.expand(&text(bytes));
    }
}

fn registry_auth(bytes: &[u8]) {
    let _ = skep_image::RegistryAuth::decode(&text(bytes));
}

fn rpc_message(bytes: &[u8]) {
    let _ = raftpb::Message::decode(bytes);
    let _ = swarmkit::Task::decode(bytes);
    let _ = swarmkit::AssignmentsMessage::decode(bytes);
    let _ = swarmkit::ProcessRaftMessageRequest::decode(bytes);
    let _ = swarmkit::UpdateTaskStatusRequest::decode(bytes);
}

fn stack_file(bytes: &[u8]) {
    let dir = scratch();
    skep_cli::fuzz::stack_file(&dir.path().join("stack.yml"), bytes);
}

/// What the client of an image build sends of its files.
fn file_packets(mut bytes: &[u8]) {
    use skep_buildkit::files::{Packet, receive::Receiver};
    let dir = scratch();
    let root = dir.path().join("root");
    std::fs::create_dir(&root).expect("a directory below our own");
    let mut receiver = Receiver::open(&root).expect("it is there");
    while let Ok(packet) = Packet::decode_length_delimited(&mut bytes) {
        if receiver.take(packet).is_err() || bytes.is_empty() {
            break;
        }
    }
    let beside = std::fs::read_dir(dir.path()).map_or(0, Iterator::count);
    assert_eq!(beside, 1, "something was written beside the root");
}

fn tree_stream(bytes: &[u8]) {
    skep_tree_sync::fuzz::stream(scratch().path(), bytes);
}

/// A value of a label or setting, or the pattern of a log search.
fn monitoring_value(bytes: &[u8]) {
    let value = text(bytes);
    let _ = skep_objects::canary::CanaryMode::parse(&value);
    let _ = skep_objects::kept_logs::DiskLimit::parse(&value);
    let _ = skep_objects::kept_logs::parse_keep(&value);
    for metric in skep_objects::thresholds::Metric::ALL {
        let _ = metric.parse(&value);
    }
    let _ = skep_kept_logs::Pattern::new(&value).map(|pattern| pattern.matches(bytes));
}

fn sops_file(bytes: &[u8]) {
    let keys = skep_sops::Keys::parse(seeds::SOPS_KEY).expect("it is a key");
    let _ = (
        skep_sops::is_encrypted(bytes),
        skep_sops::encrypted_variables(bytes),
    );
    let _ = skep_sops::decrypt(bytes, &keys);
}

/// The first line is a repository's address, and the second that of a submodule.
fn git_address(bytes: &[u8]) {
    let text = text(bytes);
    let (address, submodule) = text.split_once('\n').unwrap_or((&text, "."));
    let parsed = skep_objects::automation::GitUrl::parse(address);
    if let Ok(url) = parsed.and_then(|url| url.of_submodule(submodule)) {
        assert!(!url.remote.starts_with(['-', '/']), "{}", url.remote);
    }
}

fn dockerignore(bytes: &[u8]) {
    let patterns = skep_dockerfile::read_ignore_file(&skep_dockerfile::decode(bytes));
    if let Ok(patterns) = skep_dockerfile::Patterns::parse(&patterns) {
        let _ = patterns.matches_path("a/b.c") || patterns.may_match_in("a", true);
    }
}

fn ignore_patterns(bytes: &[u8]) {
    let text = text(bytes);
    let lines: Vec<&str> = text.lines().collect();
    if let Ok(patterns) = skep_dockerfile::Patterns::parse(&lines) {
        for path in lines {
            let _ = patterns.matches(path, &Default::default());
            let _ = patterns.may_match_in(path, true);
        }
    }
}

fn join_token(bytes: &[u8]) {
    let _ = skep_rpc::JoinToken::parse(&text(bytes));
}
