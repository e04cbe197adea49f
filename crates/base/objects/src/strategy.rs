//! The placement strategy: which of the nodes that can run a task gets it.

use std::collections::BTreeMap;

use crate::STRATEGY_LABEL;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Strategy {
    /// The node with the fewest tasks of the service, then with the fewest tasks.
    #[default]
    Spread,
    /// The node with the most reserved CPU and memory, then with the most tasks.
    Binpack,
    /// A random node.
    Random,
}

impl Strategy {
    pub const ALL: [Self; 3] = [Self::Spread, Self::Binpack, Self::Random];

    /// The name in labels and flags.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Spread => "spread",
            Self::Binpack => "binpack",
            Self::Random => "random",
        }
    }

    /// The strategy of that name, in any case.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|strategy| strategy.name().eq_ignore_ascii_case(name.trim()))
    }

    /// The names for a message that refuses another one: `spread, binpack, random`.
    #[must_use]
    pub fn names() -> String {
        Self::ALL.map(Self::name).join(", ")
    }

    /// The strategy in the service's labels, else in the swarm's, else spread.
    #[must_use]
    pub fn choose(
        service: &BTreeMap<String, String>,
        swarm: Option<&BTreeMap<String, String>>,
    ) -> Self {
        let named = |labels: &BTreeMap<String, String>| {
            labels
                .get(STRATEGY_LABEL)
                .and_then(|name| Self::from_name(name))
        };
        named(service)
            .or_else(|| swarm.and_then(named))
            .unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(value: &str) -> BTreeMap<String, String> {
        [(STRATEGY_LABEL.to_owned(), value.to_owned())].into()
    }

    #[test]
    fn the_services_strategy_wins_over_the_swarms() {
        let none = BTreeMap::new();
        assert_eq!(Strategy::choose(&none, None), Strategy::Spread);
        assert_eq!(
            Strategy::choose(&none, Some(&labels("binpack"))),
            Strategy::Binpack
        );
        assert_eq!(
            Strategy::choose(&labels("Random"), Some(&labels("binpack"))),
            Strategy::Random
        );
        assert_eq!(
            Strategy::choose(&labels("best"), Some(&labels("binpack"))),
            Strategy::Binpack
        );
    }
}
