//! For `--files in-place`. Copies the files of a Compose project from a task's secrets to the sources of its bind mounts.
//!
//! What no service writes to, and the node does not have, goes to a directory of the task instead. Then a hook, an update or
//! another stack cannot change the files of running tasks. After a rollback, it goes there even if the node has the path.
//! The edits of a writable text file are rolled back by `restored_file`, and those in a directory by `writable_directory`.

mod conflicts;
mod copier;
mod deployments;
mod directory_scan;
mod directory_writers;
mod file_events;
mod findings;
mod history;
mod merge;
mod project_mount;
mod replaced_file;
mod restored_file;
pub(super) mod save_report;
mod snapshot;
mod unedited;
mod writable_directory;
mod writers;

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use skep_objects::IGNORED_FILES_LABEL;
use skep_objects::project_files::{Entry, RESTORED, WRITABLE, bind_mounts, flags};
use skep_objects::project_snapshot::ProjectSnapshot;
use skep_objects::swarmkit::{ContainerSpec, Mount, SecretSpec, Task};
use tracing::warn;

pub(in crate::engine) use self::deployments::Deployments;
use self::findings::Findings;
use self::project_mount::ProjectMount;
use self::save_report::{SaveReport, Saved};
use self::snapshot::Snapshot;
use self::writable_directory::{WritableDirectory, old_versions};
use super::{Report, Scope, file_name, private_path};
use crate::dependencies::Dependencies;
use crate::engine::Host;
use crate::engine::container::container_spec;
use crate::engine::files::missing;
use crate::executor::TaskError;

/// A path may be on a network file system that hangs.
const COPY_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) async fn copy(
    host: &Host,
    task: &Task,
    dependencies: &Dependencies,
    scope: Scope,
) -> Result<Report, TaskError> {
    let label = container_spec(task).and_then(ProjectSnapshot::of_container);
    let mut findings = Findings::default();
    for (mount, reference) in container_spec(task).into_iter().flat_map(bind_mounts) {
        let label = label
            .as_ref()
            .filter(|it| it.mounts.contains_key(&mount.target));
        let plain = project_mount(host, task, mount);
        if reference.is_none()
            && label.is_none()
            && (scope == Scope::Missing || !plain.record.exists())
        {
            continue;
        }
        let secret = reference.map(|it| {
            let secret = dependencies.secret(&task.id, &it.secret_id);
            secret
                .filter(|it| it.spec.is_some())
                .ok_or_else(|| missing("secret", &it.secret_name))
        });
        let (secret, flags) = (secret.transpose()?, reference.map_or(0, flags));
        let is_rollback = flags & RESTORED != 0 || label.is_some_and(|it| it.is_restored);
        let files = ProjectMount {
            is_shared: !mount.readonly
                || flags & WRITABLE != 0
                || label.and_then(|it| it.mounts.get(&mount.target)) == Some(&true),
            is_rollback,
            deployed_at: host.file_deployments.deployed_at(task),
            ..plain
        };
        let snapshot = label.map(|it| snapshot(host, task, it, mount));
        let report = host.file_users.save_report(&mount.source, task);
        let copying = skep_async::spawn_blocking(move || {
            let outcome = match secret.as_ref().and_then(|it| it.spec.as_ref()) {
                Some(secret) => files.copy(&unpack(secret)?, scope)?,
                None => files.use_source(snapshot.as_ref(), scope, &|it| {
                    report_snapshot(&report, &files.source, it)
                })?,
            };
            let is_unsaved =
                scope == Scope::All && writers::subscribe(&files.source, report) == Some(true);
            Ok((outcome, replaced_file::saved(&files.source), is_unsaved))
        });
        let outcome = match tokio::time::timeout(COPY_TIMEOUT, copying).await {
            Ok(joined) => joined.map_err(std::io::Error::other).and_then(|it| it),
            Err(elapsed) => Err(elapsed.into()),
        };
        let failed = |error: std::io::Error| {
            TaskError::Fatal(format!("copy project files to {}: {error}", mount.source))
        };
        let (outcome, saved, is_unsaved) = outcome.map_err(failed)?;
        findings.add(&mount.source, outcome);
        findings
            .replaced
            .extend(saved.iter().map(|it| it.display().to_string()));
        findings
            .unsaved
            .extend(is_unsaved.then(|| mount.source.clone()));
    }
    Ok(findings.report(|| host.engine.describe_host().hostname))
}

fn unpack(secret: &SecretSpec) -> std::io::Result<Entry> {
    let mut entry = Entry::unpack(&secret.data)?;
    let annotations = secret.annotations.as_ref();
    // Without the label, any file may be a developer's own data.
    if let Some(label) = annotations.and_then(|own| own.labels.get(IGNORED_FILES_LABEL))
        && let Ok(ignored) = serde_json::from_str::<Vec<PathBuf>>(label)
    {
        entry.mark_tracked(&ignored);
    }
    Ok(entry)
}

/// Without what the task's secrets and labels say about it.
fn project_mount(host: &Host, task: &Task, mount: &Mount) -> ProjectMount {
    let records = host.engine.config().data_root.join("restored-files");
    ProjectMount {
        source: mount.source.clone().into(),
        target: mount.target.clone().into(),
        private: private_path(host, &task.id, &mount.target),
        record: records.join(file_name(&mount.source)),
        markers: host.engine.config().data_root.join("project-files"),
        is_writable: !mount.readonly,
        is_shared: !mount.readonly,
        is_rollback: false,
        deployed_at: (0, 0),
    }
}

fn report_snapshot(report: &Weak<SaveReport>, source: &Path, error: &std::io::Error) {
    if let Some(report) = report.upgrade() {
        report.set(Saved::Snapshot, source, Some(error));
    }
}

/// The bind mounts that have project files or a snapshot.
pub(super) fn mounts(task: &Task) -> impl Iterator<Item = &Mount> {
    container_spec(task).into_iter().flat_map(|spec| {
        let listed = ProjectSnapshot::of_container(spec)
            .map(|it| it.mounts)
            .unwrap_or_default();
        bind_mounts(spec)
            .filter(move |(mount, files)| files.is_some() || listed.contains_key(&mount.target))
            .map(|it| it.0)
    })
}

/// To be polled while the task runs. Once it is stable, a rollback restores the files with which it has started.
pub(in crate::engine) async fn confirm_snapshots(host: &Host, task: Arc<Task>) -> Infallible {
    if let Some(label) = container_spec(&task).and_then(ProjectSnapshot::of_container) {
        tokio::time::sleep(snapshot::STABLE_AFTER).await;
        for mount in mounts(&task) {
            let (snapshot, source) = (snapshot(host, &task, &label, mount), mount.source.clone());
            let report = host.file_users.save_report(&source, &task);
            skep_async::spawn_blocking(move || {
                if let Err(error) = snapshot.confirm() {
                    warn!(%error, path = %snapshot.dir.display(), "storing a snapshot of project files failed");
                    report_snapshot(&report, source.as_ref(), &error);
                }
            });
        }
    }
    std::future::pending().await
}

/// Takes over a task that has run since before this daemon started.
pub(in crate::engine) fn inherit(host: &Host, task: &Arc<Task>) {
    host.file_users.note(task, &host.supervisor);
    for mount in mounts(task).filter(|it| !it.readonly) {
        let report = host.file_users.save_report(&mount.source, task);
        let mount = project_mount(host, task, mount);
        skep_async::spawn_blocking(move || {
            WritableDirectory::open(&mount);
            writers::watch(&mount.markers, &mount.source, &mount.target, &[]);
            writers::subscribe(&mount.source, report)
        });
    }
}

/// Mounts the old versions that a rollback has prepared over the edited files of writable directories.
pub(super) fn mount_old_versions(host: &Host, task: &str, spec: &mut ContainerSpec) {
    let targets = Vec::from_iter(spec.mounts.iter().map(|it| it.target.clone()));
    for dir in &targets {
        for (source, target) in old_versions(&private_path(host, task, dir), dir.as_ref()) {
            let innermost = targets
                .iter()
                .filter(|it| target.starts_with(it))
                .max_by_key(|it| it.len());
            spec.mounts.extend((innermost == Some(dir)).then(|| Mount {
                source: source.display().to_string(),
                target: target.display().to_string(),
                readonly: true,
                ..Mount::default()
            }));
        }
    }
}

fn snapshot(host: &Host, task: &Task, label: &ProjectSnapshot, mount: &Mount) -> Snapshot {
    let all = host.engine.config().data_root.join("project-snapshots");
    Snapshot {
        dir: all.join(file_name(&format!("{}:{}", label.service, mount.source))),
        id: label.id,
        of_task: private_path(host, &task.id, &mount.target).with_file_name("snapshot"),
    }
}

#[cfg(test)]
mod directory_tests;
#[cfg(test)]
mod rollback_tests;
#[cfg(test)]
mod tests;
