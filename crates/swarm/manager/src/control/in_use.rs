//! Refuses to remove a secret or config that is in use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use skep_objects::swarmkit::Service;
use skep_store::StoreObject;

use super::error::ControlError;
use crate::service::Reference;

/// Refuses if there are users, and names all of them. `services` have the object in their containers.
pub fn refuse_used<'a>(
    kind: &str,
    (id, name): (&str, &str),
    services: impl Iterator<Item = &'a Arc<Service>>,
    references: &'a [Reference],
) -> Result<(), ControlError> {
    let named = references.iter().filter(|it| it.id == id);
    let named = named.map(|it| (it.user.kind.as_str(), it.user.name.as_str()));
    let mut users = BTreeMap::<&str, BTreeSet<&str>>::new();
    for (plural, user) in services.map(|it| ("services", it.name())).chain(named) {
        users.entry(plural).or_default().insert(user);
    }
    if users.is_empty() {
        return Ok(());
    }
    let lists = users.into_iter().map(|(plural, names)| {
        let noun = match names.len() {
            1 => plural.trim_end_matches('s'),
            _ => plural,
        };
        format!("the following {noun}: {}", Vec::from_iter(names).join(", "))
    });
    let lists = lists.collect::<Vec<_>>().join("; and ");
    Err(ControlError::Invalid(format!(
        "{kind} '{name}' is in use by {lists}"
    )))
}
