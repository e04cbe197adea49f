//! Longer timeouts of connection tracking, for balanced connections only.
//!
//! An answer is translated back only while its connection is tracked. The kernel forgets a UDP flow after 30 s, and
//! a TCP connection that the client has half closed after 60 s.

use std::sync::OnceLock;

use super::expr::Expr;
use super::{Family, NEWOBJ, NftSocket, Rule, Table, Transaction};
use crate::Protocol;
use crate::wire::flag;

/// In seconds, as in IPVS.
pub const UDP_FLOW_TIMEOUT: u32 = 300;
const HALF_CLOSED_TIMEOUT: u32 = 3600;
/// `NFT_OBJECT_CT_TIMEOUT`.
const CT_TIMEOUT: u32 = 7;

/// An object's name and protocol, and its states (`CTA_TIMEOUT_*`) with their timeouts.
type Policy = (&'static str, Protocol, &'static [(u16, u32)]);

const POLICIES: [Policy; 2] = [
    (
        "udp-flow",
        Protocol::Udp,
        &[(1, UDP_FLOW_TIMEOUT), (2, UDP_FLOW_TIMEOUT)],
    ),
    ("half-closed", Protocol::Tcp, &[(5, HALF_CLOSED_TIMEOUT)]),
];

/// Writes the timeouts, or nothing if the kernel lacks `CONFIG_NF_CONNTRACK_TIMEOUT`.
#[derive(Debug, Clone, Copy)]
pub struct FlowTimeouts {
    is_supported: bool,
}

impl FlowTimeouts {
    /// Asks the kernel, once for each process.
    pub fn probe(nft: &mut NftSocket) -> Self {
        static IS_SUPPORTED: OnceLock<bool> = OnceLock::new();
        let is_supported = *IS_SUPPORTED.get_or_init(|| {
            let (mut tx, table) = (Transaction::new(), Table::new(Family::Ip, "skep-probe"));
            tx.add_table(&table);
            Self { is_supported: true }.write(&mut tx, &table, &table.rule());
            tx.delete_table(&table);
            nft.commit(tx).is_ok()
        });
        Self { is_supported }
    }

    /// Adds the objects to a table. Returns the rules that apply them to the new connections that `matching` selects.
    pub fn write(self, tx: &mut Transaction, table: &Table, matching: &Rule) -> Vec<Rule> {
        let mut rules = Vec::new();
        for (name, protocol, states) in POLICIES.into_iter().filter(|_| self.is_supported) {
            tx.push(NEWOBJ, flag::CREATE, table, |m| {
                m.put_str(1, &table.name);
                m.put_str(2, name);
                m.put_u32_be(3, CT_TIMEOUT);
                m.nest(4, |m| {
                    m.put_u16_be(1, table.family.number().into());
                    m.put_u8(2, protocol.number());
                    m.nest(3, |m| {
                        for (state, seconds) in states {
                            m.put_u32_be(*state, *seconds);
                        }
                    });
                });
            });
            // The object ignores connections of other protocols.
            let kind = CT_TIMEOUT;
            rules.push(matching.clone().with(Expr::Object { kind, name }));
        }
        rules
    }
}
