//! `skep adopt --undo`: rolls back to Docker, including everything that changed since the migration.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::time::{Duration, SystemTime};

use skep_engine::adopted::AdoptedVolume;
use skep_files::FileError;

use crate::check::{self, Record, Scope};
use crate::cleanup::moved_volumes;
use crate::containers::{Rollback, SkepObjects};
use crate::error::{AdoptError, Result};
use crate::fact::{Fact, Property};
use crate::finding::Finding;
use crate::host::{Api, Host};
use crate::images::task_images;
use crate::journal::Step;
use crate::json::{entries, name, service};
use crate::migrate::{record, start_dockerd, undo_steps};
use crate::migration::Migration;
use crate::part::Part as _;
use crate::parts::{Parts, Report};
use crate::rollback_plan::{announce, is_returned, obstacles};
use crate::undo_check::{self, UndoCheck};
use crate::{copies, mounts, start, step, swarm, systemd, tree};

/// Free space needed for the journal, the restored records and dockerd's start.
const MIN_FREE_MB: u64 = 32;
/// How long dockerd's agent takes to end the attachments that it finds at its start.
const ATTACHMENT_CLEANUP: Duration = Duration::from_secs(2);
/// How often a failed start is repeated if containers use swarm networks. One attachment that times out costs two starts:
/// dockerd fails the next one with "network not found", and only then forgets the attachment.
const ATTACHMENT_RETRIES: usize = 4;

/// Rolls back. Returns findings for what Docker cannot take, and the differences that were not announced. skep's daemon runs
/// before and after, even on failure. With `force`, it goes on despite [`obstacles`].
pub(crate) fn undo(
    migration: &mut Migration,
    host: &Host,
    skep: &Api,
    force: bool,
    report: Report,
) -> Result<(Vec<Finding>, Vec<Fact>)> {
    let mut parts = Parts::new(report);
    let mut now = match (&migration.rollback, migration.journal()?.is_empty()) {
        // A previous run crashed after undoing the journal.
        (Some(known), true) => known.clone(),
        // A previous run may have crashed while it stopped containers.
        (Some(known), false) => SkepObjects::of(skep)?.running_as_in(known),
        (None, _) => SkepObjects::of(skep)?,
    };
    now.forget_assigned_addresses(&migration.skep)?;
    let mut rollback = Rollback {
        now,
        own: migration.own.clone(),
        to_start: Vec::new(),
    };
    let containers = skep.containers()?;
    parts.images.tasks = task_images::with_digests(&containers);
    if !migration.journal()?.is_empty() {
        migration.skepd.run_with("--validate")?;
        migration.dockerd.check_dockerd(&migration.skepd)?;
        Rollback::check_records(host)?;
        rollback.check_supported(host)?;
        check_steps(migration, host, &rollback, true)?;
        let obstacles = obstacles(host, skep, &containers, &parts.images.tasks)?;
        if !obstacles.is_empty() {
            let list = obstacles.join("\n  ");
            if !force {
                return Err(AdoptError::Refused(format!(
                    "Nothing has changed, because:\n  {list}\nTo roll back nevertheless, add --force"
                )));
            }
            report(&format!("Going on because of --force, although:\n  {list}"));
        }
    }
    for part in parts.all() {
        part.before_end(skep)?;
    }
    let is_copy = |step: &Step| matches!(step, Step::Place { .. });
    if migration.journal()?.steps().iter().any(is_copy) {
        // Containers then only have to be stopped for the remaining changes.
        report("Copying container data while containers keep running");
    }
    give_back_copies(migration, true)?;
    check_space(host)?;
    parts.images.users = rollback.new_containers(host);
    let announced = announce(skep, &containers, &parts.images.users, report)?;
    // An interrupted rollback has stopped containers, and has the record from before that.
    if migration.rollback.is_none() {
        migration.before = record(skep)?;
        migration.announced = announced;
        migration
            .before
            .facts
            .retain(|fact| is_returned(fact, host, &parts.images.users));
    }
    migration.rollback = Some(rollback.now.clone());
    migration.note_dependents()?;
    migration.save()?;
    // A rollback has to work without a quorum too.
    if let Err(error) = parts.swarm.protect_tasks(skep, false) {
        report(&format!(
            "Tasks of this host may start on other nodes: {error}"
        ));
    }
    report("Stopping skep and its containers");
    let running = rollback.now.running();
    let given = give_back(migration, host, &mut rollback, &mut parts, report);
    let mut findings = given.map_err(|error| {
        let error = recover(migration, skep, &running, error, report);
        for finding in parts.swarm.after_start(skep).unwrap_or_default() {
            report(&finding.what);
        }
        error
    })?;
    let since = SystemTime::now();
    migration.skepd.start(&migration.log("skepd"))?;
    start::wait_until_ready(skep)?;
    swarm::remove_tasks(skep)?;
    let own: BTreeSet<String> = running.intersection(&migration.own).cloned().collect();
    findings.extend(start::start_all(skep, &own));
    findings.extend(rollback.remove_duplicate_networks(host, skep)?);
    // Those that skep had before the migration have stayed with it.
    let kept = Record::of(skep)?.facts;
    let mut before = std::mem::take(&mut migration.before);
    before
        .facts
        .retain(|fact| !kept.contains(&fact.subject.with(Property::Exists)));
    before.retain_stored_volumes(&migration.docker);
    let compared = check::compare(
        &before,
        &migration.announced,
        &host.dockerd,
        Scope::Host,
        since,
    )?;
    check::keep_open(&migration.skep, &host.dockerd, &compared.differences)?;
    Ok((findings, compared.differences))
}

/// From skep's stop until Docker runs everything.
fn give_back(
    migration: &mut Migration,
    host: &Host,
    rollback: &mut Rollback,
    parts: &mut Parts,
    report: Report,
) -> Result<Vec<Finding>> {
    migration.skepd.stop()?;
    migration.skepd.run_with("--tear-down")?;
    if !migration.journal()?.is_empty() {
        report("Moving container data back to Docker");
        migration.paths().unlink_all()?;
        mounts::release(&migration.docker)?;
        // Containers have run since the first check.
        check_steps(migration, host, rollback, false)?;
        let steps = plan(migration, host, rollback, parts)?;
        migration.changes()?.perform(steps, &mut |_| {})?;
        undo_steps(migration)?;
    }
    report("Starting Docker");
    start_dockerd(migration, host)?;
    let mut findings = parts.images.after_return(host)?;
    findings.extend(parts.containers.after_return(host)?);
    // Without a quorum, the wait for the swarm takes a minute.
    let needs_swarm = uses_swarm_networks(&rollback.now);
    if needs_swarm {
        findings.extend(parts.swarm.after_return(host)?);
    }
    findings.extend(rollback.hand_over(host, &parts.images.by_id)?);
    let to_start: BTreeSet<String> = rollback.to_start.iter().cloned().collect();
    let mut unstarted = start::start_all(&host.dockerd, &to_start);
    for _ in 0..ATTACHMENT_RETRIES {
        if !needs_swarm || unstarted.is_empty() {
            break;
        }
        // dockerd may remove a network together with skep's old attachment to it, while a container joins it.
        std::thread::sleep(ATTACHMENT_CLEANUP);
        unstarted = start::start_all(&host.dockerd, &to_start);
    }
    findings.extend(unstarted);
    if !needs_swarm {
        findings.extend(parts.swarm.after_return(host)?);
    }
    findings.extend(systemd::restart(&migration.dependents));
    tree::remove(&host.adoption())?;
    tree::remove(&host.docker_staging())?;
    Ok(findings)
}

/// Whether a container that is not a task is on a network of the swarm.
fn uses_swarm_networks(objects: &SkepObjects) -> bool {
    let containers = objects.containers.iter().filter(|it| service(it).is_none());
    let mut networks = containers.flat_map(|it| entries(&it["NetworkSettings"]["Networks"]));
    networks.any(|(used, _)| !objects.networks.iter().any(|it| name(it) == used))
}

/// Starts skep again after a failure, with the containers that it still has. Returns the error to report.
fn recover(
    migration: &mut Migration,
    skep: &Api,
    running: &BTreeSet<String>,
    error: AdoptError,
    report: Report,
) -> AdoptError {
    let mut restart = || -> Result<&str> {
        let has_returned = migration.has_returned()?;
        if !has_returned {
            report("Rollback failed: restarting skep");
        } else if !migration.journal()?.is_empty() {
            // The daemon would fail at the same step.
            migration.changes()?.resume(&mut |_| {})?;
            undo_steps(migration)?;
        }
        migration.skepd.start(&migration.log("skepd"))?;
        start::wait_until_ready(skep)?;
        if has_returned {
            start::start_all(skep, &(running & &migration.own));
            return Ok(
                "Docker has its data. Fix this, and run `skep adopt --undo` again for the rest",
            );
        }
        for finding in start::start_all(skep, running) {
            report(&finding.what);
        }
        systemd::restart(&std::mem::take(&mut migration.dependents));
        migration.rollback = None;
        migration.save()?;
        Ok("skep still has everything")
    };
    AdoptError::Refused(match restart() {
        Ok(state) => format!("{error}\n{state}"),
        Err(second) => format!(
            "{error}\nRecovery failed: {second}\nFix this, start skep's daemon, and run `skep adopt --undo` again"
        ),
    })
}

/// Names everything that is in the way. `runs` says whether skep's containers and their mounts are still there.
fn check_steps(migration: &Migration, host: &Host, rollback: &Rollback, runs: bool) -> Result<()> {
    let mut steps = migration.preparation()?.steps().to_vec();
    steps.extend_from_slice(migration.journal()?.steps());
    let moved = moved_volumes(&migration.skep, &steps);
    let mut released = vec![migration.skep.join("containers")];
    let mut problems = Vec::new();
    for volume in &rollback.now.volumes {
        let name = volume["Name"].as_str().unwrap_or_default();
        if volume["Options"]
            .as_object()
            .is_some_and(|it| !it.is_empty())
        {
            released.push(migration.skep.join("volumes").join(name));
        }
        let [old, new] =
            [&migration.docker, &migration.skep].map(|it| it.join("volumes").join(name));
        if step::leads_to(&old, &new)
            || moved.contains_key(OsStr::new(name))
            || migration.own.contains(name)
        {
            continue;
        }
        // A new volume would stay with skep if Docker seemed to have it.
        let place = migration.docker.join(AdoptedVolume::data(name));
        match undo_check::vacant(&place) {
            Ok(()) if !runs => tree::remove(&place)?,
            vacant => problems.extend(vacant.err().map(|error| error.to_string())),
        }
    }
    let released = if runs { &released[..] } else { &[] };
    problems.extend(UndoCheck::new(&steps, &host.staging(), released).problems());
    match problems.is_empty() {
        true => Ok(()),
        false => Err(AdoptError::Refused(format!(
            "The migration cannot be rolled back yet:\n  {}",
            problems.join("\n  ")
        ))),
    }
}

/// What changes in Docker's files before the migration's steps are undone. Everything that needs much space is written
/// here, while skep can still be restarted.
fn plan(
    migration: &Migration,
    host: &Host,
    rollback: &Rollback,
    parts: &mut Parts,
) -> Result<Vec<Step>> {
    tree::remove(&host.staging())?;
    tree::remove(&host.docker_staging())?;
    give_back_copies(migration, false)?;
    let mut steps = rollback.steps(host)?;
    for part in parts.all() {
        steps.extend(part.before_return(host)?);
    }
    check_space(host)?;
    Ok(steps)
}

/// Brings what has changed in copies to Docker's folders. `runs` says whether containers write meanwhile.
fn give_back_copies(migration: &Migration, runs: bool) -> Result<()> {
    let journal = migration.journal()?;
    for step in journal.steps() {
        let Step::Place { copy, to } = step else {
            continue;
        };
        let folder = step::current_path(journal.steps(), &copies::source_folder(copy)?);
        match copies::give_back_to(&folder, copy, to, runs) {
            // The user has removed it.
            Err(error) if error.is_missing() => {}
            done => done?,
        }
    }
    Ok(())
}

/// Once the first step is undone, neither engine runs until the last one is.
fn check_space(host: &Host) -> Result<()> {
    for root in [&host.docker, &host.skep] {
        let disk = rustix::fs::statvfs(root).map_err(FileError::on("stat", root))?;
        let free_mb = disk.f_bfree.saturating_mul(disk.f_frsize) >> 20;
        if free_mb < MIN_FREE_MB {
            return Err(AdoptError::Refused(format!(
                "{} has {free_mb} MB free, and the rollback needs {MIN_FREE_MB} MB: free up space and try again",
                root.display()
            )));
        }
    }
    Ok(())
}
