//! The result of one check.

use serde::Serialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// The check passed.
    Ok,
    /// It works now, but may fail soon.
    Warning,
    Problem,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Finding {
    /// `quorum`, `ports`, `firewall`, `path`, `mtu`, `clocks`, `versions`, `certificates`, `disk`, `nodes`,
    /// `subnets`, `networks`, `services`, `limits`, `store`, `features`, `addresses`, `reports`, `volumes`,
    /// `loss`, `mesh`, `encryption`.
    pub check: &'static str,
    /// The host name concerned.
    pub node: String,
    pub level: Level,
    pub text: String,
    /// An explanation and what to do. Empty if nothing has to be done.
    pub advice: String,
}

impl Finding {
    pub fn ok(check: &'static str, node: &str, text: impl Into<String>) -> Self {
        Self::new(check, node, Level::Ok, text, "")
    }

    pub fn warning(check: &'static str, node: &str, text: impl Into<String>, advice: &str) -> Self {
        Self::new(check, node, Level::Warning, text, advice)
    }

    pub fn problem(check: &'static str, node: &str, text: impl Into<String>, advice: &str) -> Self {
        Self::new(check, node, Level::Problem, text, advice)
    }

    /// The warning that a swarm without encryption uses these public addresses.
    pub fn plain_text(addresses: &str) -> Self {
        let text = format!(
            "traffic between nodes crosses {addresses} in plain text, also requests that came by HTTPS"
        );
        Self::warning(
            "encryption",
            "swarm",
            text,
            "run `skep swarm update --encrypt` on a manager",
        )
    }

    fn new(
        check: &'static str,
        node: &str,
        level: Level,
        text: impl Into<String>,
        advice: &str,
    ) -> Self {
        Self {
            check,
            node: node.to_owned(),
            level,
            text: text.into(),
            advice: advice.to_owned(),
        }
    }
}
