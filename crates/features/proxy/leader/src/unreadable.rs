//! Stored certificates and orders that cannot be decoded. They are reported, and nothing is ordered in their place.

use skep_store::View;
use skep_store::records::Record as _;

use super::{attempts, stored};

/// The names of the records.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Unreadable(pub Vec<String>);

impl Unreadable {
    pub fn of(view: &View) -> Self {
        let mut records = stored::StoredCertificate::unreadable(view);
        records.extend(attempts::Attempt::unreadable(view));
        Self(records.into_iter().map(|it| it.name).collect())
    }

    /// The record that is about these names: its name ends with their key, or, from earlier versions, with the first
    /// of them.
    pub fn about(&self, names: &[String]) -> Option<&String> {
        self.0.iter().find(|record| {
            let last = record.rsplit(' ').next().unwrap_or_default();
            names.iter().any(|name| name == last) || stored::key(names) == last
        })
    }
}
