//! Gives nodes the swarm secrets that their volume backups need. No container gets them.

use std::collections::BTreeMap;
use std::sync::Arc;

use skep_async_trait::async_trait;
use skep_lease::replica_set::mounts;
use skep_lease::{ReplicaSet, VolumeRecord as _};
use skep_manager::support::{LeaderPart, newest_secret};
use skep_manager::volumes::replicated::volume_mounts;
use skep_manager::{LeaderService, Sessions, Term};
use skep_objects::BACKUP_SECRET_LABEL;
use skep_objects::problems::{Level, Problem, Subject};
use skep_objects::swarmkit::NodeRole;
use skep_rpc::skep_v1::backup_secrets_server::{self, BackupSecretsServer};
use skep_store::{Store, View};
use skep_supervisor::{ServiceError, StatusHandle};
use tonic::service::RoutesBuilder;
use tonic::{Request, Response, Status};

/// The leader's side.
#[derive(Debug, Clone)]
pub struct BackupSecrets(LeaderPart<Store>);

impl Default for BackupSecrets {
    fn default() -> Self {
        Self(LeaderPart::new("store of backup secrets"))
    }
}

#[async_trait]
impl LeaderService for BackupSecrets {
    fn name(&self) -> &'static str {
        "backup secrets"
    }

    fn add_routes(&self, routes: &mut RoutesBuilder, _: &Sessions) {
        routes.add_service(BackupSecretsServer::new(self.clone()));
    }

    fn begin_term(&self, store: &Store) {
        self.0.set(Some(Arc::new(store.clone())));
    }

    fn end_term(&self) {
        self.0.set(None);
    }

    async fn run(&self, _: &Term, _: &StatusHandle) -> Result<(), ServiceError> {
        Ok(())
    }

    /// A node finds that a secret is missing only when a backup is due.
    fn problems(&self, view: &View) -> Vec<Problem> {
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
}

/// The names of secrets, by volume. A mount's label overrides the volume's.
fn wanted_secrets(view: &View) -> BTreeMap<&str, &str> {
    let volumes = view
        .volumes()
        .filter_map(|it| it.spec.as_ref()?.annotations.as_ref());
    let mounted = view.services().flat_map(|it| volume_mounts(it));
    let mounted = mounted.filter_map(|it| Some((&it.source, &it.volume_options.as_ref()?.labels)));
    let all = volumes.map(|it| (&it.name, &it.labels)).chain(mounted);
    all.filter_map(|(volume, labels)| {
        Some((volume.as_str(), labels.get(BACKUP_SECRET_LABEL)?.trim()))
    })
    .filter(|(_, secret)| !secret.is_empty())
    .collect()
}

#[async_trait]
impl backup_secrets_server::BackupSecrets for BackupSecrets {
    async fn get(&self, request: Request<String>) -> Result<Response<Vec<u8>>, Status> {
        let (view, name) = (self.0.get()?.view(), request.get_ref());
        if !is_granted(&view, &skep_rpc::caller_of(&request)?.node_id, name) {
            return Err(Status::permission_denied(
                "this node gets it only for a replicated volume, or one that a task here mounts with that label",
            ));
        }
        match newest_secret(&view, name).and_then(|it| it.spec.as_ref()) {
            None => Err(Status::not_found("the swarm has no such secret")),
            Some(spec) if spec.driver.is_some() => Err(Status::invalid_argument(
                "it comes from a plugin, which provides it to tasks only",
            )),
            Some(spec) => Ok(Response::new(spec.data.to_vec())),
        }
    }
}

/// Only labels that were set through a manager count. Managers have all secrets anyway.
fn is_granted(view: &View, node: &str, secret: &str) -> bool {
    let names_it = |labels: &BTreeMap<String, String>| {
        (labels.get(BACKUP_SECRET_LABEL)).is_some_and(|it| it.trim() == secret)
    };
    let is_manager = view
        .node(node)
        .is_some_and(|it| it.role() == NodeRole::Manager);
    let tasks = view.tasks_by_node(node);
    let mut mounted = tasks
        .flat_map(|task| mounts(task.spec.as_deref()))
        .filter_map(|mount| mount.volume_options.as_ref());
    let is_replica = view.volumes().any(|volume| {
        let annotations = volume.spec.as_ref().and_then(|it| it.annotations.as_ref());
        annotations.is_some_and(|it| names_it(&it.labels))
            && ReplicaSet::of(volume).is_ok_and(|it| it.is_some_and(|it| it.has(node)))
    });
    is_manager || is_replica || mounted.any(|it| names_it(&it.labels))
}
