//! Backs the swarm up on the schedule in its labels. The last attempt is in the store, so a new leader continues the schedule.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use skep_async_trait::async_trait;
use skep_manager::support::{labels_of_swarm, newest_secret};
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Reference, Term, WriteHooks};
use skep_objects::problems::{Level, Problem};
use skep_objects::{
    SWARM_BACKUP_KEEP_LABEL, SWARM_BACKUP_LABEL, SWARM_BACKUP_SECRET_LABEL, SWARM_BACKUP_TO_LABEL,
};
use skep_schedule::{Attempts, Schedule};
use skep_store::records::{Json, Record, UnreadableRecord};
use skep_store::{Object, Store, View};
use skep_supervisor::{ServiceError, StatusHandle};
use time::OffsetDateTime;

use crate::secrets;

/// The clock may be changed, so the due time is checked again at this interval.
const MAX_SLEEP: Duration = Duration::from_secs(10 * 60);
/// The limit for storing a backup, and that for removing old ones.
const JOB_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// A backup that is this late is a problem.
const MAX_DELAY: Duration = Duration::from_secs(60 * 60);

/// The destination of a swarm's backups, with its credentials.
#[expect(missing_debug_implementations, reason = "it has a password")]
pub struct Repository {
    pub destination: String,
    /// The content of the secret.
    pub credentials: Vec<u8>,
    /// The swarm's id. Its backups are one history, whichever manager made them.
    pub swarm: String,
    /// The id of the repository that was there the last time.
    pub known: Option<String>,
}

/// A backup that was made.
#[derive(Debug, Default)]
pub struct Stored {
    pub id: String,
    /// The repository's id.
    pub repository: String,
    /// The ids of the snapshots that the repository had before.
    pub earlier: Vec<String>,
    /// Names the images that it lacks.
    pub warning: Option<String>,
}

/// What scheduled swarm backups need of the daemon.
#[async_trait]
pub trait Daemon: std::fmt::Debug + Send + Sync + 'static {
    /// Stores a backup of this manager's state.
    async fn back_up(&self, to: &Repository) -> Result<Stored, String>;
    /// Applies a retention policy after a backup.
    async fn forget(&self, at: &Repository, made: Stored, keep: &str) -> Result<(), String>;
}

/// Makes the scheduled backups of the swarm.
#[derive(Debug)]
pub struct SwarmBackups(pub Arc<dyn Daemon>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Settings {
    schedule: String,
    destination: String,
    secret: String,
    /// Of the secret's newest version.
    secret_id: Option<String>,
    keep: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct LastAttempt {
    settings: Settings,
    /// In Unix seconds.
    ended: i64,
    /// The number of failures since the last success.
    failures: u32,
    error: Option<String>,
    repository: Option<String>,
}

impl Record for LastAttempt {
    const KIND: &str = "skep.swarm-backup-state";
    type Encoding = Json;
}

impl Settings {
    /// `None` without a schedule.
    fn of(view: &View) -> Option<Self> {
        let labels = labels_of_swarm(view.the_cluster()?)?;
        let get = |name: &str| labels.get(name).map_or("", |it| it.trim());
        let (schedule, secret) = (get(SWARM_BACKUP_LABEL), get(SWARM_BACKUP_SECRET_LABEL));
        (!matches!(schedule, "" | "false" | "none")).then(|| Self {
            schedule: schedule.to_owned(),
            destination: get(SWARM_BACKUP_TO_LABEL).to_owned(),
            secret: secret.to_owned(),
            secret_id: newest_secret(view, secret).map(|it| it.id.clone()),
            keep: get(SWARM_BACKUP_KEEP_LABEL).to_owned(),
        })
    }

    /// There is no default: workers have the credentials of daemon.json, and must not read these backups.
    fn repository(&self, view: &View, known: Option<String>) -> Result<Repository, String> {
        self.schedule
            .parse::<Schedule>()
            .map_err(|it| it.to_string())?;
        if self.destination.is_empty() || self.secret.is_empty() {
            return Err("--backup needs --backup-to and --backup-secret".to_owned());
        }
        let credentials = secrets::content(view, &self.secret);
        Ok(Repository {
            destination: self.destination.clone(),
            credentials: credentials
                .map_err(|it| format!("secret {}: {}", self.secret, it.message()))?,
            swarm: view
                .the_cluster()
                .map(|it| it.id.clone())
                .unwrap_or_default(),
            known,
        })
    }
}

impl LastAttempt {
    fn of(view: &View) -> Result<Self, UnreadableRecord> {
        Ok(Self::get(view, Self::KIND)?.unwrap_or_default())
    }

    /// When the next one is due with the same settings.
    fn next(&self, now: OffsetDateTime) -> Option<OffsetDateTime> {
        let attempts = Attempts {
            last: OffsetDateTime::from_unix_timestamp(self.ended).ok()?,
            failures: self.failures,
            daemon_started: OffsetDateTime::UNIX_EPOCH,
        };
        attempts.next(&self.settings.schedule.parse().ok()?, Self::KIND, now)
    }

    async fn save(&self, store: &Store) -> Result<(), ServiceError> {
        Ok(store.update(|tx| self.put_as(tx, Self::KIND)).await?)
    }
}

#[async_trait]
impl LeaderService for SwarmBackups {
    fn name(&self) -> &'static str {
        "swarm backups"
    }

    async fn run(&self, term: &Term, _: &StatusHandle) -> Result<(), ServiceError> {
        let work = self.follow_schedule(&term.store);
        term.stop.run_until_cancelled(work).await.unwrap_or(Ok(()))
    }
}

impl WriteHooks for SwarmBackups {
    fn references(&self, view: &View) -> Vec<Reference> {
        let labels = view.the_cluster().and_then(|it| labels_of_swarm(it));
        let secret =
            labels.and_then(|it| newest_secret(view, it.get(SWARM_BACKUP_SECRET_LABEL)?.trim()));
        Vec::from_iter(secret.map(|it| Reference::by_setting(&it.id, SWARM_BACKUP_SECRET_LABEL)))
    }
}

impl ReadHooks for SwarmBackups {}

impl Diagnostics for SwarmBackups {
    fn problems(&self, view: &View) -> Vec<Problem> {
        Vec::from_iter(failure(view, OffsetDateTime::now_utc()).map(|why| Problem {
            level: Level::Bad,
            check: "backups".to_owned(),
            text: "The scheduled swarm backup has failed".to_owned(),
            why,
            advice:
                "check the repository, and the --backup options of `skep swarm update`".to_owned(),
            ..Problem::default()
        }))
    }

    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        LastAttempt::unreadable(view)
    }
}

impl SwarmBackups {
    async fn follow_schedule(&self, store: &Store) -> Result<(), ServiceError> {
        loop {
            let (_, mut watch) = store.watch();
            let pause = self.run_if_due(store).await?;
            let changed = async {
                while !matches!(
                    watch.recv().await?.object(),
                    Some(Object::Cluster(_) | Object::Secret(_))
                ) {}
                Some(())
            };
            if tokio::time::timeout(pause, changed).await == Ok(None) {
                return Ok(());
            }
        }
    }

    /// Returns how long to wait. Changed settings are tried at once, so that a mistake shows at once.
    async fn run_if_due(&self, store: &Store) -> Result<Duration, ServiceError> {
        let Some(settings) = Settings::of(&store.view()) else {
            return Ok(MAX_SLEEP);
        };
        let (mut last, now) = (LastAttempt::of(&store.view())?, OffsetDateTime::now_utc());
        let next = last.next(now).unwrap_or(now + MAX_SLEEP);
        if last.settings == settings && next > now {
            return Ok((next - now).unsigned_abs().min(MAX_SLEEP));
        }
        last.repository
            .take_if(|_| last.settings.destination != settings.destination);
        let failures = if last.settings == settings {
            last.failures
        } else {
            0
        };
        last.settings = settings;
        if let Err(error) = self.attempt(store, &mut last).await {
            tracing::error!(%error, "scheduled swarm backup failed, and is retried");
            last.ended = OffsetDateTime::now_utc().unix_timestamp();
            (last.failures, last.error) = (failures.saturating_add(1), Some(error));
            last.save(store).await?;
        }
        Ok(Duration::ZERO)
    }

    async fn attempt(&self, store: &Store, last: &mut LastAttempt) -> Result<(), String> {
        let repository = last
            .settings
            .repository(&store.view(), last.repository.clone())?;
        let made = with_timeout(self.0.back_up(&repository)).await?;
        last.repository = Some(made.repository.clone());
        last.ended = OffsetDateTime::now_utc().unix_timestamp();
        (last.failures, last.error) = (0, made.warning.clone());
        // The commit proves that this manager still leads, and so has the current settings.
        last.save(store).await.map_err(|error| error.to_string())?;
        let keep = &last.settings.keep;
        if keep.is_empty() || Settings::of(&store.view()).as_ref() != Some(&last.settings) {
            return Ok(());
        }
        let forgot = with_timeout(self.0.forget(&repository, made, keep)).await;
        forgot.map_err(|error| format!("removing old backups failed: {error}"))
    }
}

async fn with_timeout<T>(job: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let ended = tokio::time::timeout(JOB_TIMEOUT, job).await;
    ended.map_err(|_| format!("timed out after {} minutes", JOB_TIMEOUT.as_secs() / 60))?
}

fn failure(view: &View, now: OffsetDateTime) -> Option<String> {
    let (settings, last) = (Settings::of(view)?, LastAttempt::of(view).ok()?);
    let updated = view.the_cluster()?.meta.as_ref()?.updated_at?;
    let updated = OffsetDateTime::from_unix_timestamp(updated.seconds).ok();
    // A new version of the secret leaves the swarm's time of update as it is.
    let due = last
        .next(now)
        .max(updated.filter(|_| last.settings != settings));
    let overdue = || "it is overdue: the leader may be of an older release".to_owned();
    last.error
        .or_else(|| (due? + MAX_DELAY < now).then(overdue))
}

#[cfg(test)]
mod tests;
