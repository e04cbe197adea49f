//! Generic resources. Nodes have named ones (`gpu=UUID1`) and counted ones (`ssd=3`). Reservations
//! ask for a number, or for names, which Docker's clients cannot do.

use std::collections::BTreeMap;

use skep_objects::swarmkit::{
    DiscreteGenericResource, GenericResource, NamedGenericResource, generic_resource::Resource,
};

/// The free generic resources of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GenericPool {
    named: BTreeMap<String, Vec<String>>,
    discrete: BTreeMap<String, i64>,
}

/// A reservation of one kind.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GenericRequest {
    pub kind: String,
    /// The number.
    pub count: i64,
    /// Names that must be included.
    pub names: Vec<String>,
}

/// The reservations of a spec, by kind.
#[must_use]
pub fn requests_of(reservations: &[GenericResource]) -> Vec<GenericRequest> {
    let mut all: Vec<GenericRequest> = Vec::new();
    for resource in reservations {
        let (kind, count, name) = match resource.resource.as_ref() {
            // A negative number counts as zero. It must not add resources to the node.
            Some(Resource::DiscreteResourceSpec(some)) => (&some.kind, some.value.max(0), None),
            Some(Resource::NamedResourceSpec(one)) => (&one.kind, 1, Some(one.value.clone())),
            None => continue,
        };
        let at = all.iter().position(|wanted| wanted.kind == *kind);
        let at = at.unwrap_or_else(|| {
            all.push(GenericRequest {
                kind: kind.clone(),
                ..GenericRequest::default()
            });
            all.len() - 1
        });
        all[at].count = all[at].count.saturating_add(count);
        all[at].names.extend(name);
    }
    all
}

impl GenericPool {
    /// All generic resources in the node's description.
    #[must_use]
    pub fn of(resources: &[GenericResource]) -> Self {
        let mut pool = Self::default();
        pool.give_back(resources);
        pool
    }

    /// Whether all reservations fit.
    #[must_use]
    pub fn covers(&self, wanted: &[GenericRequest]) -> bool {
        let has = |kind: &str, name| {
            let names = self.named.get(kind);
            names.is_some_and(|names| names.contains(name))
        };
        wanted.iter().all(|wanted| {
            self.left(&wanted.kind) >= wanted.count
                && wanted.names.iter().all(|name| has(&wanted.kind, name))
        })
    }

    /// The number of free resources of a kind.
    pub(super) fn left(&self, kind: &str) -> i64 {
        match self.named.get(kind) {
            Some(names) => i64::try_from(names.len()).unwrap_or(i64::MAX),
            None => self.discrete.get(kind).copied().unwrap_or(0),
        }
    }

    /// Assigns resources for the reservations. Returns names for named kinds and counts for others.
    pub fn claim(&mut self, wanted: &[GenericRequest]) -> Vec<GenericResource> {
        let mut claimed = Vec::new();
        for GenericRequest { kind, count, names } in wanted {
            if let Some(there) = self.named.get_mut(kind) {
                // Requested names come first.
                there.sort_by_key(|name| !names.contains(name));
                let count = usize::try_from(*count).unwrap_or(0).min(there.len());
                claimed.extend(there.drain(..count).map(|value| {
                    let named = NamedGenericResource {
                        kind: kind.clone(),
                        value,
                    };
                    GenericResource {
                        resource: Some(Resource::NamedResourceSpec(named)),
                    }
                }));
            } else if let Some(left) = self.discrete.get_mut(kind) {
                *left -= count;
                let discrete = DiscreteGenericResource {
                    kind: kind.clone(),
                    value: *count,
                };
                claimed.push(GenericResource {
                    resource: Some(Resource::DiscreteResourceSpec(discrete)),
                });
            }
        }
        claimed
    }

    /// Takes the resources of a stored task. Returns those that the node had. The node may have
    /// lost a named one meanwhile, which must not return to it when the task ends.
    pub fn take(&mut self, assigned: &[GenericResource]) -> Vec<GenericResource> {
        let all = assigned.iter();
        all.filter(|resource| self.take_one(resource))
            .cloned()
            .collect()
    }

    fn take_one(&mut self, resource: &GenericResource) -> bool {
        match resource.resource.as_ref() {
            Some(Resource::NamedResourceSpec(named)) => {
                let names = self.named.get_mut(&named.kind);
                let place = names.and_then(|names| {
                    let at = names.iter().position(|name| *name == named.value)?;
                    Some(names.remove(at))
                });
                place.is_some()
            }
            Some(Resource::DiscreteResourceSpec(discrete)) => {
                *self.discrete.entry(discrete.kind.clone()).or_default() -= discrete.value;
                true
            }
            None => false,
        }
    }

    /// Whether more of a kind is in use than the node has.
    #[must_use]
    pub fn is_overdrawn(&self) -> bool {
        self.discrete.values().any(|left| *left < 0)
    }

    /// Returns a task's resources to the node.
    pub fn give_back(&mut self, resources: &[GenericResource]) {
        for resource in resources {
            match resource.resource.as_ref() {
                Some(Resource::NamedResourceSpec(named)) => {
                    self.named
                        .entry(named.kind.clone())
                        .or_default()
                        .push(named.value.clone());
                }
                Some(Resource::DiscreteResourceSpec(discrete)) => {
                    *self.discrete.entry(discrete.kind.clone()).or_default() += discrete.value;
                }
                None => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(kind: &str, value: &str) -> GenericResource {
        let named = NamedGenericResource {
            kind: kind.into(),
            value: value.into(),
        };
        GenericResource {
            resource: Some(Resource::NamedResourceSpec(named)),
        }
    }

    fn discrete(kind: &str, value: i64) -> GenericResource {
        let discrete = DiscreteGenericResource {
            kind: kind.into(),
            value,
        };
        GenericResource {
            resource: Some(Resource::DiscreteResourceSpec(discrete)),
        }
    }

    #[test]
    fn claims_name_the_named_and_count_the_discrete() {
        let mut pool = GenericPool::of(&[named("gpu", "a"), named("gpu", "b"), discrete("ssd", 3)]);
        let wants = requests_of(&[discrete("gpu", 1), discrete("ssd", 2)]);
        assert!(pool.covers(&wants));
        let claimed = pool.claim(&wants);
        assert_eq!(claimed, [named("gpu", "a"), discrete("ssd", 2)]);
        assert!(!pool.covers(&wants));
        pool.give_back(&claimed);
        assert!(pool.covers(&wants));
    }

    #[test]
    fn what_is_asked_for_by_name_is_given_by_name() {
        let mut pool = GenericPool::of(&[named("gpu", "a"), named("gpu", "b"), named("gpu", "c")]);
        let wants = requests_of(&[discrete("gpu", 1), named("gpu", "c")]);
        assert!(pool.covers(&wants));
        assert_eq!(pool.claim(&wants), [named("gpu", "c"), named("gpu", "a")]);
        assert!(
            !pool.covers(&requests_of(&[named("gpu", "c")])),
            "b is left"
        );
        let counted = GenericPool::of(&[discrete("gpu", 3)]);
        assert!(!counted.covers(&requests_of(&[named("gpu", "c")])));
    }

    #[test]
    fn fewer_than_none_and_more_than_can_be_counted_are_no_gain() {
        let mut pool = GenericPool::of(&[discrete("ssd", 1)]);
        let none = requests_of(&[discrete("ssd", -5), discrete("gpu", -1)]);
        assert!(pool.covers(&none));
        pool.claim(&none);
        assert_eq!(pool.left("ssd"), 1);
        let most = requests_of(&[discrete("ssd", i64::MAX), discrete("ssd", i64::MAX)]);
        assert!(!pool.covers(&most));
    }

    #[test]
    fn what_is_gone_is_not_taken() {
        let mut pool = GenericPool::of(&[named("gpu", "a"), discrete("ssd", 1)]);
        assert_eq!(pool.take(&[named("gpu", "a")]), [named("gpu", "a")]);
        assert_eq!(pool.take(&[named("gpu", "a"), named("fpga", "x")]), []);
        assert_eq!(pool.take(&[discrete("ssd", 2)]), [discrete("ssd", 2)]);
        assert_eq!(pool.left("ssd"), -1, "it has less than nothing");
    }

    #[test]
    fn a_kind_that_is_counted_now_has_no_names_left() {
        let mut pool = GenericPool::of(&[discrete("gpu", 2)]);
        assert_eq!(pool.take(&[named("gpu", "a")]), []);
        assert_eq!(pool.left("gpu"), 2);
    }
}
