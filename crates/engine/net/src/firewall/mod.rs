//! The rules in the host's namespace: one table an address family, named after the instance.
//!
//! ```text
//! table ip skep-1a2b {
//!   set loopback-guard ...
//!   map publish      { meta l4proto . ip daddr . th dport : address . port }   one host address
//!   map publish-any  { meta l4proto . th dport : address . port }              every local address
//!   set open         { meta l4proto . ip daddr . th dport }                    reached untranslated
//!   set trusted        the same, by interfaces that a network trusts
//!   set linked       { meta l4proto . ip saddr . ip daddr . th dport }         by one other container
//!   map from, to     { bridge : jump chain }
//!   chain raw          127.0.0.0/8 from outside is dropped (guards route_localnet)
//!   chain prerouting   DNAT of published ports
//!   chain output       the same for the host itself
//!   chain postrouting  masquerade
//!   chain forward      isolation; from-BRIDGE and to-BRIDGE
//!   chain ufw-ports    the published ports that [`ufw`] decides about, in ufw-rules
//! }
//! ```
//! Every change replaces all chains in one transaction. Maps are changed by element, so published ports
//! stay reachable while a daemon restarts.
//!
//! Another program may delete the tables (`nft flush ruleset`). The kernel reports this, [`lost_rules`] finds out
//! what is missing, and it is written again. A change that comes first fails because of the missing table, and
//! then writes all tables itself.
//!
//! [`iptables`] holds skep's rules in the host's own firewall, [`legacy`] does where that is not in
//! nf_tables, and [`firewalld`] tells firewalld of the containers' interfaces. [`foreign`] finds and
//! names chains of other programs that cut containers off.

mod firewalld;
mod foreign;
mod forwarding;
mod iptables;
mod legacy;
mod lost_rules;
mod passage;
mod rules;
mod table_rules;
mod ufw;

pub(crate) use firewalld::{ContainerZone, NAME as FIREWALLD};
pub(crate) use foreign::dropping_chains;
pub use foreign::refusing_chain;
pub(crate) use forwarding::{Forwarding, ForwardingChange};
pub(crate) use iptables::{ForwardChainSpec, complement, remove_rules};
pub(crate) use legacy::LegacyTables;
pub(crate) use lost_rules::LostRules;
pub(crate) use rules::{HostRules, LINKED, OPEN, PUBLISH, PUBLISH_ANY, TRUSTED};
pub(crate) use ufw::Ufw;
