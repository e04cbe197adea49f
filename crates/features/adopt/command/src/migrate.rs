//! The sequence of a migration, and its automatic rollback on failure.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use crate::check::{self, Record, Scope};
use crate::containers::{REMOVED_VOLUMES, bridges, local_networks};
use crate::error::{AdoptError, Result};
use crate::fact::{Fact, Subject};
use crate::finding::{Finding, Verdict};
use crate::handover::{self, Handover};
use crate::host::{Api, Host, adoption};
use crate::migration::{Migration, Stage};
use crate::parts::{Parts, Report};
use crate::step::Step;
use crate::{finishing, guard, leftovers, mounts, overlays, settings, start, systemd, tree};

pub(crate) struct Outcome {
    /// The longest downtime of a container; unknown after a crash.
    pub pause: Option<Duration>,
    /// Containers and tasks that were not serving yet after that time.
    pub late: BTreeSet<Subject>,
    /// What worked before and no longer does, although the plan has not announced that.
    pub differences: Vec<Fact>,
    /// Containers that did not start, and other remaining problems.
    pub failed: Vec<Finding>,
}

/// Migrates everything. Rolls back to dockerd if something fails before skep has the containers.
pub(crate) fn adopt(
    migration: &mut Migration,
    host: &Host,
    skep: &Api,
    named: &[Finding],
    report: Report,
) -> Result<Outcome> {
    let mut parts = Parts::new(report);
    migration.announced = named
        .iter()
        .flat_map(|finding| finding.announced.clone())
        .collect();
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
    let since = SystemTime::now();
    let one_by_one = handover::resume(migration, skep)?;
    // Containers on the swarm's networks cannot start while the manager is locked.
    parts.swarm.unlock(skep)?;
    let mut unstarted = start::start_all(skep, &migration.ran);
    let started = Instant::now();
    let pause = one_by_one.or(begun.map(|begun| begun.elapsed()));
    leftovers::close(&migration.bridges)?;
    let mut failed = Vec::from_iter(guard::activate(migration.dockerd.units())?);
    failed.extend(systemd::restart(&migration.dependents));
    for part in parts.all() {
        failed.extend(part.after_start(skep)?);
    }
    if !unstarted.is_empty() {
        // The swarm may have been electing a leader.
        unstarted = start::start_all(skep, &migration.ran);
    }
    failed.extend(unstarted);
    migration.before.retain_stored(&migration.docker);
    let compared = check::compare(
        &migration.before,
        &migration.announced,
        skep,
        Scope::Host,
        since,
    )?;
    check::keep_open(&migration.skep, skep, &compared.differences)?;
    migration.journal()?.seal()?;
    migration.stage = Stage::Moved;
    migration.before = Record::default();
    migration.dependents.clear();
    migration.save()?;
    tree::remove(&adoption(&migration.skep).join("staging"))?;
    Ok(Outcome {
        pause: pause.map(|pause| pause + (compared.back_at - started)),
        late: compared.late,
        differences: compared.differences,
        failed,
    })
}

/// What works on the host while `engine` has its containers.
pub(crate) fn record(engine: &Api) -> Result<Record> {
    let mut record = Record::of(engine)?;
    let bridges = bridges(&local_networks(engine)?);
    record.add_firewall_rules(leftovers::operators_rules(&bridges)?);
    Ok(record)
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
    // Some of the tasks leave the host before the rest is recorded.
    let first_tasks = Record::of_swarm(&host.dockerd)?;
    let mut preparation = migration.preparation()?;
    report("Linking images while containers keep running");
    for part in parts.all() {
        let steps = part.before_stop(host)?;
        preparation.perform(steps, &mut |_| {})?;
    }
    preparation.seal()?;
    migration.bridges = bridges(parts.containers.networks());
    migration.before = record(&host.dockerd)?;
    migration.before.add_running_tasks(first_tasks);
    let tasks_stopped = parts.swarm.protect_tasks(&host.dockerd, true)?;
    migration.ran = start::running(&host.dockerd)?;
    migration.before.retain_running(&migration.ran);
    migration.note_dependents()?;
    migration.stops = true;
    migration.save()?;
    if migration.dockerd.has_unit() {
        guard::install(migration.dockerd.units(), &migration.switch())?;
    }
    parts.containers.ran.clone_from(&migration.ran);
    let (begun, live) = stop_docker(migration, host, parts, report)?;
    // What dockerd has removed at its stop was its own, whatever form it had. A thread keeps this out of the downtime.
    let remaining_rules = std::thread::spawn(leftovers::all_rules);
    if live.is_none() {
        mounts::release_containers(&migration.docker)?;
    }
    mounts::release(&migration.docker)?;
    report("Moving container data");
    let mut steps = vec![
        migration.paths().record()?,
        settings::step(&migration.skep, &migration.flags)?,
    ];
    if let Some(id) = migration.info["ID"].as_str() {
        steps.push(Step::write(migration.skep.join("engine-id"), id, 0o600)?);
    }
    for part in parts.all() {
        steps.extend(part.after_stop(host)?);
    }
    if let Ok(rules) = remaining_rules.join() {
        migration.before.retain_firewall_rules(&rules);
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
    Ok(tasks_stopped.unwrap_or(begun))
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
    guard::deactivate(migration.dockerd.units())?;
    migration.paths().unlink_all()?;
    leftovers::close(&migration.bridges)?;
    let (mut journal, mut preparation) = (migration.journal()?, migration.preparation()?);
    journal.undo(&mut |_| {})?;
    preparation.undo(&mut |_| {})?;
    migration.changes()?.close()?;
    // dockerd would list it as a volume.
    tree::remove(&migration.docker.join(REMOVED_VOLUMES))?;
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
