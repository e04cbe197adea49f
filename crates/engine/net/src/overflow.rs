//! Records that a set which grows with traffic was full. The kernel only ends the rule, and tells nobody.

use skep_netlink::nft::{Chain, Field, NftSocket, Rule, Set, Table, Transaction};

const OVERFLOW: &str = "overflow";
const TIMEOUT_MS: u64 = 3600 * 1000;

/// Writes a chain that runs `update`, and records if that fails. Only packets that `update` matches may jump to it.
pub(crate) fn write_chain(tx: &mut Transaction, t: &Table, name: &str, update: Rule) {
    tx.add_set(t, &Set::dynamic(OVERFLOW, &[Field::Proto], TIMEOUT_MS));
    let rules = [update.ret(), t.rule().remember_protocol(OVERFLOW)];
    tx.set_chain(t, &Chain::regular(name), rules);
}

/// Whether a set of the table was full in the last hour. The table need not exist.
pub(crate) fn is_recorded(nft: &mut NftSocket, t: &Table) -> bool {
    nft.elements(t, OVERFLOW).is_ok_and(|it| !it.is_empty())
}
