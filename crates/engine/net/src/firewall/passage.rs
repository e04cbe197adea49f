//! Decides whether another program's chain lets the packets of a bridge pass.
//!
//! Restrictive firewalls drop unknown packets by the policy of a chain or by its last rule. This module
//! evaluates a chain for a new connection to which no more specific rule (for an address, a port or a
//! state) applies.

use std::collections::{BTreeMap, BTreeSet};

use skep_netlink::nft::{Condition, ExistingRule, Policy, Verdict};

/// How many chains may lead to each other.
const MAX_DEPTH: usize = 16;

/// The chains of a table, and the interfaces that its sets name.
#[derive(Debug, Default)]
pub(crate) struct Chains {
    pub rules: BTreeMap<String, Vec<ExistingRule>>,
    pub sets: BTreeMap<String, BTreeSet<String>>,
}

/// For which packets a condition is true.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum MatchScope {
    Always,
    /// For what comes from, or goes to, some of the other interfaces.
    OtherInterfaces,
    /// For some packets.
    SomePackets,
    Never,
}

impl Chains {
    /// Whether a base chain drops what goes out from the interface, or what comes in to it.
    pub fn drop_from_or_to(&self, chain: &str, policy: Policy, interface: &str) -> bool {
        let drops = |incoming| self.drops(chain, policy, (incoming, interface));
        drops(true) || drops(false)
    }

    /// Whether a base chain drops what comes in by the interface.
    pub fn drop_incoming(&self, chain: &str, policy: Policy, interface: &str) -> bool {
        self.drops(chain, policy, (true, interface))
    }

    fn drops(&self, chain: &str, policy: Policy, of: (bool, &str)) -> bool {
        let passes = self.passes(chain, of, 0);
        !passes.unwrap_or(policy == Policy::Accept)
    }

    /// The chain's verdict on packets that come in by the interface (`true`) or go out by it.
    fn passes(&self, chain: &str, of: (bool, &str), depth: usize) -> Option<bool> {
        if depth > MAX_DEPTH {
            return None;
        }
        for rule in self.rules.get(chain).into_iter().flatten() {
            let holds = self.holds(rule, of);
            match (&rule.verdict, holds) {
                (None, _) | (_, MatchScope::Never | MatchScope::SomePackets) => {}
                // The firewall's rules allow for this interface, if not together with every other.
                (Some(Verdict::Accept), _) => return Some(true),
                (Some(Verdict::Drop), MatchScope::Always) => return Some(false),
                (Some(Verdict::Return), MatchScope::Always) => return None,
                (Some(Verdict::Drop | Verdict::Return), MatchScope::OtherInterfaces) => {}
                (Some(Verdict::Jump(to)), holds) => match self.passes(to, of, depth + 1) {
                    Some(false) if holds != MatchScope::Always => {}
                    None => {}
                    decided => return decided,
                },
                (Some(Verdict::Goto(to)), holds) => match self.passes(to, of, depth + 1) {
                    Some(true) => return Some(true),
                    decided if holds == MatchScope::Always => return decided,
                    _ => {}
                },
            }
        }
        None
    }

    fn holds(&self, rule: &ExistingRule, of: (bool, &str)) -> MatchScope {
        let conditions = rule.conditions.iter();
        let holds: BTreeSet<MatchScope> = conditions.map(|it| self.condition(it, of)).collect();
        match holds.last() {
            None => MatchScope::Always,
            // The rule is about other interfaces.
            Some(MatchScope::OtherInterfaces) if !holds.contains(&MatchScope::Always) => {
                MatchScope::SomePackets
            }
            Some(holds) => *holds,
        }
    }

    fn condition(&self, condition: &Condition, (side, interface): (bool, &str)) -> MatchScope {
        let (incoming, is_named) = match condition {
            Condition::Other => return MatchScope::SomePackets,
            Condition::Interface {
                incoming,
                equal,
                name,
                is_whole,
            } => {
                let fits = match is_whole {
                    true => interface == name,
                    false => interface.starts_with(name.as_str()),
                };
                (*incoming, fits == *equal)
            }
            Condition::InterfaceIn { incoming, set } => {
                let names = self.sets.get(set);
                (
                    *incoming,
                    names.is_some_and(|names| names.contains(interface)),
                )
            }
        };
        match (incoming == side, is_named) {
            (false, _) => MatchScope::OtherInterfaces,
            (true, true) => MatchScope::Always,
            (true, false) => MatchScope::Never,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn by(incoming: bool, equal: bool, name: &str) -> Condition {
        Condition::Interface {
            incoming,
            equal,
            name: name.trim_end_matches('*').to_owned(),
            is_whole: !name.ends_with('*'),
        }
    }

    fn rule(conditions: &[Condition], verdict: Verdict) -> ExistingRule {
        ExistingRule {
            conditions: conditions.to_vec(),
            verdict: Some(verdict),
            ..ExistingRule::default()
        }
    }

    /// Whether `docker0` is cut off by these chains, of which the first is the base.
    #[track_caller]
    fn check(chains: &[(&str, Vec<ExistingRule>)], policy: Policy, expect: bool) {
        let rules = chains.iter();
        let chains_now = Chains {
            rules: rules
                .map(|(name, rules)| ((*name).to_owned(), rules.clone()))
                .collect(),
            sets: [("lans".to_owned(), ["docker0".to_owned()].into())].into(),
        };
        let drops = chains_now.drop_from_or_to(chains[0].0, policy, "docker0");
        assert_eq!(drops, expect, "{chains:?}");
    }

    #[test]
    fn a_policy_or_a_last_rule_closes_a_chain() {
        use Verdict::{Accept, Drop, Jump, Return};
        let known = rule(&[Condition::Other], Accept);
        check(&[("f", vec![])], Policy::Accept, false);
        check(&[("f", vec![known.clone()])], Policy::Drop, true);
        check(
            &[("f", vec![known.clone(), rule(&[], Drop)])],
            Policy::Accept,
            true,
        );
        let invalid = rule(&[Condition::Other], Drop);
        check(&[("f", vec![invalid])], Policy::Accept, false);
        let deep = [
            ("f", vec![known, rule(&[], Jump("g".into()))]),
            (
                "g",
                vec![rule(&[by(true, true, "lan0")], Return), rule(&[], Drop)],
            ),
        ];
        check(&deep, Policy::Accept, true);
    }

    #[test]
    fn a_host_is_closed_by_an_interface_that_no_rule_opens() {
        use Verdict::{Accept, Drop, Goto, Jump};
        let known = rule(&[Condition::Other], Accept);
        let inside = rule(&[by(true, true, "lan0")], Accept);
        // As firewalld has it, and as iptables' own service does.
        let zones = rule(&[by(true, true, "lan0")], Goto("trusted".into()));
        let firewalld = [
            (
                "in",
                vec![
                    known.clone(),
                    rule(&[], Jump("zones".into())),
                    rule(&[], Drop),
                ],
            ),
            ("zones", vec![zones, rule(&[], Goto("public".into()))]),
            ("trusted", vec![rule(&[], Accept)]),
            ("public", vec![known.clone()]),
        ];
        let service = [("in", vec![known.clone(), inside, rule(&[], Drop)])];
        for (table, policy) in [
            (&firewalld[..], Policy::Accept),
            (&service[..], Policy::Accept),
            (&service[..], Policy::Drop),
        ] {
            let chains = Chains {
                rules: table
                    .iter()
                    .map(|(name, rules)| ((*name).to_owned(), rules.clone()))
                    .collect(),
                ..Chains::default()
            };
            assert!(chains.drop_incoming("in", policy, "wan0"), "{table:?}");
            assert!(!chains.drop_incoming("in", policy, "lan0"), "{table:?}");
            assert!(!chains.drop_incoming("other", Policy::Accept, "wan0"));
        }
    }

    #[test]
    fn who_lets_the_bridge_pass_both_ways_closes_nothing() {
        use Verdict::{Accept, Drop};
        let out = |name| rule(&[by(true, true, name)], Accept);
        let back = |name| rule(&[by(false, true, name)], Accept);
        check(
            &[("f", vec![out("docker0"), back("docker*")])],
            Policy::Drop,
            false,
        );
        check(&[("f", vec![out("docker0")])], Policy::Drop, true);
        check(
            &[("f", vec![out("br-*"), back("br-*")])],
            Policy::Drop,
            true,
        );
        let set = |incoming| {
            let set = "lans".to_owned();
            rule(&[Condition::InterfaceIn { incoming, set }], Accept)
        };
        check(&[("f", vec![set(true), set(false)])], Policy::Drop, false);
        // Only the guests' interface is cut off from others.
        let guests = rule(&[by(true, true, "guests"), by(false, false, "wan")], Drop);
        check(&[("f", vec![guests])], Policy::Accept, false);
        let by_wan = rule(&[by(true, true, "docker0"), by(false, true, "wan")], Accept);
        check(&[("f", vec![by_wan, back("docker0")])], Policy::Drop, false);
    }
}
