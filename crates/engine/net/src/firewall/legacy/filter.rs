//! The table `filter` as `iptables -S` prints it, and the changes that it needs.

use std::collections::BTreeMap;

use skep_netlink::nft::{Condition, ExistingRule, Policy, Verdict};

use super::super::iptables::{CHAIN, ForwardChainSpec, JUMP, USER, direction_of, directions};
use super::super::passage::Chains;

/// What the table `filter` has.
#[derive(Debug, Default)]
pub(super) struct Filter {
    /// What no rule of `FORWARD` decides is dropped.
    pub is_closed: bool,
    pub rules: BTreeMap<String, Vec<ExistingRule>>,
    /// The rules of `FORWARD`, each as the program writes it, without `-A`.
    lines: Vec<String>,
}

impl Filter {
    /// Reads what `iptables -S` prints.
    pub fn parse(text: &str) -> Filter {
        let mut filter = Filter::default();
        for line in text.lines() {
            let words = shell_words::split(line).unwrap_or_default();
            let words: Vec<&str> = words.iter().map(String::as_str).collect();
            match words[..] {
                ["-P" | "-N", chain, ref policy @ ..] => {
                    filter.rules.entry(chain.to_owned()).or_default();
                    filter.is_closed |= chain == CHAIN && policy == ["DROP"];
                }
                ["-A", chain, ref rest @ ..] => {
                    let rules = filter.rules.entry(chain.to_owned()).or_default();
                    rules.push(parse_rule(rest));
                    if chain == CHAIN {
                        filter.lines.push(line.trim_start_matches("-A ").to_owned());
                    }
                }
                _ => {}
            }
        }
        // Other targets than chains, such as LOG, decide nothing.
        let chains: Vec<String> = filter.rules.keys().cloned().collect();
        for rule in filter.rules.values_mut().flatten() {
            if let Some(Verdict::Jump(to) | Verdict::Goto(to)) = &rule.verdict
                && !chains.contains(to)
            {
                rule.verdict = None;
            }
        }
        filter
    }

    fn forward(&self) -> &[ExistingRule] {
        self.rules.get(CHAIN).map_or(&[], Vec::as_slice)
    }

    /// The lines that remove rules of the chain.
    pub fn removal_of(&self, is_stale: impl Fn(&ExistingRule) -> bool) -> Vec<String> {
        let rules = self.forward().iter().zip(&self.lines);
        let stale = rules.filter(|(rule, _)| is_stale(rule));
        stale.map(|(_, line)| format!("-D {line}")).collect()
    }

    fn drops(&self, wanted: &ForwardChainSpec<'_>) -> bool {
        let mut chains = Chains {
            rules: self.rules.clone(),
            ..Chains::default()
        };
        if let Some(rules) = chains.rules.get_mut(CHAIN) {
            rules.retain(|rule| rule.comment != wanted.owner);
        }
        let policy = if self.is_closed {
            Policy::Drop
        } else {
            Policy::Accept
        };
        let mut interfaces = wanted.interfaces.iter();
        interfaces.any(|name| chains.drop_from_or_to(CHAIN, policy, name))
    }

    /// The changes that lead to what is wanted, as `iptables-restore` takes them.
    pub fn change_to(&self, wanted: &ForwardChainSpec<'_>) -> Vec<String> {
        let owner = wanted.owner;
        let interfaces = if self.drops(wanted) {
            wanted.interfaces
        } else {
            &[]
        };
        let wanted_directions = directions(interfaces);
        let mut missing = wanted_directions.clone();
        for rule in self.forward().iter().filter(|rule| rule.comment == owner) {
            missing.retain(|direction| direction_of(rule).as_ref() != Some(direction));
        }
        let is_stale = |rule: &ExistingRule| {
            let direction = direction_of(rule);
            rule.comment == owner && direction.is_none_or(|it| !wanted_directions.contains(&it))
        };
        let mut change = self.removal_of(is_stale);
        let is_jump = |rule: &ExistingRule| rule.verdict == Some(Verdict::Jump(USER.to_owned()));
        let has_jump = self.forward().iter().any(is_jump);
        let makes_jump = !has_jump && wanted.user_chain;
        // At the head, behind the jump.
        for (incoming, name) in missing {
            let side = if incoming { "-i" } else { "-o" };
            let rule = format!("{side} {name} -m comment --comment {owner} -j ACCEPT");
            change.push(format!("-I {CHAIN} 1 {rule}"));
        }
        if (has_jump && !change.is_empty()) || makes_jump {
            change.extend(self.removal_of(is_jump));
            if !self.rules.contains_key(USER) {
                change.insert(0, format!(":{USER} - [0:0]"));
            }
            let rule = format!("-m comment --comment {JUMP} -j {USER}");
            change.push(format!("-I {CHAIN} 1 {rule}"));
        }
        change
    }
}

/// A rule by the words behind its chain's name.
fn parse_rule(words: &[&str]) -> ExistingRule {
    let mut rule = ExistingRule::default();
    let mut words = words.iter().copied();
    let mut equal = true;
    while let Some(word) = words.next() {
        match word {
            "!" => {
                equal = false;
                continue;
            }
            "-i" | "-o" => {
                let name = words.next().unwrap_or_default();
                rule.conditions.push(Condition::Interface {
                    incoming: word == "-i",
                    equal,
                    name: name.trim_end_matches('+').to_owned(),
                    is_whole: !name.ends_with('+'),
                });
            }
            "--comment" => {
                words
                    .next()
                    .unwrap_or_default()
                    .clone_into(&mut rule.comment);
            }
            "-m" => {
                if words.next() != Some("comment") {
                    rule.conditions.push(Condition::Other);
                }
            }
            "-j" | "-g" => {
                let target = words.next().unwrap_or_default();
                rule.verdict = Some(match target {
                    "ACCEPT" => Verdict::Accept,
                    "DROP" | "REJECT" => Verdict::Drop,
                    "RETURN" => Verdict::Return,
                    chain if word == "-j" => Verdict::Jump(chain.to_owned()),
                    chain => Verdict::Goto(chain.to_owned()),
                });
                // What follows are the target's options.
                break;
            }
            _ => rule.conditions.push(Condition::Other),
        }
        equal = true;
    }
    rule
}

#[cfg(test)]
mod tests {
    use super::*;

    const WANTED: ForwardChainSpec<'_> = ForwardChainSpec {
        owner: "skep-a",
        interfaces: &["docker0"],
        policy: Policy::Accept,
        user_chain: true,
    };

    /// The changes of a table, line by line.
    #[track_caller]
    fn check(table: &str, expect: &str) {
        let change = Filter::parse(table).change_to(&WANTED);
        assert_eq!(change.join("\n"), expect, "{table}");
    }

    #[test]
    fn an_open_firewall_gets_the_administrator_s_chain_alone() {
        let jump = "-I FORWARD 1 -m comment --comment skep -j DOCKER-USER";
        check(
            "-P INPUT ACCEPT\n-P FORWARD ACCEPT\n-P OUTPUT ACCEPT",
            &format!(":DOCKER-USER - [0:0]\n{jump}"),
        );
        check("-P FORWARD ACCEPT\n-N DOCKER-USER", jump);
        let done = "-P FORWARD ACCEPT\n-N DOCKER-USER\n-A FORWARD -m comment --comment skep -j DOCKER-USER";
        check(done, "");
        check(&format!("{done}\n-A FORWARD -s 192.0.2.1/32 -j DROP"), "");
        check(&format!("{done}\n-A FORWARD -j LOG --log-prefix x"), "");
    }

    #[test]
    fn a_closed_firewall_lets_containers_pass_behind_that_chain() {
        let own = [
            "-I FORWARD 1 -o docker0 -m comment --comment skep-a -j ACCEPT",
            "-I FORWARD 1 -i docker0 -m comment --comment skep-a -j ACCEPT",
        ]
        .join("\n");
        let jump = "FORWARD -m comment --comment skep -j DOCKER-USER";
        let have = format!("-N DOCKER-USER\n-A {jump}");
        let insert = jump.replace("FORWARD", "-I FORWARD 1");
        let all = format!("{own}\n-D {jump}\n{insert}");
        check(&format!("-P FORWARD DROP\n{have}"), &all);
        let rejects = "-A FORWARD -j REJECT --reject-with icmp-host-prohibited";
        check(&format!("-P FORWARD ACCEPT\n{have}\n{rejects}"), &all);
        let passing = "-A FORWARD -i docker0 -m comment --comment skep-a -j ACCEPT\n\
            -A FORWARD -o docker0 -m comment --comment skep-a -j ACCEPT";
        check(&format!("-P FORWARD DROP\n{have}\n{passing}"), "");
        // Of a network that is gone.
        let stale = "FORWARD -i br-1 -m comment --comment skep-a -j ACCEPT";
        let change = format!("-D {stale}\n-D {jump}\n{insert}");
        check(
            &format!("-P FORWARD DROP\n{have}\n{passing}\n-A {stale}"),
            &change,
        );
    }
}
