//! `skep adopt --undo`: rolls back to Docker, including everything that changed since the migration.

use std::collections::BTreeSet;
use std::ffi::OsStr;

use skep_engine::adopted::AdoptedVolume;
use skep_files::FileError;

use crate::cleanup::moved_volumes;
use crate::containers::{Returning, SkepObjects};
use crate::error::{AdoptError, Result};
use crate::finding::Finding;
use crate::host::{Api, Host};
use crate::journal::Step;
use crate::migrate::{Parts, Tell, start_dockerd, undo_steps};
use crate::migration::Site;
use crate::undo_check::{self, UndoCheck};
use crate::{copies, mounts, start, step, swarm, systemd, tree};

/// Free space needed for the journal, the restored records and dockerd's start.
const ROOM_MB: u64 = 32;

/// Rolls back, and returns findings for what Docker cannot take. skep's daemon runs before and after, even on failure.
pub(crate) fn undo(site: &mut Site, host: &Host, skep: &Api, tell: Tell) -> Result<Vec<Finding>> {
    let mut parts = Parts::new(tell);
    let now = match (&site.returning, site.journal()?.is_empty()) {
        // A crash came after that.
        (Some(known), true) => known.clone(),
        // It may have come while containers were being stopped.
        (Some(known), false) => SkepObjects::of(skep)?.running_as_in(known),
        (None, _) => SkepObjects::of(skep)?,
    };
    let mut returning = Returning {
        now,
        own: site.own.clone(),
        to_start: Vec::new(),
    };
    if !site.journal()?.is_empty() {
        site.skepd.run_with("--validate")?;
        site.dockerd.check_dockerd(&site.skepd)?;
        Returning::check_records(host)?;
        check_steps(site, host, &returning, true)?;
    }
    for part in parts.all() {
        part.before_end(skep)?;
    }
    let is_copy = |step: &Step| matches!(step, Step::Place { .. });
    if site.journal()?.steps().iter().any(is_copy) {
        // Containers then only have to be stopped for the remaining changes.
        tell("Copying container data while containers keep running");
    }
    give_back_copies(site, true)?;
    check_room(host)?;
    site.returning = Some(returning.now.clone());
    site.note_dependents()?;
    site.save()?;
    tell("Stopping skep and its containers");
    let running = returning.now.running();
    let given = give_back(site, host, &mut returning, &mut parts, tell);
    let mut findings = given.map_err(|error| recover(site, skep, &running, error, tell))?;
    site.skepd.start(&site.log("skepd"))?;
    start::await_answer(skep)?;
    swarm::remove_tasks(skep)?;
    let own: BTreeSet<String> = running.intersection(&site.own).cloned().collect();
    findings.extend(start::start_all(skep, &own));
    Ok(findings)
}

/// From skep's stop until Docker runs everything.
fn give_back(
    site: &mut Site,
    host: &Host,
    returning: &mut Returning,
    parts: &mut Parts,
    tell: Tell,
) -> Result<Vec<Finding>> {
    site.skepd.stop()?;
    site.skepd.run_with("--tear-down")?;
    if !site.journal()?.is_empty() {
        tell("Moving container data back to Docker");
        mounts::release(&site.docker)?;
        // Containers have run since the first check.
        check_steps(site, host, returning, false)?;
        let steps = plan(site, host, returning, parts)?;
        site.changes()?.perform(steps, &mut |_| {})?;
        undo_steps(site)?;
    }
    tell("Starting Docker");
    start_dockerd(site, host)?;
    let mut findings = Vec::new();
    for part in parts.all() {
        findings.extend(part.after_return(host)?);
    }
    findings.extend(returning.hand_over(host)?);
    let to_start: BTreeSet<String> = returning.to_start.iter().cloned().collect();
    findings.extend(start::start_all(&host.dockerd, &to_start));
    findings.extend(systemd::restart(&site.dependents));
    tree::remove(&host.adoption())?;
    tree::remove(&host.docker_staging())?;
    Ok(findings)
}

/// Starts skep again after a failure, with the containers that it still has. Returns the error to report.
fn recover(
    site: &mut Site,
    skep: &Api,
    running: &BTreeSet<String>,
    error: AdoptError,
    tell: Tell,
) -> AdoptError {
    let mut restart = || -> Result<&str> {
        let has_returned = site.has_returned()?;
        if !has_returned {
            tell("Rollback failed: restarting skep");
        } else if !site.journal()?.is_empty() {
            // The daemon would fail at the same step.
            site.changes()?.go_on(&mut |_| {})?;
            undo_steps(site)?;
        }
        site.skepd.start(&site.log("skepd"))?;
        start::await_answer(skep)?;
        if has_returned {
            start::start_all(skep, &(running & &site.own));
            return Ok(
                "Docker has its data. Fix this, and run `skep adopt --undo` again for the rest",
            );
        }
        for finding in start::start_all(skep, running) {
            tell(&finding.what);
        }
        systemd::restart(&std::mem::take(&mut site.dependents));
        site.returning = None;
        site.save()?;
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
fn check_steps(site: &Site, host: &Host, returning: &Returning, runs: bool) -> Result<()> {
    let mut steps = site.preparation()?.steps().to_vec();
    steps.extend_from_slice(site.journal()?.steps());
    let moved = moved_volumes(&site.skep, &steps);
    let mut released = vec![site.skep.join("containers")];
    let mut problems = Vec::new();
    for volume in &returning.now.volumes {
        let name = volume["Name"].as_str().unwrap_or_default();
        if volume["Options"]
            .as_object()
            .is_some_and(|it| !it.is_empty())
        {
            released.push(site.skep.join("volumes").join(name));
        }
        if moved.contains_key(OsStr::new(name)) || site.own.contains(name) {
            continue;
        }
        // A new volume would stay with skep if Docker seemed to have it.
        let place = site.docker.join(AdoptedVolume::data(name));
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
fn plan(site: &Site, host: &Host, returning: &Returning, parts: &mut Parts) -> Result<Vec<Step>> {
    tree::remove(&host.staging())?;
    tree::remove(&host.docker_staging())?;
    give_back_copies(site, false)?;
    let mut steps = returning.steps(host)?;
    for part in parts.all() {
        steps.extend(part.before_return(host)?);
    }
    check_room(host)?;
    Ok(steps)
}

/// Brings what has changed in copies to Docker's folders. `runs` says whether containers write meanwhile.
fn give_back_copies(site: &Site, runs: bool) -> Result<()> {
    let journal = site.journal()?;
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
fn check_room(host: &Host) -> Result<()> {
    for root in [&host.docker, &host.skep] {
        let disk = rustix::fs::statvfs(root).map_err(FileError::on("stat", root))?;
        let free_mb = disk.f_bfree.saturating_mul(disk.f_frsize) >> 20;
        if free_mb < ROOM_MB {
            return Err(AdoptError::Refused(format!(
                "{} has {free_mb} MB free, and the rollback needs {ROOM_MB} MB: free up space and try again",
                root.display()
            )));
        }
    }
    Ok(())
}
