//! The sequence of a migration, and its automatic rollback on failure.

use std::path::Path;
use std::time::{Duration, Instant};

use skep_files::FileError;

use crate::containers::{Containers, bridges};
use crate::error::{AdoptError, Result};
use crate::finding::{Fate, Finding};
use crate::handover::{self, Handover};
use crate::host::{Api, Host, adoption};
use crate::images::Images;
use crate::meter::size;
use crate::migration::{Site, Stage};
use crate::part::Part;
use crate::purge::purged_with_docker;
use crate::swarm::Swarm;
use crate::{copies, finishing, guard, leftovers, mounts, overlays, start, systemd, tree};

/// Prints a progress message.
pub(crate) type Tell = fn(&str);

/// All parts of a migration, in order.
pub(crate) struct Parts {
    pub images: Images,
    pub swarm: Swarm,
    pub containers: Containers,
}

impl Parts {
    pub fn new(tell: Tell) -> Self {
        Self {
            images: Images::telling(tell),
            swarm: Swarm::telling(tell),
            containers: Containers::telling(tell),
        }
    }

    pub fn all(&mut self) -> [&mut dyn Part; 3] {
        [&mut self.images, &mut self.swarm, &mut self.containers]
    }

    /// What is migrated and what does not.
    pub fn survey(&mut self, host: &Host) -> Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for part in self.all() {
            findings.extend(part.survey(host)?);
        }
        findings.extend(lacking_space(host, &findings)?);
        findings.extend(purged_data_root(host));
        findings.sort_by_key(|finding| finding.fate);
        Ok(findings)
    }
}

/// Nothing moves into a directory that is deleted with Docker's packages.
fn purged_data_root(host: &Host) -> Option<Finding> {
    let purged = purged_with_docker(&host.skep)?;
    Some(Finding::hinders(
        format!(
            "skep's data root {} is in {}, which is deleted when Docker's packages are purged.",
            host.skep.display(),
            purged.display()
        ),
        "Set \"data-root\" in /etc/skep/daemon.json to a directory outside of it, and restart skep. skep's current data \
         stays in the old directory",
    ))
}

/// Says if what has to be copied does not fit.
fn lacking_space(host: &Host, findings: &[Finding]) -> Result<Option<Finding>> {
    let wanted: u64 = findings.iter().map(|it| it.copied_bytes).sum();
    let root = &host.skep;
    let disk = rustix::fs::statvfs(root).map_err(FileError::on("stat", root))?;
    // What a killed migration has copied is not copied again.
    let free = disk.f_bavail * disk.f_frsize + copies::bytes(&host.copies())?;
    Ok((wanted > free).then(|| {
        Finding::hinders(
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
pub(crate) fn adopt(site: &mut Site, host: &Host, skep: &Api, tell: Tell) -> Result<Outcome> {
    let mut parts = Parts::new(tell);
    site.save()?;
    let mut is_started = false;
    let moved = leave_docker(site, host, &mut parts, tell).and_then(|begun| {
        is_started = true;
        site.skepd.start(&site.log("skepd"))?;
        start::await_answer(skep)?;
        Ok(begun)
    });
    let begun = match moved {
        Ok(begun) => begun,
        Err(error) => {
            tell("Migration failed: rolling back to Docker");
            // It may have been started, and have failed.
            site.skepd.stop()?;
            if is_started && let Err(error) = site.skepd.run_with("--tear-down") {
                tell(&error.to_string());
            }
            undo_steps(site)?;
            restart_docker(site, host)?;
            for finding in parts.swarm.welcome_tasks(&host.dockerd, "docker") {
                tell(&finding.what);
            }
            // The record of imported images is kept, because they stay in skep's store.
            site.forget()?;
            site.skepd.start(&site.log("skepd"))?;
            return Err(error);
        }
    };
    complete(site, skep, &mut parts, Some(begun))
}

/// Starts the containers that ran before, and syncs the journal. All data is in place by now.
pub(crate) fn complete(
    site: &mut Site,
    skep: &Api,
    parts: &mut Parts,
    begun: Option<Instant>,
) -> Result<Outcome> {
    let one_by_one = handover::go_on(site, skep)?;
    let mut failed = start::start_all(skep, &site.ran);
    let pause = one_by_one.or(begun.map(|begun| begun.elapsed()));
    leftovers::close(&site.bridges)?;
    failed.extend(systemd::restart(&site.dependents));
    for part in parts.all() {
        failed.extend(part.after_start(skep)?);
    }
    site.journal()?.seal()?;
    site.stage = Stage::Moved;
    site.dependents.clear();
    site.save()?;
    tree::remove(&adoption(&site.skep).join("staging"))?;
    Ok(Outcome { pause, failed })
}

/// Moves all of Docker's data into place. Returns when the downtime began.
fn leave_docker(site: &mut Site, host: &Host, parts: &mut Parts, tell: Tell) -> Result<Instant> {
    // It reads its records when it starts. Its own containers go on.
    site.skepd.stop()?;
    tree::remove(&host.staging())?;
    let mut preparation = site.preparation()?;
    tell("Linking images while containers keep running");
    for part in parts.all() {
        let steps = part.before_stop(host)?;
        preparation.perform(steps, &mut |_| {})?;
    }
    preparation.seal()?;
    site.bridges = bridges(parts.containers.networks());
    site.ran = start::running(&host.dockerd)?;
    site.note_dependents()?;
    site.stops = true;
    site.save()?;
    if site.dockerd.has_unit() {
        guard::install(site.dockerd.units(), &site.switch())?;
    }
    parts.containers.ran.clone_from(&site.ran);
    let (begun, living) = stop_docker(site, host, parts, tell)?;
    mounts::release(&site.docker)?;
    tell("Moving container data");
    let mut steps = Vec::new();
    for part in parts.all() {
        steps.extend(part.after_stop(host)?);
    }
    match living {
        Some(living) => {
            let steps = living.plan(&site.skep, steps)?;
            site.journal()?.perform(steps, &mut |_| {})?;
        }
        None => {
            site.journal()?.perform(steps, &mut |_| {})?;
            leftovers::remove(&site.bridges)?;
            overlays::remove(&site.dockerd.exec_root())?;
        }
    }
    tell("Starting skep");
    Ok(begun)
}

/// Stops dockerd, and its containers unless they can move one after the other.
fn stop_docker(
    site: &Site,
    host: &Host,
    parts: &Parts,
    tell: Tell,
) -> Result<(Instant, Option<Handover>)> {
    let outlives = site.info["LiveRestoreEnabled"] == true;
    if outlives && !parts.containers.needs_standstill && leftovers::are_in_iptables() {
        tell("Stopping Docker; its containers keep running and are migrated one at a time");
        let living = Handover::of(&host.dockerd, &site.ran)?;
        site.dockerd.stop()?;
        return Ok((Instant::now(), Some(living)));
    }
    let deaf = start::deaf(&host.dockerd, &site.ran);
    if !deaf.is_empty() {
        tell(
            "Stopping containers that ignore their stop signal first, while the others keep running",
        );
        start::stop_all(&host.dockerd, &deaf)?;
    }
    tell("Stopping Docker and its containers");
    let begun = Instant::now();
    if outlives {
        // They would write to what is moved.
        start::stop_all(&host.dockerd, &(&site.ran - &deaf))?;
    }
    site.dockerd.stop()?;
    if let Some(id) = start::survivor(&site.ran) {
        let why = format!(
            "Container {id} is still running although Docker has stopped. Run `docker stop {id}` first"
        );
        return Err(AdoptError::Refused(why));
    }
    Ok((begun, None))
}

/// Undoes all steps; from then on dockerd may start.
pub(crate) fn undo_steps(site: &Site) -> Result<()> {
    leftovers::close(&site.bridges)?;
    let (mut journal, mut preparation) = (site.journal()?, site.preparation()?);
    journal.undo(&mut |_| {})?;
    preparation.undo(&mut |_| {})?;
    site.changes()?.close()?;
    preparation.close()?;
    journal.close()
}

/// Nothing was moved when the last attempt was killed: dockerd runs as before it.
pub(crate) fn resume_docker(site: &mut Site, host: &Host, skep: &Api) -> Result<()> {
    if !site.stops {
        return Ok(());
    }
    // skep's daemon took Docker's socket if that was free when it started.
    site.skepd.stop()?;
    // It may be stopping still.
    site.dockerd.stop()?;
    restart_docker(site, host)?;
    site.skepd.start(&site.log("skepd"))?;
    start::await_answer(skep)
}

/// Docker has everything, and runs with all that ran.
fn restart_docker(site: &mut Site, host: &Host) -> Result<()> {
    start_dockerd(site, host)?;
    start::start_all(&host.dockerd, &site.ran);
    systemd::restart(&site.dependents);
    Ok(())
}

/// Starts dockerd, unless it runs.
pub(crate) fn start_dockerd(site: &mut Site, host: &Host) -> Result<()> {
    if site.dockerd.has_unit() {
        guard::remove(site.dockerd.units())?;
    }
    if site.dockerd.has_unit() || host.dockerd.get("/version").is_err() {
        if !site.dockerd.has_unit() {
            // One that runs without its socket would keep another from starting.
            site.dockerd.stop()?;
        }
        site.dockerd.start(&site.log("dockerd"))?;
        site.save()?;
        start::await_answer(&host.dockerd).map_err(|_| {
            AdoptError::Refused(format!(
                "dockerd does not respond: see `journalctl -u docker`, or {} without systemd",
                site.log("dockerd").display()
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
pub fn settle(skep: &Path) -> Result<()> {
    let Some(mut site) = Site::load(skep)? else {
        return Ok(());
    };
    let (mut journal, mut changes) = (site.journal()?, site.changes()?);
    if journal.returns() || !changes.is_empty() {
        changes.go_on(&mut |_| {})?;
        undo_steps(&site)?;
        if site.dockerd.has_unit() {
            // With the guard's settings its units wait for this daemon.
            guard::remove(site.dockerd.units())?;
        }
        // A later `skep adopt --undo` does the rest.
        site.dockerd.start(&site.log("dockerd"))?;
        return site.save();
    }
    if site.stage == Stage::Finished {
        return finishing::stay_finished(&site).map(drop);
    }
    if site.stage == Stage::Begun && journal.is_open() {
        journal.go_on(&mut |_| {})?;
        if handover::settle(skep, &mut journal)? {
            leftovers::remove(&site.bridges)?;
            overlays::remove(&site.dockerd.exec_root())?;
        }
    }
    match site.dockerd.has_unit() {
        true => guard::open(),
        false => Ok(()),
    }
}

/// Whether there is a blocker.
pub(crate) fn is_hindered(findings: &[Finding]) -> bool {
    findings.iter().any(|it| it.fate == Fate::Hinders)
}
