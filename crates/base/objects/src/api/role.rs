//! The roles of the dashboard's users and of API keys.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A user's role. From `viewer` on, each role has all permissions of those before it. A deployer has none of a
/// viewer's, but a list of routes of its own.
///
/// Roles are shown as `viewer`, `operator` and `admin`. They are stored and sent as `looks`, `operates` and
/// `administers`. JSON may have either spelling.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Role {
    /// Only for API keys: reads one stack, and changes its images.
    #[serde(rename = "deployer")]
    Deployer,
    /// Has read-only access to everything except keys and files.
    #[serde(rename = "looks", alias = "viewer")]
    Viewer,
    /// Manages services, stacks, containers and their resources. As with Docker, running a container gives full
    /// control of its host.
    #[serde(rename = "operates", alias = "operator")]
    Operator,
    /// Has full access, including nodes, swarm settings and users.
    #[serde(rename = "administers", alias = "admin")]
    Admin,
}

impl FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "deployer" => Ok(Self::Deployer),
            "viewer" => Ok(Self::Viewer),
            "operator" => Ok(Self::Operator),
            "admin" => Ok(Self::Admin),
            other => Err(format!(
                "invalid role {other:?}: must be viewer, operator or admin, or deployer for an API key"
            )),
        }
    }
}

/// The name that users see.
impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Deployer => "deployer",
            Self::Viewer => "viewer",
            Self::Operator => "operator",
            Self::Admin => "admin",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Role::{Admin, Operator, Viewer};
    use super::*;

    #[test]
    fn roles_have_names() {
        for role in [Viewer, Operator, Admin] {
            assert_eq!(role.to_string().parse(), Ok(role));
        }
        assert!(Viewer < Operator && Operator < Admin);
        assert!("root".parse::<Role>().is_err());
    }

    #[test]
    fn json_may_have_either_spelling_and_the_released_one_is_stored() {
        for (role, shown, stored) in [
            (Viewer, "viewer", "looks"),
            (Operator, "operator", "operates"),
            (Admin, "admin", "administers"),
        ] {
            assert_eq!(role.to_string(), shown);
            assert_eq!(serde_json::json!(role), stored);
            for name in [shown, stored] {
                assert_eq!(serde_json::from_value::<Role>(name.into()).unwrap(), role);
            }
        }
    }
}
