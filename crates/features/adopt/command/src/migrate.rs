//! The sequence of a migration, and its automatic rollback on failure.

use std::path::Path;
use std::time::{Duration, Instant};

use skep_files::FileError;

use crate::containers::{Containers, bridges};
use crate::error::{AdoptError, Result};
use crate::finding::{Finding, Verdict};
use crate::handover::{self, Handover};
use crate::host::{Api, Host, adoption};
use crate::images::Images;
use crate::meter::size;
use crate::migration::{Migration, Stage};
use crate::part::Part;
use crate::purge::purged_with_docker;
use crate::swarm::Swarm;
use crate::{copies, finishing, guard, leftovers, mounts, overlays, start, systemd, tree};

/// Prints a progress message.
pub(crate) type Report = fn(&str);

/// All parts of a migration, in order.
pub(crate) struct Parts {
    pub images: Images,
    pub swarm: Swarm,
    pub containers: Containers,
}

impl Parts {
    pub fn new(report: Report) -> Self {
        Self {
            images: Images::reporting(report),
            swarm: Swarm::reporting(report),
            containers: Containers::reporting(report),
        }
    }

    pub fn all(&mut self) -> [&mut dyn Part; 3] {
        [&mut self.images, &mut self.swarm, &mut self.containers]
    }

    /// Reports what is migrated and what is not.
    pub fn survey(&mut self, host: &Host) -> Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for part in self.all() {
            findings.extend(part.survey(host)?);
        }
        findings.extend(lacking_space(host, &findings)?);
        findings.extend(purged_data_root(host));
        findings.sort_by_key(|finding| finding.verdict);
        Ok(findings)
    }
}

/// A data root that is deleted with Docker's packages is a blocker.
fn purged_data_root(host: &Host) -> Option<Finding> {
    let purged = purged_with_docker(&host.skep)?;
    Some(Finding::blocker(
        format!(
            "skep's data root {} is in {}, which is deleted when Docker's packages are purged.",
            host.skep.display(),
            purged.display()
        ),
        "Set \"data-root\" in /etc/skep/daemon.json to a directory outside of it, and restart skep. skep's current data \
         stays in the old directory",
    ))
}

/// A blocker if the data to copy does not fit.
fn lacking_space(host: &Host, findings: &[Finding]) -> Result<Option<Finding>> {
    let wanted: u64 = findings.iter().map(|it| it.copied_bytes).sum();
    let root = &host.skep;
    let disk = rustix::fs::statvfs(root).map_err(FileError::on("stat", root))?;
    // What a killed migration has copied is not copied again.
    let free = disk.f_bavail * disk.f_frsize + copies::bytes(&host.copies())?;
    Ok((wanted > free).then(|| {
        Finding::blocker(
            format!(
                "Not enough space: {} must be copied, and {} has {} free.",
                size(wanted),
                root.display(),
                size(free)
            ),
            "Free up space, or move skep's data with \"data-root\" in /etc/skep/daemon.json",
        )
    }))
}

pub(crate) struct Outcome {
    /// The longest downtime of a container; unknown after a crash.
    pub pause: Option<Duration>,
    /// Containers that did not start, and other remaining problems.
    pub failed: Vec<Finding>,
}

/// Migrates everything. Rolls back to dockerd if something fails before skep has the containers.
pub(crate) fn adopt(
    migration: &mut Migration,
    host: &Host,
    skep: &Api,
    report: Report,
) -> Result<Outcome> {
    let mut parts = Parts::new(report);
    migration.save()?;
    let mut is_started = false;
    let moved = leave_docker(migration, host, &mut parts, report).and_then(|begun| {
        is_started = true;
        migration.skepd.start(&migration.log("skepd"))?;
        start::wait_until_ready(skep)?;
        Ok(begun)
    });
    let begun = match moved {
        Ok(begun) => begun,
        Err(error) => {
            report("Migration failed: rolling back to Docker");
            // It may have been started, and have failed.
            migration.skepd.stop()?;
            if is_started && let Err(error) = migration.skepd.run_with("--tear-down") {
                report(&error.to_string());
            }
            undo_steps(migration)?;
            restart_docker(migration, host)?;
            for finding in parts.swarm.reactivate(&host.dockerd, "docker") {
                report(&finding.what);
            }
            // The record of imported images is kept, because they stay in skep's store.
            migration.forget()?;
            migration.skepd.start(&migration.log("skepd"))?;
            return Err(error);
        }
    };
    complete(migration, skep, &mut parts, Some(begun))
}

/// Starts the containers that ran before, and syncs the journal. All data is in place by now.
pub(crate) fn complete(
    migration: &mut Migration,
    skep: &Api,
    parts: &mut Parts,
    begun: Option<Instant>,
) -> Result<Outcome> {
    let one_by_one = handover::resume(migration, skep)?;
    let mut failed = start::start_all(skep, &migration.ran);
    let pause = one_by_one.or(begun.map(|begun| begun.elapsed()));
    leftovers::close(&migration.bridges)?;
    failed.extend(systemd::restart(&migration.dependents));
    for part in parts.all() {
        failed.extend(part.after_start(skep)?);
    }
    migration.journal()?.seal()?;
    migration.stage = Stage::Moved;
    migration.dependents.clear();
    migration.save()?;
    tree::remove(&adoption(&migration.skep).join("staging"))?;
    Ok(Outcome { pause, failed })
}

/// Moves all of Docker's data into place. Returns when the downtime began.
fn leave_docker(
    migration: &mut Migration,
    host: &Host,
    parts: &mut Parts,
    report: Report,
) -> Result<Instant> {
    // It reads its records only at its start. Its own containers keep running.
    migration.skepd.stop()?;
    tree::remove(&host.staging())?;
    let mut preparation = migration.preparation()?;
    report("Linking images while containers keep running");
    for part in parts.all() {
        let steps = part.before_stop(host)?;
        preparation.perform(steps, &mut |_| {})?;
    }
    preparation.seal()?;
    migration.bridges = bridges(parts.containers.networks());
    migration.ran = start::running(&host.dockerd)?;
    migration.note_dependents()?;
    migration.stops = true;
    migration.save()?;
    if migration.dockerd.has_unit() {
        guard::install(migration.dockerd.units(), &migration.switch())?;
    }
    parts.containers.ran.clone_from(&migration.ran);
    let (begun, live) = stop_docker(migration, host, parts, report)?;
    mounts::release(&migration.docker)?;
    report("Moving container data");
    let mut steps = Vec::new();
    for part in parts.all() {
        steps.extend(part.after_stop(host)?);
    }
    match live {
        Some(live) => {
            let steps = live.plan(&migration.skep, steps)?;
            migration.journal()?.perform(steps, &mut |_| {})?;
        }
        None => {
            migration.journal()?.perform(steps, &mut |_| {})?;
            leftovers::remove(&migration.bridges)?;
            overlays::remove(&migration.dockerd.exec_root())?;
        }
    }
    report("Starting skep");
    Ok(begun)
}

/// Stops dockerd, and its containers unless they can be migrated one at a time.
fn stop_docker(
    migration: &Migration,
    host: &Host,
    parts: &Parts,
    report: Report,
) -> Result<(Instant, Option<Handover>)> {
    let outlives = migration.info["LiveRestoreEnabled"] == true;
    if outlives && !parts.containers.needs_standstill && leftovers::are_in_iptables() {
        report("Stopping Docker; its containers keep running and are migrated one at a time");
        let live = Handover::of(&host.dockerd, &migration.ran)?;
        migration.dockerd.stop()?;
        return Ok((Instant::now(), Some(live)));
    }
    let ignoring_signal = start::ignoring_signal(&host.dockerd, &migration.ran);
    if !ignoring_signal.is_empty() {
        report(
            "Stopping containers that ignore their stop signal first, while the others keep running",
        );
        start::stop_all(&host.dockerd, &ignoring_signal)?;
    }
    report("Stopping Docker and its containers");
    let begun = Instant::now();
    if outlives {
        // They would write to what is moved.
        start::stop_all(&host.dockerd, &(&migration.ran - &ignoring_signal))?;
    }
    migration.dockerd.stop()?;
    if let Some(id) = start::survivor(&migration.ran) {
        let why = format!(
            "Container {id} is still running although Docker has stopped. Run `docker stop {id}` first"
        );
        return Err(AdoptError::Refused(why));
    }
    Ok((begun, None))
}

/// Undoes all steps; from then on dockerd may start.
pub(crate) fn undo_steps(migration: &Migration) -> Result<()> {
    leftovers::close(&migration.bridges)?;
    let (mut journal, mut preparation) = (migration.journal()?, migration.preparation()?);
    journal.undo(&mut |_| {})?;
    preparation.undo(&mut |_| {})?;
    migration.changes()?.close()?;
    preparation.close()?;
    journal.close()
}

/// Restarts dockerd after an attempt that was killed before it moved anything.
pub(crate) fn resume_docker(migration: &mut Migration, host: &Host, skep: &Api) -> Result<()> {
    if !migration.stops {
        return Ok(());
    }
    // skep's daemon took Docker's socket if that was free when it started.
    migration.skepd.stop()?;
    // It may be stopping still.
    migration.dockerd.stop()?;
    restart_docker(migration, host)?;
    migration.skepd.start(&migration.log("skepd"))?;
    start::wait_until_ready(skep)
}

/// Restarts dockerd and everything that ran under it.
fn restart_docker(migration: &mut Migration, host: &Host) -> Result<()> {
    start_dockerd(migration, host)?;
    start::start_all(&host.dockerd, &migration.ran);
    systemd::restart(&migration.dependents);
    Ok(())
}

/// Starts dockerd, unless it runs.
pub(crate) fn start_dockerd(migration: &mut Migration, host: &Host) -> Result<()> {
    if migration.dockerd.has_unit() {
        guard::remove(migration.dockerd.units())?;
    }
    if migration.dockerd.has_unit() || host.dockerd.get("/version").is_err() {
        if !migration.dockerd.has_unit() {
            // One that runs without its socket would keep another from starting.
            migration.dockerd.stop()?;
        }
        migration.dockerd.start(&migration.log("dockerd"))?;
        migration.save()?;
        start::wait_until_ready(&host.dockerd).map_err(|_| {
            AdoptError::Refused(format!(
                "dockerd does not respond: see `journalctl -u docker`, or {} without systemd",
                migration.log("dockerd").display()
            ))
        })?;
    }
    Ok(())
}

/// Called by skep's daemon before it reads its data root: completes a migration or rollback that a crash or reboot
/// interrupted.
///
/// # Errors
/// A file cannot be moved. The daemon must not start then: it would treat containers as half-created.
pub fn recover(skep: &Path) -> Result<()> {
    let Some(mut migration) = Migration::load(skep)? else {
        return Ok(());
    };
    let (mut journal, mut changes) = (migration.journal()?, migration.changes()?);
    if journal.returns() || !changes.is_empty() {
        changes.resume(&mut |_| {})?;
        undo_steps(&migration)?;
        if migration.dockerd.has_unit() {
            // With the guard's settings its units wait for this daemon.
            guard::remove(migration.dockerd.units())?;
        }
        // A later `skep adopt --undo` does the rest.
        migration.dockerd.start(&migration.log("dockerd"))?;
        return migration.save();
    }
    if migration.stage == Stage::Finished {
        return finishing::stay_finished(&migration).map(drop);
    }
    if migration.stage == Stage::Begun && journal.is_open() {
        journal.resume(&mut |_| {})?;
        if handover::complete_if_stopped(skep, &mut journal)? {
            leftovers::remove(&migration.bridges)?;
            overlays::remove(&migration.dockerd.exec_root())?;
        }
    }
    match migration.dockerd.has_unit() {
        true => guard::open(),
        false => Ok(()),
    }
}

/// Whether there is a blocker.
pub(crate) fn is_blocked(findings: &[Finding]) -> bool {
    findings.iter().any(|it| it.verdict == Verdict::Blocker)
}
