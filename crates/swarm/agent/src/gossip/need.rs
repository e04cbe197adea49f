//! Whether this node has to be in the gossip, and for what.

use std::time::Duration;

use tokio::time::Instant;

use crate::table_source::TableSource;

/// When the last dockerd manager goes, skep nodes find the new ones one after the other. Those that have not yet still make
/// their tables of the gossip, and would lose the tasks of a node that left it. A leader waits as long for its nodes.
const HANDOVER: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// Announces this node's endpoints.
    Announces,
    /// Also builds the tables from the other members' announcements.
    MakesTables,
}

#[derive(Debug, Default)]
pub(super) struct Need {
    made_tables: bool,
    handover_ends: Option<Instant>,
}

impl Need {
    /// What the node is to do from now on; nothing outside of the gossip.
    pub fn role(&mut self, source: &TableSource, now: Instant) -> Option<Role> {
        let makes_tables = *source == TableSource::Gossip;
        if std::mem::replace(&mut self.made_tables, makes_tables) && !makes_tables {
            self.handover_ends = Some(now + HANDOVER);
        }
        self.handover_ends.take_if(|end| *end <= now);
        match source {
            TableSource::Unknown => None,
            TableSource::Gossip => Some(Role::MakesTables),
            TableSource::Managers { dockerds } => {
                let is_heard = !dockerds.is_empty() || self.handover_ends.is_some();
                is_heard.then_some(Role::Announces)
            }
        }
    }

    /// Returns when the role may change although the source has not.
    pub async fn ended(&self) {
        match self.handover_ends {
            Some(end) => tokio::time::sleep_until(end).await,
            None => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn a_node_announces_until_all_others_must_have_found_the_new_managers() {
        let alone = TableSource::Managers {
            dockerds: BTreeSet::new(),
        };
        let (mut need, now) = (Need::default(), Instant::now());
        assert_eq!(need.role(&alone, now), None);
        assert_eq!(
            need.role(&TableSource::Gossip, now),
            Some(Role::MakesTables)
        );
        assert_eq!(need.role(&alone, now), Some(Role::Announces));
        assert_eq!(need.role(&alone, now + HANDOVER / 2), Some(Role::Announces));
        assert_eq!(need.role(&alone, now + HANDOVER), None);
        let mixed = TableSource::Managers {
            dockerds: [[192, 0, 2, 1].into()].into(),
        };
        assert_eq!(need.role(&mixed, now + HANDOVER), Some(Role::Announces));
        assert_eq!(need.role(&alone, now + HANDOVER), None);
    }
}
