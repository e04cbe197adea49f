//! Records which backends a table has sent connections to. Deleting a backend's tracked connections reads the whole
//! table of the machine, which takes milliseconds. That is skipped for backends that got none.

use std::net::IpAddr;

use skep_netlink::NetlinkError;
use skep_netlink::conntrack::UDP;
use skep_netlink::nft::{
    Element, End, Family, Field, NftSocket, Rule, Set, Table, Transaction, Value,
};

use super::RetirementReason;

const USED: &str = "used";
const USED_BY_UDP: &str = "used-by-udp";
/// Elements are removed with their backends. The timeout is for those that are missed.
const TIMEOUT_MS: u64 = 365 * 24 * 3600 * 1000;

/// Adds the sets to an empty table. `earlier` are backends that may have connections already. Returns the rules that
/// record the connections that `balanced` selects, for a chain of type nat after the translation.
pub(crate) fn write(
    tx: &mut Transaction,
    table: &Table,
    balanced: &Rule,
    earlier: impl Iterator<Item = IpAddr>,
) -> [Rule; 2] {
    let key = [Field::address(table.family == Family::Ip)];
    let earlier: Vec<Element> = earlier.map(|ip| Element::key(Value::ip(ip))).collect();
    let selected = [
        (USED, balanced.clone()),
        (USED_BY_UDP, balanced.clone().l4proto(UDP)),
    ];
    selected.map(|(set, rule)| {
        tx.add_set(table, &Set::dynamic(set, &key, TIMEOUT_MS));
        tx.add_elements(table, set, &earlier);
        rule.remember_addresses(&[End::Destination], set)
    })
}

/// Whether one of these backends may have connections to delete. Call it after they have left the table's maps.
pub(crate) fn have_connections(
    nft: &mut NftSocket,
    table: &Table,
    retired: impl Iterator<Item = (IpAddr, RetirementReason)>,
) -> Result<bool, NetlinkError> {
    let mut found = false;
    for (backend, reason) in retired {
        let sets: &[&str] = match reason {
            RetirementReason::Draining => &[USED_BY_UDP],
            RetirementReason::Lost | RetirementReason::Dead => &[USED, USED_BY_UDP],
        };
        for set in sets {
            if !nft.has_element(table, set, Value::ip(backend))? {
                continue;
            }
            found = true;
            if reason == RetirementReason::Dead {
                // Adding it first makes the removal succeed if it has just expired.
                let (mut tx, element) = (Transaction::new(), [Element::key(Value::ip(backend))]);
                tx.add_elements(table, set, &element);
                tx.delete_elements(table, set, &element);
                nft.commit(tx)?;
            }
        }
    }
    Ok(found)
}
