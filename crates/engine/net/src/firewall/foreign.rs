//! Finds chains of other programs' firewalls that drop the containers' packets. A packet must be
//! accepted by every base chain of a hook, so skep's own tables cannot permit what another chain drops.

use std::collections::BTreeSet;

use skep_netlink::NetlinkError;
use skep_netlink::nft::{BaseChain, Condition, Family, NftSocket, Table};

use super::passage::Chains;

/// Numbers of hooks: for packets to this host, and for those that pass through it.
const INPUT: u32 = 1;
pub(super) const FORWARD: u32 = 2;

/// The chains that cut these interfaces off from the outside: `table/chain`. `iptables`' own is not
/// among them: it is complemented ([`super::iptables`]).
pub(crate) fn dropping_chains(
    nft: &mut NftSocket,
    own_table: &str,
    interfaces: &[&str],
) -> Result<BTreeSet<String>, NetlinkError> {
    let mut found = BTreeSet::new();
    let own_prefix = format!("{own_table}-");
    for family in [Family::Ip, Family::Ip6, Family::Inet] {
        for chain in nft.base_chains(family)? {
            let is_own = chain.table == own_table || chain.table.starts_with(&own_prefix);
            if chain.hook != FORWARD || is_own || super::iptables::is_forward_chain(family, &chain)
            {
                continue;
            }
            let table = Table::new(family, &chain.table);
            if cuts_off(nft, &table, &chain, interfaces, own_table)? {
                found.insert(format!("{}/{}", chain.table, chain.name));
            }
        }
    }
    Ok(found)
}

/// Whether a chain drops what comes from or goes to one of these interfaces, but for rules with the
/// comment `own`.
pub(super) fn cuts_off(
    nft: &mut NftSocket,
    table: &Table,
    chain: &BaseChain,
    interfaces: &[&str],
    own: &str,
) -> Result<bool, NetlinkError> {
    let mut chains = read(nft, table)?;
    if let Some(rules) = chains.rules.get_mut(&chain.name) {
        rules.retain(|rule| rule.comment != own);
    }
    let mut interfaces = interfaces.iter();
    Ok(interfaces.any(|name| chains.drop_from_or_to(&chain.name, chain.policy, name)))
}

/// The chain that refuses what comes in to this host by one of these interfaces, unless a more specific rule
/// accepts it. Looks at the calling thread's network namespace.
pub fn refusing_chain(interfaces: &[String]) -> Result<Option<BaseChain>, NetlinkError> {
    let mut nft = NftSocket::open()?;
    for family in [Family::Inet, Family::Ip, Family::Ip6] {
        for chain in nft.base_chains(family)? {
            if chain.hook != INPUT {
                continue;
            }
            let chains = read(&mut nft, &Table::new(family, &chain.table))?;
            let refuses = |name: &String| chains.drop_incoming(&chain.name, chain.policy, name);
            if interfaces.iter().any(refuses) {
                return Ok(Some(chain));
            }
        }
    }
    Ok(None)
}

/// Reads the rules of a table, and the sets of interfaces that they name.
fn read(nft: &mut NftSocket, table: &Table) -> Result<Chains, NetlinkError> {
    let mut chains = Chains {
        rules: nft.rules(table)?,
        ..Chains::default()
    };
    let rules = chains.rules.values().flatten();
    let sets: BTreeSet<String> = rules
        .flat_map(|rule| &rule.conditions)
        .filter_map(|condition| match condition {
            Condition::InterfaceIn { set, .. } => Some(set.clone()),
            _ => None,
        })
        .collect();
    for set in sets {
        let names = nft.elements(table, &set)?.into_iter();
        let names = names.map(|element| element.key.text()).collect();
        chains.sets.insert(set, names);
    }
    Ok(chains)
}
