//! Sets and removes the TXT records of ACME DNS-01 challenges.
//!
//! A change adds or removes one value and keeps the others at that name. Errors are shown to every user, so
//! [`Provider`] removes credentials from them.

mod change;
mod credentials;
mod error;
mod hook;
mod http;
mod lookup;
mod provider;
mod records;
mod rest;
mod rfc2136;
mod route53;

pub use error::DnsError;
pub use provider::Provider;
pub use records::Records;

#[cfg(test)]
mod tests;
