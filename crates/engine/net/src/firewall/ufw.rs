//! Applies ufw's rules to the published ports that one of them names.
//!
//! ufw filters what a host receives itself. A published port is forwarded to its container before that, so ufw never sees
//! it. The same rules are therefore repeated for forwarded connections, by the address and port that the client has used.

use std::io::{self, ErrorKind};
use std::ops::RangeInclusive;
use std::path::Path;

use skep_netlink::nft::{Chain, Rule, Table, Transaction};
use skep_netlink::{Cidr, Protocol};

/// Sends connections to the ports that ufw names on to [`RULES_CHAIN`].
pub(super) const PORTS_CHAIN: &str = "ufw-ports";
const RULES_CHAIN: &str = "ufw-rules";
/// Before the description of each rule in `user.rules`.
const RULE_PREFIX: &str = "### tuple ###";
const ALL_PORTS: RangeInclusive<u16> = 0..=u16::MAX;

/// ufw's rules for incoming connections. Empty while it is not enabled.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Ufw {
    /// For IPv4 and for IPv6, each with the default policy as its last rule.
    rules: [Vec<UfwRule>; 2],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Allow,
    Deny,
    Reject,
}

/// An empty list or `None` matches everything.
#[derive(Debug, Clone, PartialEq, Eq)]
struct UfwRule {
    action: Action,
    protocols: Vec<Protocol>,
    ports: Vec<RangeInclusive<u16>>,
    source_ports: Vec<RangeInclusive<u16>>,
    destination: Option<Cidr>,
    source: Option<Cidr>,
    interface: Option<String>,
}

impl Ufw {
    /// Reads ufw's files below `etc`.
    pub fn read(etc: &Path) -> io::Result<Self> {
        let read = |name: &str| match std::fs::read(etc.join(name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
            bytes => bytes.map(|it| String::from_utf8_lossy(&it).into_owned()),
        };
        if setting(&read("ufw/ufw.conf")?, "ENABLED") != "yes" {
            return Ok(Self::default());
        }
        let defaults = read("default/ufw")?;
        let policy = match setting(&defaults, "DEFAULT_INPUT_POLICY").as_str() {
            "accept" => Action::Allow,
            "reject" => Action::Reject,
            _ => Action::Deny,
        };
        let v6 = match setting(&defaults, "IPV6").as_str() {
            "yes" => parse(&read("ufw/user6.rules")?, policy, false),
            _ => parse("", Action::Deny, false),
        };
        let rules = [parse(&read("ufw/user.rules")?, policy, true), v6];
        Ok(Self { rules })
    }

    pub(super) fn names_a_port(&self) -> bool {
        self.rules.iter().flatten().any(|it| !it.ports.is_empty())
    }

    pub(super) fn write(&self, tx: &mut Transaction, table: &Table, v4: bool) {
        let rules = self.rules[usize::from(!v4)].iter();
        let rules = rules.flat_map(|rule| rule.to_nft(table));
        tx.set_chain(table, &Chain::regular(RULES_CHAIN), rules);
        // A port that is named for one family gets the default policy in the other, as that of any program does.
        let named = self
            .rules
            .iter()
            .flatten()
            .filter(|it| !it.ports.is_empty());
        let named = named.flat_map(|rule| rule.port_matches(table, &[]));
        let jumps = named.map(|rule| rule.jump(RULES_CHAIN));
        let established = table.rule().ct_known().ret();
        let rules = std::iter::once(established).chain(jumps);
        tx.set_chain(table, &Chain::regular(PORTS_CHAIN), rules);
    }
}

/// The last value of a variable in one of ufw's files, in lower case.
fn setting(text: &str, name: &str) -> String {
    let mut values = text
        .lines()
        .filter_map(|line| line.trim().strip_prefix(name)?.strip_prefix('='));
    let value = values
        .next_back()
        .and_then(|it| it.split_whitespace().next());
    value
        .unwrap_or_default()
        .trim_matches(['"', '\''])
        .to_lowercase()
}

/// The rules of one family's file, followed by the policy.
fn parse(text: &str, policy: Action, v4: bool) -> Vec<UfwRule> {
    let mut rules = Vec::new();
    for line in text.lines().filter_map(|it| it.strip_prefix(RULE_PREFIX)) {
        let words = line
            .split_whitespace()
            .filter(|it| !it.starts_with("comment="));
        let words = Vec::from_iter(words);
        if is_for_incoming_ports(&words) {
            match UfwRule::parse(&words, v4) {
                Some(rule) => rules.push(rule),
                None => tracing::error!(
                    reason = line,
                    "a rule of ufw is not understood: it does not apply to published ports"
                ),
            }
        }
    }
    rules.push(UfwRule {
        action: policy,
        protocols: Vec::new(),
        ports: Vec::new(),
        source_ports: Vec::new(),
        destination: None,
        source: None,
        interface: None,
    });
    rules
}

/// Others are for routed or outgoing packets, or for a protocol without ports.
fn is_for_incoming_ports(words: &[&str]) -> bool {
    matches!(words, [action, "tcp" | "udp" | "any", .., direction]
        if !action.starts_with("route:") && !direction.starts_with("out"))
}

impl UfwRule {
    /// `ACTION PROTOCOL PORTS ADDRESS SOURCE_PORTS SOURCE [APPLICATION SOURCE_APPLICATION] in[_INTERFACE]`.
    fn parse(words: &[&str], v4: bool) -> Option<Self> {
        let [
            action,
            protocol,
            ports,
            destination,
            source_ports,
            source,
            rest @ ..,
        ] = words
        else {
            return None;
        };
        let (ports, source_ports) = (parse_ports(ports)?, parse_ports(source_ports)?);
        let address = |text: &str| {
            let net = text.parse().or_else(|_| text.parse().map(Cidr::host));
            net.ok().filter(|it: &Cidr| it.is_ipv4() == v4)
        };
        Some(Self {
            // A suffix asks for logging.
            action: match action.split('_').next()? {
                "allow" | "limit" => Action::Allow,
                "deny" => Action::Deny,
                "reject" => Action::Reject,
                _ => return None,
            },
            protocols: match *protocol {
                "tcp" => vec![Protocol::Tcp],
                "udp" => vec![Protocol::Udp],
                _ if ports.is_empty() && source_ports.is_empty() => Vec::new(),
                _ => vec![Protocol::Tcp, Protocol::Udp],
            },
            ports,
            source_ports,
            destination: Some(address(destination)?),
            source: Some(address(source)?),
            interface: rest
                .last()
                .and_then(|it| it.strip_prefix("in_"))
                .map(str::to_owned),
        })
    }

    /// A rule without a verdict for each protocol and range of ports.
    fn port_matches(&self, table: &Table, source_ports: &[RangeInclusive<u16>]) -> Vec<Rule> {
        if self.protocols.is_empty() {
            return vec![table.rule()];
        }
        let all = [ALL_PORTS];
        let ports = if self.ports.is_empty() {
            &all[..]
        } else {
            &self.ports
        };
        let mut rules = Vec::new();
        for &protocol in &self.protocols {
            // In the other order, `nft` could not load the rule that it has saved.
            let from = |ports: &RangeInclusive<u16>| {
                table.rule().l4proto(protocol.number()).sport(ports.clone())
            };
            let from_any = source_ports.is_empty().then(|| table.rule());
            for rule in source_ports.iter().map(from).chain(from_any) {
                rules.extend(
                    ports
                        .iter()
                        .map(|it| rule.clone().original_dport(protocol, it.clone())),
                );
            }
        }
        rules
    }

    fn to_nft(&self, table: &Table) -> Vec<Rule> {
        let mut all = Vec::new();
        for mut rule in self.port_matches(table, &self.source_ports) {
            rule = match self
                .interface
                .as_deref()
                .map(|it| (it, it.strip_suffix('+')))
            {
                None | Some((_, Some(""))) => rule,
                Some((_, Some(prefix))) => rule.iifname_prefix(prefix),
                Some((name, None)) => rule.iifname(true, name),
            };
            if let Some(source) = self.source {
                rule = rule.saddr(true, source);
            }
            if let Some(destination) = self.destination {
                rule = rule.original_daddr(destination);
            }
            all.push(rule);
        }
        let verdict = match self.action {
            Action::Allow => Rule::ret,
            Action::Deny => Rule::drop,
            Action::Reject => Rule::unreachable,
        };
        all.into_iter().map(verdict).collect()
    }
}

/// `any`, or a list such as `80,8000:8010`.
fn parse_ports(text: &str) -> Option<Vec<RangeInclusive<u16>>> {
    let ranges = text.split(',').filter(|_| text != "any").map(|range| {
        let (first, last) = range.split_once(':').unwrap_or((range, range));
        Some(first.parse().ok()?..=last.parse().ok()?)
    });
    ranges.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_rules_for_incoming_ports_are_read() {
        let text = "### tuple ### limit_log tcp 80,8000:8010 0.0.0.0/0 any 10.0.0.7 My%20App - in_eth0 comment=6869\n\
                    -A ufw-user-input -p tcp --dport 80 -j ACCEPT\n\
                    ### tuple ### route:deny any 80 0.0.0.0/0 any 0.0.0.0/0 in_eth0!out_eth1\n\
                    ### tuple ### deny tcp 25 0.0.0.0/0 any 0.0.0.0/0 out\n\
                    ### tuple ### allow tcp x 0.0.0.0/0 any 0.0.0.0/0 in\n\
                    ### tuple ### allow esp any 0.0.0.0/0 any 0.0.0.0/0 in\n";
        let rules = parse(text, Action::Reject, true);
        let first = UfwRule {
            action: Action::Allow,
            protocols: vec![Protocol::Tcp],
            ports: vec![80..=80, 8000..=8010],
            source_ports: Vec::new(),
            destination: "0.0.0.0/0".parse().ok(),
            source: "10.0.0.7/32".parse().ok(),
            interface: Some("eth0".to_owned()),
        };
        assert_eq!(rules[0], first);
        assert_eq!((rules.len(), rules[1].action), (2, Action::Reject));
    }
}
