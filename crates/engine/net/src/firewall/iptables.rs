//! Adds the rules that containers need to the host's `iptables` firewall, and respects the
//! administrator's rules for containers.
//!
//! ```text
//! table ip filter {
//!   chain FORWARD {                       drops by policy where this daemon turned forwarding on
//!     jump DOCKER-USER
//!     iifname "docker0" accept            these two for each bridge, where the chain would drop
//!     oifname "docker0" accept            its packets
//!     ...                                 what the administrator has here
//!   }
//!   chain DOCKER-USER { ... }             the administrator's alone
//! }
//! ```
//! A drop in `DOCKER-USER` is final, whatever skep's own tables say, and is evaluated before skep's
//! `accept`. The rules have the form that `iptables` itself writes, so it can list them.

use std::collections::BTreeSet;

use skep_netlink::NetlinkError;
use skep_netlink::nft::{
    BaseChain, Chain, Condition, ExistingRule, Family, Hook, NftSocket, Policy, Table, Transaction,
    Verdict,
};

use super::foreign::{FORWARD, cuts_off};

const TABLE: &str = "filter";
pub(super) const CHAIN: &str = "FORWARD";
pub(super) const USER: &str = "DOCKER-USER";
/// The comment of the jump to `DOCKER-USER`. It names no daemon, because several engines share the
/// jump.
pub(super) const JUMP: &str = "skep";

/// The wanted content of the FORWARD chain in one address family.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ForwardChainSpec<'a> {
    /// The comment of this daemon's rules.
    pub owner: &'a str,
    /// Interfaces whose packets pass.
    pub interfaces: &'a [&'a str],
    /// What a new chain does with packets that no rule decides.
    pub policy: Policy,
    /// Whether to create a missing `DOCKER-USER`. This is delayed after it was deleted, because a
    /// program that deletes all rules and then all chains would fail on a chain that is in use again.
    pub user_chain: bool,
}

/// Whether it is the chain of `iptables -A FORWARD`.
pub(super) fn is_forward_chain(family: Family, chain: &BaseChain) -> bool {
    let is_family = matches!(family, Family::Ip | Family::Ip6);
    is_family && chain.table == TABLE && chain.name == CHAIN && chain.hook == FORWARD
}

/// Adds to a family's chain what is missing, and removes what this daemon does not need any more.
pub(crate) fn complement(
    nft: &mut NftSocket,
    family: Family,
    wanted: &ForwardChainSpec<'_>,
) -> Result<(), NetlinkError> {
    let table = Table::new(family, TABLE);
    let chains = nft.base_chains(family)?;
    let found = chains
        .into_iter()
        .find(|chain| is_forward_chain(family, chain));
    let mut tx = Transaction::new();
    let (mut rules, mut drops) = (Vec::new(), wanted.policy == Policy::Drop);
    if let Some(chain) = &found {
        rules = nft.rules(&table)?.remove(CHAIN).unwrap_or_default();
        drops = cuts_off(nft, &table, chain, wanted.interfaces, wanted.owner)?;
    } else {
        tx.add_table(&table);
        add_forward_chain(&mut tx, &table, wanted.policy);
    }
    let is_jump = |rule: &&ExistingRule| rule.verdict == Some(Verdict::Jump(USER.to_owned()));
    let jump = rules.iter().find(is_jump).map(|rule| rule.handle);
    let interfaces = if drops { wanted.interfaces } else { &[] };
    let mut missing = directions(interfaces);
    for rule in rules.iter().filter(|rule| rule.comment == wanted.owner) {
        let direction = direction_of(rule);
        if direction.is_none_or(|direction| !missing.remove(&direction)) {
            tx.delete_rule(&table, CHAIN, rule.handle);
        }
    }
    for (incoming, name) in missing {
        let rule = match incoming {
            true => table.rule().iifname(true, &name),
            false => table.rule().oifname(true, &name),
        };
        tx.insert_rule(&table, CHAIN, &rule.accept(), jump, wanted.owner);
    }
    if jump.is_none() && (wanted.user_chain || found.is_none()) {
        tx.add_chain(&table, &Chain::regular(USER));
        tx.insert_rule(&table, CHAIN, &table.rule().jump(USER), None, JUMP);
    }
    nft.commit(tx)
}

/// Sets what a family's chain does with packets that no rule decides.
pub(super) fn set_policy(
    nft: &mut NftSocket,
    family: Family,
    policy: Policy,
) -> Result<(), NetlinkError> {
    let table = Table::new(family, TABLE);
    let mut tx = Transaction::new();
    tx.add_table(&table);
    add_forward_chain(&mut tx, &table, policy);
    nft.commit(tx)
}

fn add_forward_chain(tx: &mut Transaction, table: &Table, policy: Policy) {
    tx.add_chain(table, &Chain::with_policy(CHAIN, Hook::FORWARD, policy));
}

/// Removes what only a running daemon needs: its own rules, the jump, `DOCKER-USER` if it has no rules, `FORWARD`
/// if it has no effect, and the table if it has no other chains.
pub(crate) fn remove_rules(
    nft: &mut NftSocket,
    family: Family,
    owner: &str,
) -> Result<(), NetlinkError> {
    let table = Table::new(family, TABLE);
    let chains = match nft.tables(family)?.contains(&table.name) {
        true => nft.rules(&table)?,
        false => return Ok(()),
    };
    let rules = |chain: &str| chains.get(chain).map_or(&[][..], Vec::as_slice);
    let mut own_rules = Transaction::new();
    let is_ours = |rule: &&ExistingRule| rule.comment == JUMP || rule.comment == owner;
    for rule in rules(CHAIN).iter().filter(is_ours) {
        own_rules.delete_rule(&table, CHAIN, rule.handle);
    }
    nft.commit(own_rules)?;
    let is_open =
        |chain: &BaseChain| is_forward_chain(family, chain) && chain.policy == Policy::Accept;
    let mut steps = Vec::new();
    if rules(USER).is_empty() {
        steps.push(removal(&table, USER));
    }
    if rules(CHAIN).iter().all(|rule| is_ours(&rule))
        && nft.base_chains(family)?.iter().any(is_open)
    {
        steps.push(removal(&table, CHAIN));
    }
    let mut empty_table = Transaction::new();
    empty_table.delete_empty_table(&table);
    steps.push(empty_table);
    for step in steps {
        match nft.commit(step) {
            // It was never made, or rules of another program lead there.
            Err(error) if error.missing() || error.is(libc::EBUSY) => {}
            other => other?,
        }
    }
    Ok(())
}

fn removal(table: &Table, chain: &str) -> Transaction {
    let mut tx = Transaction::new();
    tx.delete_chain(table, chain);
    tx
}

/// In (`true`) and out by each interface.
pub(super) fn directions(interfaces: &[&str]) -> BTreeSet<(bool, String)> {
    let both = |name: &&str| [true, false].map(|incoming| (incoming, (*name).to_owned()));
    interfaces.iter().flat_map(both).collect()
}

pub(super) fn direction_of(rule: &ExistingRule) -> Option<(bool, String)> {
    match &rule.conditions[..] {
        [Condition::Interface { incoming, name, .. }] => Some((*incoming, name.clone())),
        _ => None,
    }
}
