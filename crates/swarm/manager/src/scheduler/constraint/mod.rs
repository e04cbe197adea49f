//! Placement constraints: `node.labels.disk == ssd`.
//!
//! Values are compared without regard to case. There are no patterns. An unknown key matches no
//! node.

use std::net::IpAddr;

use skep_objects::swarmkit::{Node, NodeRole};

/// Why a constraint is invalid. The texts are those that Docker's clients show.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConstraintError {
    /// The expression has neither `==` nor `!=`.
    #[error("constraint expected one operator from ==, !=")]
    NoOperator,
    /// The left side is not a valid key.
    #[error("key '{0}' is invalid")]
    Key(String),
    /// The right side has an invalid character.
    #[error("value '{0}' is invalid")]
    Value(String),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Key {
    Id,
    Hostname,
    Ip,
    Role,
    Os,
    Arch,
    NodeLabel(String),
    EngineLabel(String),
    Unknown,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Constraint {
    key: Key,
    equal: bool,
    value: String,
}

const NODE_LABEL_PREFIX: &str = "node.labels.";
const ENGINE_LABEL_PREFIX: &str = "engine.labels.";

impl Constraint {
    /// Parses `key==value` or `key!=value`.
    pub fn parse(expression: &str) -> Result<Self, ConstraintError> {
        let (key, value, equal) = if let Some((key, value)) = expression.split_once("==") {
            (key, value, true)
        } else if let Some((key, value)) = expression.split_once("!=") {
            (key, value, false)
        } else {
            return Err(ConstraintError::NoOperator);
        };
        let (key, value) = (key.trim(), value.trim());
        if !valid_key(key) {
            return Err(ConstraintError::Key(key.to_owned()));
        }
        if !valid_value(value) {
            return Err(ConstraintError::Value(value.to_owned()));
        }
        Ok(Self {
            key: Key::parse(key),
            equal,
            value: value.to_owned(),
        })
    }

    /// Parses all, or returns the first error.
    pub fn parse_all<S: AsRef<str>>(expressions: &[S]) -> Result<Vec<Self>, ConstraintError> {
        expressions
            .iter()
            .map(|expression| Self::parse(expression.as_ref()))
            .collect()
    }

    /// Whether the node satisfies the constraint.
    #[must_use]
    pub fn matches(&self, node: &Node) -> bool {
        let description = node.description.as_ref();
        let platform = description.and_then(|description| description.platform.as_ref());
        let is = |actual: &str| actual.eq_ignore_ascii_case(&self.value) == self.equal;
        match &self.key {
            Key::Id => is(&node.id),
            Key::Hostname => is(description.map_or("", |description| &description.hostname)),
            Key::Ip => self.matches_ip(node.status.as_ref().map_or("", |status| &status.addr)),
            Key::Role => is(match node.role() {
                NodeRole::Worker => "worker",
                NodeRole::Manager => "manager",
            }),
            Key::Os => is(platform.map_or("", |platform| &platform.os)),
            Key::Arch => is(platform.map_or("", |platform| &platform.architecture)),
            Key::NodeLabel(label) => is(node.labels().get(label).map_or("", String::as_str)),
            Key::EngineLabel(label) => is(description
                .and_then(|description| description.engine.as_ref())
                .and_then(|engine| engine.labels.get(label))
                .map_or("", String::as_str)),
            Key::Unknown => false,
        }
    }

    fn matches_ip(&self, address: &str) -> bool {
        let Ok(address) = address.parse::<IpAddr>() else {
            return false;
        };
        if let Ok(wanted) = self.value.parse::<IpAddr>() {
            return (wanted == address) == self.equal;
        }
        let Some((network, prefix)) = self.value.split_once('/') else {
            return false;
        };
        let (Ok(network), Ok(prefix)) = (network.parse::<IpAddr>(), prefix.parse::<u32>()) else {
            return false;
        };
        contains(network, prefix, address).is_some_and(|inside| inside == self.equal)
    }
}

impl Key {
    fn parse(key: &str) -> Self {
        let lower = key.to_ascii_lowercase();
        match lower.as_str() {
            "node.id" => Self::Id,
            "node.hostname" => Self::Hostname,
            "node.ip" => Self::Ip,
            "node.role" => Self::Role,
            "node.platform.os" => Self::Os,
            "node.platform.arch" => Self::Arch,
            _ if lower.starts_with(NODE_LABEL_PREFIX) && lower.len() > NODE_LABEL_PREFIX.len() => {
                Self::NodeLabel(key[NODE_LABEL_PREFIX.len()..].to_owned())
            }
            _ if lower.starts_with(ENGINE_LABEL_PREFIX)
                && lower.len() > ENGINE_LABEL_PREFIX.len() =>
            {
                Self::EngineLabel(key[ENGINE_LABEL_PREFIX.len()..].to_owned())
            }
            _ => Self::Unknown,
        }
    }
}

/// The node's value for a spread preference such as `node.labels.x` or `engine.labels.x`. `None` if
/// the descriptor names no label.
#[must_use]
pub fn spread_value<'a>(descriptor: &str, node: &'a Node) -> Option<&'a str> {
    let labels = match Key::parse(descriptor) {
        Key::NodeLabel(label) => node.labels().get(&label),
        Key::EngineLabel(label) => node
            .description
            .as_ref()
            .and_then(|description| description.engine.as_ref())
            .and_then(|engine| engine.labels.get(&label)),
        Key::Id | Key::Hostname | Key::Ip | Key::Role | Key::Os | Key::Arch | Key::Unknown => {
            return None;
        }
    };
    Some(labels.map_or("", String::as_str))
}

fn contains(network: IpAddr, prefix: u32, address: IpAddr) -> Option<bool> {
    let (network, address, width) = match (network, address) {
        (IpAddr::V4(network), IpAddr::V4(address)) => (
            u128::from(u32::from(network)),
            u128::from(u32::from(address)),
            32,
        ),
        (IpAddr::V6(network), IpAddr::V6(address)) => (network.into(), address.into(), 128),
        _ => return Some(false),
    };
    if prefix > width {
        return None;
    }
    let drop = width - prefix;
    Some(network.checked_shr(drop).unwrap_or(0) == address.checked_shr(drop).unwrap_or(0))
}

fn valid_key(key: &str) -> bool {
    let mut chars = key.chars();
    let first = chars
        .next()
        .is_some_and(|c| c.is_ascii_alphabetic() || c == '_');
    let mut rest = 0;
    let all = chars.all(|c| {
        rest += 1;
        c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.')
    });
    first && all && rest > 0
}

fn valid_value(value: &str) -> bool {
    !value.is_empty()
        && value.chars().all(|c| {
            c.is_ascii_alphanumeric() || c.is_ascii_whitespace() || ":-_.*()?+[]\\^$|/".contains(c)
        })
}

#[cfg(test)]
mod tests;
