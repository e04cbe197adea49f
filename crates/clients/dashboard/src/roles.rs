//! The roles of users. `engine_routes` and `routes` list what each may do.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// What somebody may do; each may do what the ones before may.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Sees everything but keys and files, and changes nothing.
    Looks,
    /// Runs services, stacks, containers and what they need. Whoever can run a container can do with its
    /// host what they like, as with Docker.
    Operates,
    /// Everything: nodes, the swarm itself, people.
    Administers,
}

/// The word for it, and why another word is none.
impl FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "looks" => Ok(Self::Looks),
            "operates" => Ok(Self::Operates),
            "administers" => Ok(Self::Administers),
            other => Err(format!(
                "{other:?} is no role: want looks, operates or administers"
            )),
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Looks => "looks",
            Self::Operates => "operates",
            Self::Administers => "administers",
        })
    }
}

/// A canonical path without the prefix that leads to the engine of another node.
pub(crate) fn engine_path(path: &str) -> &str {
    let Some(rest) = path.strip_prefix("nodes/") else {
        return path;
    };
    rest.split_once("/engine/").map_or(path, |(_, path)| path)
}

#[cfg(test)]
mod tests {
    use super::Role::{Administers, Looks, Operates};
    use super::*;

    #[test]
    fn a_node_is_asked_with_the_rights_of_its_engine() {
        assert_eq!(
            engine_path("nodes/n1/engine/containers/json"),
            "containers/json"
        );
        assert_eq!(engine_path("nodes/n1"), "nodes/n1");
        assert_eq!(
            engine_path("services/nodes/engine/x"),
            "services/nodes/engine/x"
        );
    }

    #[test]
    fn roles_have_names() {
        for role in [Looks, Operates, Administers] {
            assert_eq!(role.to_string().parse(), Ok(role));
        }
        assert!(Looks < Operates && Operates < Administers);
        assert!("root".parse::<Role>().is_err());
    }
}
