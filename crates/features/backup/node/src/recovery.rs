//! Finds out where the data of lost nodes can come from. It changes nothing.

use std::collections::BTreeSet;

use futures::StreamExt as _;
use skep_backup_leader::deployed::DeployedVolume;
use skep_backup_leader::lost_nodes::waiting_claims;
use skep_lease::{ReplicaSet, VolumeRecord as _};
use skep_manager::local_data::{NodeVolume, is_path};
use skep_manager::volumes::replicated::{host, named};
use skep_objects::recovery::{DataSource, LostNode, LostVolume, ReplacementState};
use skep_objects::swarmkit::Node;
use skep_restic::{Backup, Choice, Credentials, Replicas};
use skep_store::{StoreObject as _, View};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::{BackupFailure, Backups, Result, Target};

/// Each lookup is a process that opens a repository.
const CONCURRENT_LOOKUPS: usize = 4;

/// A volume of a lost node, in a swarm that may also be that of a backup.
struct Wanted<'a> {
    view: &'a View,
    all_lost: &'a [LostNode],
    node: &'a LostNode,
    name: &'a str,
}

impl Backups {
    /// `given` are the client's credentials, for repositories that have no secret.
    pub(super) async fn lost_volumes(
        &self,
        view: &View,
        all_lost: &[LostNode],
        given: &Credentials,
    ) -> Vec<LostVolume> {
        let mut lookups = Vec::new();
        let mut replicated = BTreeSet::new();
        // A host can have been lost twice. The node that is still to be replaced had the later volumes.
        let mut nodes = Vec::from_iter(all_lost);
        nodes.sort_by_key(|node| node.state);
        let mut of_hosts = BTreeSet::new();
        for node in nodes {
            let first_seen = node.replicated.iter().filter(|it| replicated.insert(*it));
            for name in node.data.iter().chain(&node.backed_up).chain(first_seen) {
                if node.state != ReplacementState::Begun
                    && of_hosts.contains(&(&node.hostname, name))
                {
                    continue;
                }
                of_hosts.insert((&node.hostname, name));
                let wanted = Wanted {
                    view,
                    all_lost,
                    node,
                    name,
                };
                lookups.push(self.lost_volume(wanted, given));
            }
        }
        let found = futures::stream::iter(lookups).buffered(CONCURRENT_LOOKUPS);
        found
            .collect::<Vec<_>>()
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    /// `None` if no service needs it from the lost node any more.
    async fn lost_volume(&self, wanted: Wanted<'_>, given: &Credentials) -> Option<LostVolume> {
        let Wanted {
            view, node, name, ..
        } = wanted;
        let deployed = DeployedVolume::of(view, name);
        let is_replicated = node.replicated.contains(name);
        let waiting = waiting_claims(view, node);
        let unreadable = waiting.as_ref().err().map(ToString::to_string);
        let mut claims = waiting
            .into_iter()
            .flatten()
            .filter(|claim| claim.source == name)
            .peekable();
        let slot = claims.peek().map(|claim| claim.slot);
        let mut services = deployed.services();
        services.extend(claims.map(|claim| claim.service));
        let is_awaited = slot.is_some() || node.started_without.contains_key(name);
        let hosts = wanted.replica_hosts();
        let is_settled = node.data.contains(name) && !is_awaited;
        let source = if !hosts.is_empty() {
            DataSource::Replicas { hosts }
        } else if let Some(why) = unreadable {
            DataSource::Missing {
                why,
                may_have_backup: true,
            }
        } else if is_settled && !is_replicated && wanted.successor_with_volume().is_some() {
            // Its slot has accepted it. Of any other volume there, only the successor can tell whether it was restored.
            DataSource::Present
        } else if is_settled || is_replicated && named(view, name).is_none() {
            return None;
        } else if is_path(name) || deployed.has_foreign_storage() {
            let why = "it is a directory of the host".to_owned();
            DataSource::Missing {
                why,
                may_have_backup: false,
            }
        } else {
            let found = self.backup_of(&wanted, &deployed, slot, given).await;
            found.unwrap_or_else(|error| DataSource::Missing {
                may_have_backup: !matches!(error, BackupFailure::NoDestination)
                    && !error.is_no_backup(),
                why: match error {
                    BackupFailure::NoDestination => "it has no backups".to_owned(),
                    error => error.to_string(),
                },
            })
        };
        Some(LostVolume {
            name: name.to_owned(),
            node: node.id.clone(),
            services,
            is_replicated,
            source,
        })
    }

    async fn backup_of(
        &self,
        wanted: &Wanted<'_>,
        deployed: &DeployedVolume<'_>,
        slot: Option<u64>,
        given: &Credentials,
    ) -> Result<DataSource> {
        let secret = secret_of(deployed)?;
        let has_secret = secret.is_some();
        let destination = deployed.destination().unwrap_or_default();
        let credentials = secret.unwrap_or_else(|| given.clone());
        let target = self.target(None, &destination, credentials).await?;
        let last_run = slot.and_then(|slot| deployed.last_run(Some(slot)));
        let last = last_run.and_then(|run| serde_json::from_value::<Backup>(run.backup).ok());
        let backup = self.last_backup(wanted, last, &target).await?;
        Ok(DataSource::Backup {
            id: backup.id,
            time: backup.time,
            size: backup.size,
            repository: target.destination,
            has_secret,
        })
    }

    /// `reported` is the last backup that the managers have heard of.
    async fn last_backup(
        &self,
        wanted: &Wanted<'_>,
        reported: Option<Backup>,
        target: &Target,
    ) -> Result<Backup> {
        let any = Choice {
            volume: wanted.name.to_owned(),
            was_elsewhere: true,
            is_certain: true,
            ..Choice::default()
        };
        if let Some(volume) = named(wanted.view, wanted.name) {
            let replicas = Some(Replicas {
                id: volume.id.clone(),
                hosts: vec![wanted.node.hostname.clone()],
            });
            let was_elsewhere = false;
            return self
                .find(
                    Choice {
                        replicas,
                        was_elsewhere,
                        ..any
                    },
                    target,
                )
                .await;
        }
        // The successor has the same host name, and may have backed up a volume that a task has created there.
        let any = Choice {
            moment: wanted
                .successor_with_volume()
                .and_then(joined_at)
                .unwrap_or_default(),
            ..any
        };
        // The volume may have come to the lost node after its last backup.
        let host = reported.map_or_else(|| wanted.node.hostname.clone(), |it| it.host);
        let of_host = match self
            .find(
                Choice {
                    host,
                    ..any.clone()
                },
                target,
            )
            .await
        {
            Err(error) if error.is_no_backup() && wanted.node.data.contains(wanted.name) => {
                return self.find(any, target).await;
            }
            found => found?,
        };
        // It may also have moved on since the swarm's backup.
        let Some(identity) = of_host
            .identity
            .clone()
            .filter(|_| wanted.node.is_from_backup)
        else {
            return Ok(of_host);
        };
        last_of_history(self.find(Choice { identity, ..any }, target).await, of_host)
    }
}

impl Wanted<'_> {
    fn is_lost(&self, node: &str) -> bool {
        self.all_lost.iter().any(|lost| lost.id == node)
    }

    /// The remaining hosts with a replica.
    fn replica_hosts(&self) -> Vec<String> {
        let replicas = named(self.view, self.name).and_then(|it| ReplicaSet::of(it).ok()?);
        let mut members = replicas.map(|it| it.members).unwrap_or_default();
        members.retain(|it| {
            !it.is_leaving && !self.is_lost(&it.node) && self.view.node(&it.node).is_some()
        });
        members.into_iter().map(|member| member.host).collect()
    }

    fn successor_with_volume(&self) -> Option<&Node> {
        let mut nodes = self.view.nodes().map(|node| &**node);
        nodes.find(|node| {
            let is_successor = !self.is_lost(&node.id) && host(node) == self.node.hostname;
            is_successor && NodeVolume::is_on(self.view, self.name, &node.id)
        })
    }
}

fn joined_at(node: &Node) -> Option<String> {
    let time = OffsetDateTime::from_unix_timestamp(node.created_at()?.seconds).ok()?;
    time.format(&Rfc3339).ok()
}

/// The lost host's own last backup serves only if the repository says that the history has no other.
fn last_of_history(found: Result<Backup>, of_host: Backup) -> Result<Backup> {
    match found {
        Err(error) if error.is_no_backup() => Ok(of_host),
        found => found,
    }
}

/// The credentials in the secret that the volume's labels name.
pub(super) fn secret_of(deployed: &DeployedVolume<'_>) -> Result<Option<Credentials>> {
    let Some((name, content)) = deployed.secret() else {
        return Ok(None);
    };
    super::credentials::parse_secret(&name, content).map(Some)
}

#[cfg(test)]
mod tests {
    use skep_restic::FailureKind;

    use super::*;

    #[test]
    fn a_failed_lookup_never_selects_an_older_backup() {
        let choose = |kind| {
            let message = String::new();
            last_of_history(Err(BackupFailure::Job { kind, message }), Backup::default())
        };
        assert!(choose(FailureKind::NotFound).is_ok());
        assert!(choose(FailureKind::Internal).is_err());
        assert!(choose(FailureKind::Conflict).is_err());
    }
}
