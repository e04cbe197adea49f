//! Chooses the backup that a restore takes.

use serde::{Deserialize, Serialize};

use super::Snapshot;
use super::history::{History, Origin, Replicas};
use super::identity::{Known, Lineage, lineage, predecessor};
use crate::error::{BackupError, Result};
use crate::format::timestamp::Timestamp;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Choice {
    pub volume: String,
    /// Empty: the backups of this host's volume, wherever they were made, or those of the only volume of the name.
    pub host: String,
    /// Set if this host has a replicated volume of the name.
    pub replicas: Option<Replicas>,
    /// This host lacks the volume, or got it by a move. So its own backups may be outdated.
    pub was_elsewhere: bool,
    /// The identity of the local volume, if the caller knows it.
    pub identity: String,
    /// The id that this host has given the volume, if it has it.
    pub local_id: String,
    /// The swarm has used the volume with this identity last, so an earlier one of its name is not meant.
    pub is_certain: bool,
    /// The first digits of its id, or a time: then the last one that was made until then. Empty: the last one.
    pub moment: String,
}

impl Choice {
    /// The backup, out of all, the oldest first.
    pub(crate) fn find<'a>(&self, all: &'a [Snapshot], own_host: &str) -> Result<&'a Snapshot> {
        let volume = &self.volume;
        let of_volume: Vec<&Snapshot> = all
            .iter()
            .filter(|it| it.volume() == Some(volume))
            .collect();
        let is_given = |it: &&&Snapshot| it.id.to_string().starts_with(&self.moment);
        if self.moment.len() >= 4 && Timestamp::parse(&self.moment).is_none() {
            // An id tells more than a name.
            let mut named = all.iter().filter(|it| is_given(&it));
            return match (named.next(), named.next()) {
                (Some(found), None) => Ok(found),
                (Some(_), Some(_)) => self.none("alone begins with"),
                (None, _) => self.none("has the id"),
            };
        }
        let until = Timestamp::parse(&self.moment);
        if until.is_none() && !self.moment.is_empty() {
            return self.none("has the id");
        }
        let mut own = match self.host.as_str() {
            "" => self.own_backups(&of_volume, own_host, until)?,
            host => Vec::from_iter(of_volume.iter().copied().filter(|it| it.hostname == host)),
        };
        own.retain(|it| until.is_none_or(|until| it.time <= until));
        match (own.last().copied(), until) {
            (Some(found), _) if !found.is_complete_in(all) => {
                Err(self.incomplete(found, &own, all))
            }
            (Some(found), _) => Ok(found),
            (None, Some(_)) => self.none(&format!("of {volume} is as old as")),
            (None, None) => Err(BackupError::NoBackup(format!("of {volume} was found"))),
        }
    }

    /// The backups of the volume that is meant, out of `all` of its name.
    fn own_backups<'a>(
        &self,
        all: &[&'a Snapshot],
        own_host: &str,
        until: Option<Timestamp>,
    ) -> Result<Vec<&'a Snapshot>> {
        let known = Known {
            identity: &self.identity,
            place: (own_host, &self.local_id),
        };
        let found = match self.replicas {
            Some(_) => Lineage::Unknown,
            None => lineage(all, known),
        };
        match found {
            Lineage::Forked => Err(self.ambiguous(all)),
            Lineage::Unknown => self.by_hosts(all, own_host, until),
            // A time may be that of an earlier volume of the name.
            Lineage::One(own) if until.is_some_and(|until| own[0].time > until) => {
                self.by_hosts(all, own_host, until)
            }
            Lineage::One(own) => match (predecessor(all, &own), own.last()) {
                (Some(earlier), Some(last)) if until.is_none() && !self.is_certain => {
                    Err(self.created_again(last, earlier))
                }
                _ => Ok(own),
            },
        }
    }

    /// The same where identities do not decide.
    fn by_hosts<'a>(
        &self,
        all: &[&'a Snapshot],
        own_host: &str,
        until: Option<Timestamp>,
    ) -> Result<Vec<&'a Snapshot>> {
        let history = self.history(all, own_host)?;
        let is_old_enough = |it: &&Snapshot| until.is_none_or(|until| it.time <= until);
        let candidates = all.iter().copied().filter(is_old_enough);
        let (own, others): (Vec<_>, Vec<_>) = candidates.partition(|it| history.contains(it));
        let is_better = |it: &&Snapshot| {
            own.last()
                .map_or(self.was_elsewhere, |found| self.may_supersede(it, found))
        };
        if others.iter().any(is_better) {
            return Err(self.ambiguous(all));
        }
        if until.is_none() {
            self.refuse_after_replacement(&own, &others)?;
        }
        Ok(own)
    }

    /// A volume that was created again is usually restored to get the old content back, but its last backup is of the
    /// new one. Backups of a replicated volume that still exists in another swarm go on after the first of `own`.
    fn refuse_after_replacement(&self, own: &[&Snapshot], others: &[&Snapshot]) -> Result<()> {
        let (Some(first), Some(last)) = (own.first(), own.last()) else {
            return Ok(());
        };
        let is_replicated = |it: &&&Snapshot| matches!(it.origin(), Origin::Replicated(_));
        let is_other_local =
            |it: &&&Snapshot| it.identity().is_some() && it.identity() != last.identity();
        let earlier = match last.origin() {
            Origin::Replicated(_) => {
                let other = others.iter().rfind(is_replicated);
                other.filter(|it| it.time <= first.time)
            }
            Origin::Local => own.iter().rfind(is_other_local),
            Origin::Untagged => None,
        };
        earlier.map_or(Ok(()), |earlier| Err(self.created_again(last, earlier)))
    }

    fn created_again(&self, last: &Snapshot, earlier: &Snapshot) -> BackupError {
        BackupError::NoSafeDefault(format!(
            "{} was created again: its last backup is {}, and that of the earlier volume is {}",
            self.volume,
            last.short_id(),
            earlier.short_id()
        ))
    }

    /// Restoring an incomplete backup deletes the files that it lacks, or leaves files or volumes at different
    /// points in time. So it has to be named by its id.
    fn incomplete(&self, found: &Snapshot, own: &[&Snapshot], all: &[Snapshot]) -> BackupError {
        let lack = match found.missing_companion(all) {
            Some(volume) => format!("has no backup of {volume} from the same moment"),
            None if !found.is_incomplete() => {
                "is inconsistent, because its files were written to meanwhile".to_owned()
            }
            None => "lacks files that could not be read".to_owned(),
        };
        let complete = own.iter().rfind(|it| it.is_complete_in(all));
        let complete = complete.map_or_else(
            || "there is no complete one".to_owned(),
            |it| format!("the last complete one is {}", it.short_id()),
        );
        BackupError::NoSafeDefault(format!(
            "backup {} of {} {lack}, and {complete}",
            found.short_id(),
            self.volume
        ))
    }

    fn none<T>(&self, why: &str) -> Result<T> {
        Err(BackupError::NoBackup(format!("{why} {}", self.moment)))
    }

    /// The history to restore from. `all` are the snapshots of the volume's name.
    fn history<'a>(&'a self, all: &[&'a Snapshot], own_host: &'a str) -> Result<History<'a>> {
        let own = History::of(own_host, self.replicas.as_ref(), all);
        let Some(last) = all.last() else {
            return Ok(own);
        };
        if self.replicas.is_some() && all.iter().any(|it| own.contains(it)) {
            return Ok(own);
        }
        if let Some(last_here) = all.iter().rfind(|it| it.hostname == own_host) {
            return Ok(History::around(last_here, all));
        }
        let other = History::around(last, all);
        let is_covered = |it: &&Snapshot| other.contains(it) || it.hostname == last.hostname;
        match all.iter().all(is_covered) {
            true => Ok(other),
            false => Err(self.ambiguous(all)),
        }
    }

    /// Whether `other`, which is not known to be of the same volume as `found`, may be a newer backup of it all the same.
    fn may_supersede(&self, other: &Snapshot, found: &Snapshot) -> bool {
        let own = self.replicas.as_ref();
        let own = own.map_or(Origin::Local, |it| Origin::Replicated(&it.id));
        let is_replicated = |origin| matches!(origin, Origin::Replicated(_));
        let may_be_same = match other.origin() {
            _ if self.was_elsewhere => true,
            // The volume may have been converted to a local one, also without this host's knowledge.
            Origin::Local => {
                is_replicated(found.origin())
                    && (found.origin() != own
                        || self
                            .replicas
                            .iter()
                            .any(|it| it.hosts.contains(&other.hostname)))
            }
            Origin::Replicated(_) => found.origin() != own,
            Origin::Untagged => is_replicated(own) || is_replicated(found.origin()),
        };
        may_be_same && other.is_made_by_skep() && other.time > found.time
    }

    fn ambiguous(&self, all: &[&Snapshot]) -> BackupError {
        let mut hosts: Vec<&str> = all.iter().map(|it| &*it.hostname).collect();
        hosts.sort_unstable();
        hosts.dedup();
        let (volume, hosts) = (self.volume.clone(), hosts.join(", "));
        BackupError::SeveralHosts { volume, hosts }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::id::Id;

    fn snapshot(first: u8, seconds: i64, host: &str, path: &str) -> Snapshot {
        let mut id = [0; 32];
        id[0] = first;
        Snapshot {
            time: Timestamp::of(seconds, 0),
            parent: None,
            tree: Id::from_bytes([0; 32]),
            paths: vec![path.to_owned()],
            hostname: host.to_owned(),
            username: String::new(),
            tags: Vec::new(),
            program_version: String::new(),
            summary: None,
            id: Id::from_bytes(id),
        }
    }

    #[test]
    fn a_replicated_volume_that_was_created_again_is_restored_by_id_or_time() {
        let replicas = |id: &str| Replicas {
            id: id.to_owned(),
            hosts: Vec::new(),
        };
        let of = |number: u8, volume: &str| Snapshot {
            tags: Snapshot::tags_of(Some(&replicas(volume)), "", false),
            ..snapshot(number, number.into(), volume, "/db")
        };
        let find = |all: &[Snapshot], moment: &str| {
            let choice = Choice {
                volume: "db".to_owned(),
                replicas: Some(replicas("new")),
                moment: moment.to_owned(),
                ..Choice::default()
            };
            let found = choice.find(all, "new").map(|it| it.id.bytes()[0]);
            found.map_err(|it| it.to_string())
        };
        let all = [of(1, "old"), of(2, "new")];
        let refusal = "db was created again: its last backup is 02000000, and that of the earlier volume is \
                       01000000: choose a backup with --at ID";
        assert_eq!(find(&all, ""), Err(refusal.to_owned()));
        assert_eq!(find(&all, "0100"), Ok(1));
        assert_eq!(find(&all, "1970-01-02T00:00:00Z"), Ok(2));
        let side_by_side = [of(1, "new"), of(2, "other"), of(3, "new")];
        assert_eq!(find(&side_by_side, ""), Ok(3));
    }

    #[test]
    fn a_backup_is_chosen_by_time_id_and_host() {
        let all = [
            snapshot(1, 100, "a", "/db"),
            snapshot(2, 200, "b", "/db"),
            snapshot(3, 300, "a", "/db"),
            snapshot(4, 400, "b", "/web"),
        ];
        let find = |volume: &str, host: &str, moment: &str, own: &str| {
            let choice = Choice {
                volume: volume.to_owned(),
                host: host.to_owned(),
                moment: moment.to_owned(),
                ..Choice::default()
            };
            let found = choice.find(&all, own);
            found
                .map(|it| it.id.bytes()[0])
                .map_err(|it| it.to_string())
        };
        assert_eq!(find("db", "", "", "a"), Ok(3));
        assert_eq!(find("db", "b", "", "a"), Ok(2));
        assert_eq!(find("web", "", "", "a"), Ok(4));
        assert_eq!(find("db", "", "1970-01-01T00:04:59Z", "a"), Ok(1));
        assert_eq!(find("db", "", "0200", "a"), Ok(2));
        let refused = |found: std::result::Result<u8, String>, why: &str| {
            assert_eq!(found.unwrap_err(), why);
        };
        let hosts = "a, b have backups of db: say which with --host";
        refused(find("db", "", "", "c"), hosts);
        refused(find("x", "", "", "a"), "no backup of x was found");
        refused(find("db", "", "00", "a"), "no backup has the id 00");
        refused(find("db", "", "0999", "a"), "no backup has the id 0999");
    }
}
