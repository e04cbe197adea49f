//! Recognises the iptables rules of dockerd 20.10 to 29. They carry no mark, so a rule outside dockerd's chains counts
//! as its own only if it has exactly a form that dockerd writes. Any other rule may be the administrator's.

use skep_netlink::Cidr;

/// The chains that dockerd rewrites when it starts.
pub(super) const CHAINS: [&str; 9] = [
    "DOCKER",
    "DOCKER-BRIDGE",
    "DOCKER-CT",
    "DOCKER-FORWARD",
    "DOCKER-INGRESS",
    "DOCKER-INTERNAL",
    "DOCKER-ISOLATION",
    "DOCKER-ISOLATION-STAGE-1",
    "DOCKER-ISOLATION-STAGE-2",
];
/// The built-in chains from which dockerd jumps to its own.
pub(super) const JUMPING_CHAINS: [&str; 3] = ["FORWARD", "OUTPUT", "PREROUTING"];

/// dockerd's rules for a bridge in built-in chains, with their tables. `<…>` stands for one word.
const BRIDGE_RULES: [(&str, &str); 8] = [
    ("filter", "FORWARD -i <bridge> ! -o <bridge> -j ACCEPT"),
    ("filter", "FORWARD -i <bridge> -o <bridge> -j ACCEPT"),
    ("filter", "FORWARD -i <bridge> -o <bridge> -j DROP"),
    (
        "filter",
        "FORWARD -o <bridge> -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
    ),
    ("nat", "POSTROUTING -s <subnet> ! -o <bridge> -j MASQUERADE"),
    (
        "nat",
        "POSTROUTING -o <bridge> -m addrtype --src-type LOCAL -j MASQUERADE",
    ),
    ("raw", "PREROUTING -d <container> ! -i <bridge> -j DROP"),
    (
        "raw",
        "PREROUTING -d <container> ! -i <bridge> -p <any> -m <any> --dport <any> -j DROP",
    ),
];

/// A bridge of dockerd, with the subnets that its rules may name.
pub(super) struct Bridge {
    pub name: String,
    pub subnets: Vec<Cidr>,
}

impl Bridge {
    /// Whether dockerd writes this rule for the bridge. `rule` has the words of `iptables-save`, the chain's name first.
    pub fn has_rule(&self, table: &str, rule: &[&str]) -> bool {
        BRIDGE_RULES.iter().any(|(its_table, form)| {
            let form: Vec<&str> = form.split(' ').collect();
            let mut pairs = form.iter().zip(rule);
            *its_table == table
                && form.len() == rule.len()
                && pairs.all(|(expected, word)| self.fits(expected, word))
        })
    }

    fn fits(&self, expected: &str, word: &str) -> bool {
        let cidr = || word.parse::<Cidr>().ok();
        match expected {
            "<any>" => true,
            "<bridge>" => word == self.name,
            "<subnet>" => cidr().is_some_and(|cidr| self.subnets.contains(&cidr)),
            "<container>" => cidr().is_some_and(|cidr| {
                cidr == Cidr::host(cidr.addr)
                    && self.subnets.iter().any(|subnet| subnet.contains(cidr.addr))
            }),
            literal => word == literal,
        }
    }
}

/// Whether it is the rule by which a container reaches its own published port.
pub(super) fn is_hairpin(rule: &[&str]) -> bool {
    matches!(
        rule,
        ["POSTROUTING", "-s", source, "-d", destination, "-p", _, "-m", _, "--dport", _, "-j", "MASQUERADE"]
            if source == destination
    )
}
