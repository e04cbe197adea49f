//! Watches the host paths that the managers name, until a task has written to one.
//!
//! The kernel reports a container's own writes while the daemon listens. For the time before that, any changed file counts.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use skep_async::spawn_blocking;
use skep_engine::{Engine, Filters, ListOptions};
use skep_objects::api::container::ContainerInspect;
use skep_objects::api::encode::parse_time;
use skep_objects::volume_moves::{PathFinding, PathWatch};
use tokio::io::{Interest, unix::AsyncFd};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use tracing::warn;

use crate::writes;

const TASK_LABEL: &str = "com.docker.swarm.task.id";
/// How often mappings are looked for, and the time of the last watch is noted.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The kernel's clock for files lags by up to one tick.
const FILE_CLOCK_LAG: Duration = Duration::from_millis(10);

pub struct Watches {
    watcher: Arc<Watcher>,
    running: Mutex<BTreeMap<PathWatch, AbortOnDropHandle<()>>>,
}

struct Watcher {
    engine: Engine,
    /// Those that the managers have not stored yet.
    findings: watch::Sender<BTreeMap<PathWatch, PathFinding>>,
    /// A file whose modification time says until when a daemon has watched.
    marker: PathBuf,
    /// That time, from the previous daemon.
    watched_until: Option<SystemTime>,
}

impl Watches {
    pub fn new(engine: &Engine) -> Self {
        let marker = engine.config().data_root.join("paths-watched");
        let watcher = Watcher {
            engine: engine.clone(),
            findings: watch::Sender::default(),
            watched_until: marker.metadata().and_then(|found| found.modified()).ok(),
            marker,
        };
        Self {
            watcher: Arc::new(watcher),
            running: Mutex::default(),
        }
    }

    /// Watches exactly these.
    pub fn assign(&self, wanted: &BTreeSet<PathWatch>) {
        let mut running = self.running.lock();
        running.retain(|watch, _| wanted.contains(watch));
        for watch in wanted {
            running.entry(watch.clone()).or_insert_with(|| {
                let run = Arc::clone(&self.watcher).run(watch.clone());
                AbortOnDropHandle::new(skep_async::spawn(run))
            });
        }
    }

    /// Waits for a finding that has not been forgotten.
    pub async fn next_finding(&self) -> (PathWatch, PathFinding) {
        let mut findings = self.watcher.findings.subscribe();
        loop {
            if let Some((watch, finding)) = findings.borrow_and_update().first_key_value() {
                return (watch.clone(), *finding);
            }
            // The watcher has the sender.
            let _ = findings.changed().await;
        }
    }

    pub fn forget_finding(&self, watch: &PathWatch) {
        self.watcher
            .findings
            .send_modify(|all| _ = all.remove(watch));
    }
}

impl Watcher {
    async fn run(self: Arc<Self>, watch: PathWatch) {
        let finding = match self.find(&watch).await {
            Ok(finding) => finding,
            Err(error) => {
                warn!(%error, path = watch.source, "watching a host path failed: it counts as written");
                Some(PathFinding::Written)
            }
        };
        if let Some(finding) = finding {
            self.findings
                .send_modify(|all| _ = all.insert(watch, finding));
        }
    }

    /// Returns `None` when there is nothing to report any more.
    async fn find(&self, watch: &PathWatch) -> io::Result<Option<PathFinding>> {
        let mut events = self.engine.events().subscribe().1;
        // The run that has been watched to its end.
        let mut watched_start = String::new();
        loop {
            if let Some(container) = self.started_container(&watch.task).await?
                && container.state.started_at != watched_start
            {
                let path = host_path(watch, &container)?;
                let own = path.clone();
                if spawn_blocking(move || writes::is_on_shared_file_system(&own)).await?? {
                    return Ok(Some(PathFinding::Shared));
                }
                if watch.is_written {
                    return Ok(None);
                }
                if self
                    .is_written(&container, path, watch.target.clone().into())
                    .await?
                {
                    return Ok(Some(PathFinding::Written));
                }
                watched_start = container.state.started_at;
                continue;
            }
            // After missed events the container is looked for too.
            while events.recv().await.is_ok_and(|event| {
                event.action != "start"
                    || event.actor.attributes.get(TASK_LABEL) != Some(&watch.task)
            }) {}
        }
    }

    async fn started_container(&self, task: &str) -> io::Result<Option<ContainerInspect>> {
        let options = ListOptions {
            all: true,
            filters: Filters::default().with("label", &format!("{TASK_LABEL}={task}")),
            ..ListOptions::default()
        };
        let listed = self.engine.list(&options).await.map_err(io::Error::other)?;
        let Some(listed) = listed.first() else {
            return Ok(None);
        };
        // It may have been removed meanwhile.
        let found = self.engine.inspect(&listed.id, false).await.ok();
        Ok(found.filter(|container| container.state.status != "created"))
    }

    /// Returns at the container's first write, or at the end of its run.
    async fn is_written(
        &self,
        container: &ContainerInspect,
        path: PathBuf,
        target: PathBuf,
    ) -> io::Result<bool> {
        let pid = container.state.pid;
        let created =
            parse_time(&container.created).map_or(SystemTime::UNIX_EPOCH, SystemTime::from);
        let since = self
            .watched_until
            .map_or(created, |until| until.max(created))
            - FILE_CLOCK_LAG;
        let finished = parse_time(&container.state.finished_at).map(SystemTime::from);
        if pid == 0 && finished.is_some_and(|finished| finished <= since + FILE_CLOCK_LAG) {
            // An earlier daemon has watched it to its end.
            return Ok(false);
        }
        let mounted_at = target.clone();
        // The listener comes first, so that no write falls between the two.
        let (listener, has_changed) = spawn_blocking(move || {
            let listener = writes::listen(pid, &path, &mounted_at);
            (listener, writes::has_changed_since(&path, since))
        })
        .await?;
        let Ok(mut status) = self.engine.watch_container(&container.id) else {
            return has_changed;
        };
        let has_ended = pid == 0 || !Path::new(&format!("/proc/{pid}/root")).exists();
        if has_changed? {
            return Ok(true);
        }
        #[allow(deprecated, reason = "sound for an owned descriptor")]
        let listener = match listener {
            Err(_) if has_ended => return Ok(false),
            listener => AsyncFd::with_interest(listener?, Interest::READABLE)?,
        };
        loop {
            tokio::select! {
                biased;
                _ = listener.readable() => return Ok(true),
                _ = status.wait_for(|status| status.pid != pid) => break,
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
            }
            let target = target.clone();
            if spawn_blocking(move || writes::has_writable_mapping(pid, &target)).await? {
                return Ok(true);
            }
            self.note_time().await;
        }
        // The end may be known before the runtime has seen the last event.
        let events = listener.get_ref().read_events();
        if events.is_ok_and(|events| !events.is_empty()) {
            return Ok(true);
        }
        self.note_time().await;
        Ok(false)
    }

    /// Tells the next daemon that all writes until now are known to the managers.
    async fn note_time(&self) {
        if self.findings.borrow().is_empty() {
            // Without it, the next daemon only counts more changes.
            let _ = tokio::fs::write(&self.marker, "\n").await;
        }
    }
}

fn host_path(watch: &PathWatch, container: &ContainerInspect) -> io::Result<PathBuf> {
    if watch.source.starts_with('/') {
        return Ok(watch.source.clone().into());
    }
    let mount = container
        .mounts
        .iter()
        .find(|mount| mount.name == watch.source);
    let mount = mount.ok_or_else(|| io::Error::other("the container has no such mount"))?;
    Ok(mount.source.clone().into())
}
