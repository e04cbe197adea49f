//! The `skep.*` labels: features that Docker's API has no field for.
//!
//! Each is declared once, in `table.rs`. Checks, flags, the dashboard's forms and `docs/manual/labels.md` come from there.

pub mod bound_ports;
pub mod data;
pub mod extras;
pub mod mistakes;
mod parsers;
pub mod routes;
pub(crate) mod table;

pub use table::SECTIONS;

/// The prefix of skep's own labels.
pub const PREFIX: &str = "skep.";
/// Docker's label for the stack of an object.
pub const STACK: &str = "com.docker.stack.namespace";
/// Docker's label for the service of a container.
pub const SERVICE_ID: &str = "com.docker.swarm.service.id";
/// Docker's label for the task of a container.
pub const TASK_ID: &str = "com.docker.swarm.task.id";
/// The config that exists while `swarm upgrade` runs. Its labels have the progress. It is a config, and not a record, so
/// that managers of any release can store it.
pub const UPGRADE_LOCK: &str = "skep-upgrade";

/// What a label can be on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Kind {
    Service,
    /// The containers of a service.
    ServiceContainer,
    /// A container outside services.
    Container,
    Volume,
    Network,
    Secret,
    Config,
    Swarm,
    Node,
    Engine,
}

/// The labels of one subject.
#[derive(Debug)]
pub struct Section {
    /// The heading in the reference.
    pub title: &'static str,
    /// The page of the manual that explains them. Empty for labels that skep sets.
    pub page: &'static str,
    /// In the order of the reference.
    pub labels: &'static [Label],
}

/// A label with its parser, flag and help.
#[derive(Debug)]
pub struct Label {
    /// With [`PREFIX`].
    pub name: &'static str,
    /// The kinds of objects on which it has an effect.
    pub on: &'static [Kind],
    /// Gets the name and the value. The error says what the value must be.
    parser: fn(&str, &str) -> Result<(), String>,
    /// The flag of `skep service` or `skep swarm` that sets it, without dashes. Empty if there is none.
    pub flag: &'static str,
    /// The key of a service in a stack file that sets it. Empty if there is none.
    pub stack_key: &'static str,
    /// What the value means, in Markdown.
    pub help: &'static str,
}

impl Kind {
    /// As messages and the reference name it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Service => "a service",
            Self::ServiceContainer => "a service's containers",
            Self::Container => "a container",
            Self::Volume => "a volume",
            Self::Network => "a network",
            Self::Secret => "a secret",
            Self::Config => "a config",
            Self::Swarm => "the swarm",
            Self::Node => "a node",
            Self::Engine => "an engine",
        }
    }
}

impl Label {
    /// Checks a value. An empty one means that the label is not set. The error says what is wrong.
    pub fn check(&self, value: &str) -> Result<(), String> {
        match value {
            "" => Ok(()),
            value => (self.parser)(self.name, value),
        }
    }

    /// The kinds of objects, in words.
    #[must_use]
    pub fn places(&self) -> String {
        let names: Vec<&str> = self.on.iter().map(|kind| kind.name()).collect();
        names.join(" or ")
    }
}

/// The labels of all sections.
pub fn all() -> impl Iterator<Item = &'static Label> {
    SECTIONS.iter().flat_map(|section| section.labels)
}

/// The row of a label.
#[must_use]
pub fn find(name: &str) -> Option<&'static Label> {
    all().find(|it| it.name == name || it.name.ends_with('.') && name.starts_with(it.name))
}

/// The rows whose names begin with `prefix`, with the rest of each name.
pub fn below(prefix: &str) -> impl Iterator<Item = (&'static str, &'static Label)> {
    all().filter_map(move |label| Some((label.name.strip_prefix(prefix)?, label)))
}
