//! The nodes that can run a kind of task, whatever their free resources.

use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{
    Mount, Node, Platform, PluginDescription, TaskSpec, mount, node_status,
};

use super::Refusal;
use crate::scheduler::constraint::Constraint;

/// Requirements that depend only on the node's own object. Tasks with the same ones are of one
/// kind, so that the cache of eligible nodes serves them all.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskKind {
    /// Plugins by (type, name).
    pub(super) plugins: Vec<(String, String)>,
    pub(super) constraints: Vec<Constraint>,
    /// Pairs of OS and architecture, normalised. Empty parts match anything.
    pub(super) platforms: Vec<(String, String)>,
    /// It mounts a project's files, or joins other services.
    pub(super) has_project_files: bool,
    pub(super) has_secret_variables: bool,
    pub(super) has_bound_ports: bool,
}

impl TaskKind {
    /// Whether the node is eligible for this kind of task.
    #[must_use]
    pub fn accepts(&self, node: &Node) -> bool {
        is_ready(node) && self.refusal(node).is_none()
    }

    #[must_use]
    pub fn meets_constraints(&self, node: &Node) -> bool {
        self.constraints.iter().all(|it| it.matches(node))
    }

    pub fn drop_constraints(&mut self) {
        self.constraints.clear();
    }

    /// Why the node is not eligible, whatever its state and availability.
    #[must_use]
    pub fn refusal(&self, node: &Node) -> Option<Refusal> {
        if !self
            .plugins
            .iter()
            .all(|(kind, name)| has_plugin(node, kind, name))
        {
            return Some(Refusal::Plugin);
        }
        if !self.meets_constraints(node) {
            return Some(Refusal::Constraint);
        }
        if self.has_project_files && !node.runs_skep() {
            return Some(Refusal::ProjectFiles);
        }
        if self.has_secret_variables && !node.runs_skep() {
            return Some(Refusal::SecretVariables);
        }
        if self.has_bound_ports && !node.runs_skep() {
            return Some(Refusal::BoundPorts);
        }
        (!fits_platforms(node, &self.platforms)).then_some(Refusal::Platform)
    }
}

/// Whether the node accepts new tasks at all.
#[must_use]
pub fn is_ready(node: &Node) -> bool {
    let ready = node
        .status
        .as_ref()
        .is_some_and(|status| status.state() == node_status::State::Ready);
    ready
        && node
            .spec
            .as_ref()
            .is_none_or(|spec| spec.availability() == Availability::Active)
}

/// Whether the node has one of the platforms that the spec allows.
#[must_use]
pub fn has_platform(node: &Node, spec: &TaskSpec) -> bool {
    let wanted = spec.placement.iter().flat_map(|it| &it.platforms);
    fits_platforms(node, &wanted.map(normalised).collect::<Vec<_>>())
}

fn fits_platforms(node: &Node, platforms: &[(String, String)]) -> bool {
    if platforms.is_empty() {
        return true;
    }
    let Some(platform) = node.description.as_ref().and_then(|d| d.platform.as_ref()) else {
        return false;
    };
    let (node_os, node_arch) = normalised(platform);
    platforms.iter().any(|(os, arch)| {
        (os.is_empty() || *os == node_os) && (arch.is_empty() || *arch == node_arch)
    })
}

pub(super) fn normalised(platform: &Platform) -> (String, String) {
    let architecture = match platform.architecture.as_str() {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    (platform.os.clone(), architecture.to_owned())
}

pub(super) fn volume_driver(mount: &Mount) -> Option<&str> {
    if mount.r#type() != mount::Type::Volume {
        return None;
    }
    let driver = mount.volume_options.as_ref()?.driver_config.as_ref()?;
    (!matches!(driver.name.as_str(), "" | "local")).then_some(driver.name.as_str())
}

fn has_plugin(node: &Node, kind: &str, name: &str) -> bool {
    let Some(engine) = node.description.as_ref().and_then(|d| d.engine.as_ref()) else {
        return true;
    };
    let same_name = |plugin: &PluginDescription| {
        plugin.name == name || plugin.name.strip_suffix(":latest") == Some(name)
    };
    let mut of_kind = engine
        .plugins
        .iter()
        .filter(|plugin| plugin.r#type == kind)
        .peekable();
    // An old engine does not list its log drivers. Such a node counts as having them.
    (kind == "Log" && of_kind.peek().is_none()) || of_kind.any(same_name)
}
