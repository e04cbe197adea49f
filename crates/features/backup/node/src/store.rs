//! Stores one volume in the repository: its files, or a dump from its writer.

use skep_engine::volume::DRIVER;
use skep_image::Progress;
use skep_objects::api::volume::Volume;
use skep_objects::{BACKUP_DUMP_LABEL, BACKUP_LIVE_LABEL};
use skep_restic::{Consistency, Dump, DumpWriter, MAX_PAUSE, NewBackup, Outcome, Task};
use tokio_util::sync::CancellationToken;

use super::command::{Exec, Writer, keep_tail, with_timeout};
use super::database::{Script, Step, TRAILER_BYTES};
use super::policy::BackupPolicy;
use super::{BackupFailure, Backups, Made, Result, Target, process, report_progress};

impl Backups {
    /// `new` has what the caller knows of the volume. A volume without a writer is at rest, so its files are stored.
    pub(super) async fn store(
        &self,
        mut new: NewBackup,
        policy: &BackupPolicy,
        target: &Target,
        progress: &Progress,
        cancelled: CancellationToken,
    ) -> Result<Made> {
        let volume = new.volume.clone();
        let shown = self.0.engine.volumes().inspect(&volume).await.ok();
        let image = shown.filter(|it| it.driver == DRIVER && it.scope == "local");
        let size = |it: Volume| it.options.and_then(|mut it| it.remove("size"));
        new.image_size = image.map(|it| size(it).unwrap_or_default());
        new.ids = self.ids();

        let scripts = policy.database.dump_and_load();
        let scripts = scripts.map_err(BackupFailure::Setup)?;
        let writer = self.writer_of(&volume, false).await?;
        let tell = |files, bytes| report_progress(progress, "Backing up", &volume, files, bytes);
        let Some(((dump, load), writer)) = scripts.zip(writer.as_ref()) else {
            if scripts.is_some() {
                progress.status(format!(
                    "No container writes to {volume}, so its files are backed up instead of a dump"
                ));
            }
            // A hook is the user's own way to a consistent backup.
            let is_given = new.snapshot.is_some() || policy.is_live || !policy.before.is_empty();
            if new.consistency == Consistency::Given && !is_given {
                new.consistency = Consistency::Instant;
            }
            let job = self.job(target.clone(), Task::Backup(new));
            let writers = Some((self, volume.as_str()));
            return made_of(
                process::run_with_pause(job, writers, tell, progress, cancelled).await?,
            );
        };
        progress.status(format!("Dumping {volume} in {}", writer.name));
        new.dump = Some(Dump {
            load: load.text().to_owned(),
            has_files: dump.is_embedded(),
        });
        let job = self.job(target.clone(), Task::Backup(new));
        let write = async |to: &mut DumpWriter| {
            let written = with_timeout(self.write_dump(writer, dump, load, to)).await;
            written.map_err(|why| BackupFailure::Command {
                which: "the dump",
                container: writer.name.clone(),
                why,
            })
        };
        made_of(process::run_with_dump(job, write, tell, progress, cancelled).await?)
    }

    async fn write_dump(
        &self,
        container: &Writer,
        dump: &Script,
        load: &Script,
        to: &mut DumpWriter,
    ) -> std::result::Result<(), String> {
        let words = dump.words(Step::Dump);
        let mut exec = Exec::start(&self.0.engine, container, words, false).await?;
        let mut tail = Vec::new();
        while let Some(bytes) = exec.next_output().await? {
            keep_tail(&mut tail, bytes.as_ref(), TRAILER_BYTES);
            if to.write(bytes.as_ref()).await.is_err() {
                // The worker has failed, and its own error is about to end this backup.
                std::future::pending::<()>().await;
            }
        }
        exec.finish().await?;
        load.check_end(&tail)
    }
}

pub(super) fn made_of(outcome: Outcome) -> Result<Made> {
    let Outcome::Made {
        backup,
        is_first,
        missing,
        torn,
        missing_packs,
        earlier,
        repository,
    } = outcome
    else {
        return Err(BackupFailure::Broken);
    };
    if missing_packs > 0 {
        tracing::warn!(volume.name = %backup.volume, "backup repository lacks pack files, restoring older backups may fail");
    }
    let inconsistency = torn.map(|file| {
        format!(
            "the backup is kept as inconsistent: {}{file} was written to, and a pause of {MAX_PAUSE:?} was not enough to \
             catch up. For a database, set the label {BACKUP_DUMP_LABEL}. If such a backup will do, set {BACKUP_LIVE_LABEL}=true",
            backup.volume
        )
    });
    Ok(Made {
        backup,
        is_first,
        missing,
        warning: None,
        missing_packs,
        earlier,
        repository,
        inconsistency,
        retention_error: None,
    })
}
