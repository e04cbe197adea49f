//! Gives nodes the swarm secrets that their volume backups need. No container gets them.

use std::collections::BTreeMap;

use skep_lease::replica_set::mounts;
use skep_lease::{ReplicaSet, VolumeRecord as _};
use skep_manager::Reference;
use skep_manager::local_data::Inventory;
use skep_manager::support::newest_secret;
use skep_manager::volumes::replicated::{host, volume_mounts};
use skep_objects::problems::{Level, Problem, Subject};
use skep_objects::swarmkit::{NodeRole, Secret};
use skep_objects::{BACKUP_SECRET_LABEL, VERSION_OF_LABEL};
use skep_store::records::UnreadableRecord;
use skep_store::{StoreObject as _, View};
use tonic::Status;

use crate::last_mounts;

/// A secret without it cannot be the only key to a repository.
const PASSWORD_VARIABLE: &[u8] = b"RESTIC_PASSWORD";

/// The secrets that mounts and volumes name, or may name. Without its password, a volume's backups are lost.
pub(super) fn references(view: &View) -> Vec<Reference> {
    let named = |labels: &BTreeMap<String, String>| {
        newest_secret(view, labels.get(BACKUP_SECRET_LABEL)?.trim())
    };
    let of_services = view.services().flat_map(|service| {
        let secrets =
            volume_mounts(service).filter_map(|it| named(&it.volume_options.as_ref()?.labels));
        secrets.map(move |it| {
            Reference::new(
                &it.id,
                Subject::new("services", &service.id, service.name()),
            )
        })
    });
    let of_volumes = view.volumes().filter_map(|volume| {
        let labels = &volume.annotations()?.labels;
        let secret = named(labels).filter(|_| !volume.pending_delete)?;
        let user = Subject::new("volumes", &volume.id, volume.name());
        Some(Reference::new(&secret.id, user))
    });
    of_services
        .chain(of_volumes)
        .chain(last_mounts::references(view))
        .chain(of_nodes(view))
        .collect()
}

/// The secrets of local volumes. A node that cannot say which its volumes name holds every password.
fn of_nodes(view: &View) -> Vec<Reference> {
    let mut references = Vec::new();
    let mut silent = Vec::new();
    for node in view.nodes().filter(|node| !node.runs_dockerd()) {
        // One that cannot be read says nothing.
        let inventory = Inventory::of(view, &node.id).ok().flatten();
        let is_current = inventory.as_ref().is_some_and(|own| !own.is_outdated);
        let secrets = inventory.and_then(|own| own.backup_secrets);
        if !is_current || secrets.is_none() {
            let name = format!(
                "{} (which has not said what its volumes need: start, upgrade or remove it)",
                host(node)
            );
            silent.push(Subject::new("nodes", &node.id, &name));
        }
        for (volume, secret) in secrets.unwrap_or_default() {
            let user = Subject::new("volumes", &volume, &format!("{volume} on {}", host(node)));
            let secret = newest_secret(view, &secret);
            references.extend(secret.map(|secret| Reference::new(&secret.id, user)));
        }
    }
    if silent.is_empty() {
        return references;
    }
    for secret in view.secrets().filter(|secret| is_password(view, secret)) {
        let users = silent.iter().cloned();
        references.extend(users.map(|user| Reference::new(&secret.id, user)));
    }
    references
}

/// Whether a label could name this version, and get a repository's password from it.
fn is_password(view: &View, secret: &Secret) -> bool {
    let content = secret.spec.as_ref().map_or(&[][..], |spec| &spec.data);
    let mut words = content.windows(PASSWORD_VARIABLE.len());
    let first_name = secret.labels().get(VERSION_OF_LABEL);
    let name = first_name.map_or(secret.name(), String::as_str);
    words.any(|word| word == PASSWORD_VARIABLE)
        && newest_secret(view, name).is_some_and(|newest| newest.id == secret.id)
}

/// A node finds that a secret is missing only when a backup is due.
pub(super) fn problems(view: &View) -> Vec<Problem> {
    let mut wanted = wanted_secrets(view);
    wanted.retain(|_, name| newest_secret(view, name).is_none());
    let problem = |(volume, secret): (&str, &str)| Problem {
        level: Level::Bad,
        check: "volumes".to_owned(),
        text: format!("The volume {volume} cannot be backed up"),
        why: format!(
            "the swarm has no secret {secret}, which its label {BACKUP_SECRET_LABEL} names"
        ),
        advice: format!("create it: `docker secret create {secret} FILE`"),
        about: vec![Subject::new("volumes", volume, volume)],
        ..Problem::default()
    };
    wanted.into_iter().map(problem).collect()
}

/// The names of secrets, by volume. A mount's label overrides the volume's.
fn wanted_secrets(view: &View) -> BTreeMap<&str, &str> {
    let volumes = view.volumes().filter_map(|it| it.annotations());
    let mounted = view.services().flat_map(|it| volume_mounts(it));
    let mounted = mounted.filter_map(|it| Some((&it.source, &it.volume_options.as_ref()?.labels)));
    let all = volumes.map(|it| (&it.name, &it.labels)).chain(mounted);
    all.filter_map(|(volume, labels)| {
        Some((volume.as_str(), labels.get(BACKUP_SECRET_LABEL)?.trim()))
    })
    .filter(|(_, secret)| !secret.is_empty())
    .collect()
}

/// The content of the newest version.
pub(super) fn content(view: &View, name: &str) -> Result<Vec<u8>, Status> {
    match newest_secret(view, name).and_then(|it| it.spec.as_ref()) {
        None => Err(Status::not_found("the swarm has no such secret")),
        Some(spec) if spec.driver.is_some() => Err(Status::invalid_argument(
            "it comes from a plugin, which provides it to tasks only",
        )),
        Some(spec) => Ok(spec.data.to_vec()),
    }
}

/// Only labels that were set through a manager count. Managers have all secrets anyway.
pub(super) fn is_granted(view: &View, node: &str, secret: &str) -> Result<bool, UnreadableRecord> {
    let names_it = |labels: &BTreeMap<String, String>| {
        (labels.get(BACKUP_SECRET_LABEL)).is_some_and(|it| it.trim() == secret)
    };
    let is_manager = view
        .node(node)
        .is_some_and(|it| it.role() == NodeRole::Manager);
    // The current policy applies before the task is replaced.
    let services = view
        .tasks_by_node(node)
        .filter_map(|it| view.service(&it.service_id));
    let tasks = view.tasks_by_node(node);
    let mut mounted = tasks
        .flat_map(|task| mounts(task.spec.as_deref()))
        .chain(services.flat_map(|it| volume_mounts(it)))
        .filter_map(|mount| mount.volume_options.as_ref());
    if is_manager || mounted.any(|options| names_it(&options.labels)) {
        return Ok(true);
    }
    // A volume that cannot be read matters only if no other one grants the secret.
    let mut answer = Ok(false);
    for volume in view.volumes() {
        if !volume
            .annotations()
            .is_some_and(|own| names_it(&own.labels))
        {
            continue;
        }
        match ReplicaSet::of(volume) {
            Ok(Some(replica_set)) if replica_set.has(node) => return Ok(true),
            Ok(_) => {}
            Err(error) => answer = Err(error),
        }
    }
    answer
}

#[cfg(test)]
mod tests {
    use skep_manager::volumes::replicated::tests::undecodable_volume;

    use skep_objects::swarmkit::{Annotations, Node, SecretSpec};
    use skep_store::records::NamedRecord as _;
    use skep_store::{Tx, TxError};

    use super::*;

    fn create_secret(tx: &mut Tx, name: &str, content: &'static str) -> Result<(), TxError> {
        let spec = SecretSpec {
            annotations: Some(Annotations {
                name: name.to_owned(),
                ..Annotations::default()
            }),
            data: content.into(),
            ..SecretSpec::default()
        };
        let secret = Secret {
            id: name.to_owned(),
            spec: Some(spec),
            ..Secret::default()
        };
        tx.create_secret(secret).map(drop)
    }

    #[tokio::test]
    async fn a_node_holds_the_passwords_that_its_volumes_name_or_may_name() {
        let inventory = |secrets: Option<&[(&str, &str)]>, is_outdated| Inventory {
            node: "n1".to_owned(),
            addr: ([192, 0, 2, 1], 1).into(),
            volumes: ["photos".to_owned()].into(),
            is_outdated,
            backup_secrets: secrets.map(|all| {
                let all = all.iter();
                all.map(|&(volume, secret)| (volume.into(), secret.into()))
                    .collect()
            }),
        };
        for (reported, expected) in [
            (Some(inventory(Some(&[]), false)), ""),
            (
                Some(inventory(Some(&[("photos", "keys")]), false)),
                "keys: volumes",
            ),
            (Some(inventory(Some(&[]), true)), "keys: nodes"),
            (Some(inventory(None, false)), "keys: nodes"),
            (None, "keys: nodes"),
        ] {
            let store = skep_store::Store::in_memory();
            let seed = |tx: &mut Tx| {
                create_secret(tx, "keys", "RESTIC_PASSWORD=x")?;
                create_secret(tx, "token", "x")?;
                tx.create_node(Node {
                    id: "n1".to_owned(),
                    ..Node::default()
                })?;
                reported.map_or(Ok(()), |inventory| inventory.put(tx))
            };
            store.update(seed).await.unwrap();
            let found = references(&store.view()).into_iter();
            let found = found.map(|own| format!("{}: {}", own.id, own.user.kind));
            assert_eq!(Vec::from_iter(found).join(", "), expected);
        }
    }

    #[tokio::test]
    async fn an_undecodable_state_is_an_error_only_for_the_secret_of_its_volume() {
        let mut volume = undecodable_volume();
        let annotations = volume
            .spec
            .get_or_insert_default()
            .annotations
            .get_or_insert_default();
        annotations
            .labels
            .insert(BACKUP_SECRET_LABEL.into(), "keys".into());
        let store = skep_store::Store::in_memory();
        store.update(|tx| tx.create_volume(volume)).await.unwrap();
        assert!(is_granted(&store.view(), "n1", "keys").is_err());
        assert!(!is_granted(&store.view(), "n1", "other").unwrap());
    }
}
