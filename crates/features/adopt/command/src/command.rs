//! The `skep adopt` command: its flags, prompts and output.

use std::path::{Path, PathBuf};

use rustix::process::geteuid;
use skep_cli::{Arity, Command, Context, Matches};
use skep_client::CliError;
use tokio::runtime::Handle;

use crate::binds::{self, Bind};
use crate::cleanup::Cleanup;
use crate::containers::left_behind;
use crate::daemon::Daemon;
use crate::error::{AdoptError, Result};
use crate::host::{Api, Host};
use crate::migrate::{self, Outcome};
use crate::migration::{Migration, Stage};
use crate::output::{show, show_cleanup, show_differences};
use crate::parts::Parts;
use crate::{check, discovery, finishing, fleet, guard, lock, rollback, settings, start, systemd};

/// The commands that this crate adds to the CLI.
pub const COMMANDS: &[Command] = &[Command {
    path: "adopt",
    aliases: &[],
    usage: "[OPTIONS]",
    about: "Migrate this host from Docker: images, containers, volumes, networks",
    arity: Arity::None,
    stops_at_argument: false,
    flags: "--accept\n--accept-loss list\n--docker-host string=unix:///var/run/docker.sock\n--dry-run\n--finish\n-f, --force\n--swarm\n--undo",
    run: |context, matches| Box::pin(run(context, matches)),
}];

async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    if !geteuid().is_root() {
        return Err(CliError::new("skep adopt must be run as root"));
    }
    let flags = ["dry-run", "undo", "finish", "accept"].map(|name| matches.flag(name));
    if flags.iter().filter(|given| **given).count() > 1 {
        return Err(CliError::new(
            "--accept, --dry-run, --undo and --finish are mutually exclusive",
        ));
    }
    let [dry_run, undo, finish, accept] = flags;
    let swarm = matches.flag("swarm");
    if swarm && (undo || finish || accept) {
        return Err(CliError::new(
            "--accept, --undo and --finish cannot be used with --swarm: run them on each host",
        ));
    }
    let address = matches.text("docker-host").to_owned();
    let (client, runtime) = (context.client.another(), Handle::current());
    let force = matches.flag("force");
    let losses = matches.list("accept-loss").to_vec();
    // The migration blocks on files and processes.
    let done = skep_async::spawn_blocking(move || {
        let skep = Api::new(client, runtime.clone());
        let _lock = lock::take(&skep.socket()?)?;
        let root = skep_root(&skep)?;
        if accept {
            return accept_differences(&skep, &root);
        }
        let migration = Migration::load(&root)?;
        if swarm {
            let is_migrated = migration
                .as_ref()
                .is_some_and(|migration| migration.stage != Stage::Begun);
            let dockerd = discovery::dockerd(&address, runtime.clone());
            let engine = if is_migrated { &skep } else { &dockerd };
            if dry_run {
                fleet::survey_others(engine, &losses, report)?;
            } else {
                let differences = fleet::migrate_others(engine, &root, &losses, report)?;
                if !differences.is_empty() {
                    show_differences(&differences);
                    return refuse(
                        "The remaining hosts were not migrated: run the command again to continue",
                    );
                }
            }
            if is_migrated {
                return Ok(());
            }
            report("This host:");
        }
        match (dry_run, undo, finish) {
            (_, true, _) => roll_back(migration, &skep, runtime, force),
            (_, _, true) => end(migration, &skep, runtime, force, &losses),
            _ => adopt(migration, &skep, root, &address, runtime, dry_run, &losses),
        }
    });
    let done = done
        .await
        .map_err(|error| CliError::new(error.to_string()))?;
    done.map_err(|error| CliError::new(error.to_string()))
}

/// The data root of skep's daemon. Starts the daemon through systemd if needed.
fn skep_root(skep: &Api) -> Result<PathBuf> {
    if skep.get("/version").is_err() && systemd::is_init() {
        systemd::ctl(&["start", "skep.socket", "skep.service"])?;
        start::wait_until_ready(skep)?;
    }
    if skep.get("/version").is_err() {
        refuse(
            "skep's daemon does not answer. An interrupted migration leaves it stopped: start it as before, and run this again",
        )?;
    }
    discovery::data_root(skep)
}

fn adopt(
    known: Option<Migration>,
    skep: &Api,
    root: PathBuf,
    address: &str,
    runtime: Handle,
    dry_run: bool,
    losses: &[String],
) -> Result<()> {
    let dockerd = discovery::dockerd(address, runtime.clone());
    let was_interrupted = known.is_some();
    if let Some(mut migration) = known {
        if migration.stage != Stage::Begun {
            return refuse(
                "This host is already migrated. `skep adopt --undo` rolls back to Docker",
            );
        }
        // The daemon may have been restarted since.
        let skepd = Daemon::serving(&skep.socket()?, "skep")?;
        if !migration.journal()?.is_empty() {
            if dry_run {
                return refuse("A migration was interrupted: run `skep adopt` to complete it");
            }
            migration.skepd = skepd;
            report("Resuming the interrupted migration");
            let outcome = migrate::complete(&mut migration, skep, &mut Parts::new(report), None)?;
            return conclude(&outcome);
        }
        if !dry_run {
            migration.skepd = skepd;
            let host = migration.host(discovery::dockerd(address, runtime.clone()));
            migrate::resume_docker(&mut migration, &host, skep)?;
        }
    }
    let mut migration = discovery::migration(skep, root, &dockerd, address)?;
    let host = migration.host(dockerd);
    let mut findings = Parts::new(report).survey(&host)?;
    findings.extend(settings::survey(&mut migration, &host.dockerd, skep)?);
    findings.extend(discovery::start_by_others(&migration.dockerd));
    findings.iter_mut().for_each(|it| it.accept_loss(losses));
    show(&findings);
    let is_blocked = migrate::is_blocked(&findings);
    if dry_run && !is_blocked {
        let summary = migrate::record(&host.dockerd)?.summary();
        if !summary.is_empty() {
            println!("To be checked afterwards:\n  {summary}.");
        }
        println!(
            "\nContainers will be down for their own stop and start, plus about 2 seconds and any wait for the swarm.\n\
             Docker's data is kept until `skep adopt --finish`. Nothing has changed yet."
        );
        return Ok(());
    }
    if is_blocked {
        return refuse("Nothing has changed. Fix the blockers listed above and try again");
    }
    let outcome = migrate::adopt(&mut migration, &host, skep, &findings, report)?;
    if was_interrupted {
        report("The downtime below does not include any that the interrupted run has caused");
    }
    conclude(&outcome)
}

fn roll_back(migration: Option<Migration>, skep: &Api, runtime: Handle, force: bool) -> Result<()> {
    let Some(mut migration) = migration else {
        return refuse("This host was not migrated from Docker");
    };
    if migration.stage == Stage::Finished {
        return refuse("Cannot roll back: Docker's data has been removed");
    }
    if !guard::is_docker_installed(migration.dockerd.command.first()) {
        return refuse(
            "Docker is not installed: install its packages first. It will not start until it has its data back",
        );
    }
    if !migration.docker.join("containers").exists() {
        let why = format!(
            "Cannot roll back: Docker's data in {} has been removed",
            migration.docker.display()
        );
        return refuse(&why);
    }
    migration.skepd = Daemon::serving(&skep.socket()?, "skep")?;
    let host = migration.host(discovery::dockerd(&migration.docker_host, runtime));
    let (findings, differences) = rollback::undo(&mut migration, &host, skep, force, report)?;
    show(&findings);
    show_differences(&differences);
    if !findings.is_empty() || !differences.is_empty() {
        return refuse("Docker runs again, but with the problems listed above");
    }
    println!("Docker runs again, with all data written since the migration.");
    Ok(())
}

fn end(
    migration: Option<Migration>,
    skep: &Api,
    runtime: Handle,
    force: bool,
    losses: &[String],
) -> Result<()> {
    // An interrupted `--finish` is resumed.
    let Some(mut migration) = migration.filter(|migration| migration.stage != Stage::Begun) else {
        return refuse("There is no migration to finish");
    };
    if migration.has_returned()? {
        return refuse("A rollback to Docker has started: run `skep adopt --undo` to complete it");
    }
    let host = migration.host(discovery::dockerd(&migration.docker_host, runtime));
    let (stayed, _) = left_behind(&host)?;
    if stayed.iter().any(|name| !losses.contains(name)) {
        return refuse(&format!(
            "These containers were not migrated, and their files would be removed with Docker's data: {}. \
             To accept that, add --accept-loss {}",
            stayed.join(", "),
            stayed.join(" --accept-loss ")
        ));
    }
    for difference in skep.wait(check::open_differences(migration.skep.clone())) {
        println!("A difference from the migration is still there: {difference}.");
    }
    if !force && !confirm(&plan_cleanup(&migration, &host, skep)?.0)? {
        return Ok(());
    }
    // Files and containers may have been added while the prompt was waiting.
    let (cleanup, binds) = plan_cleanup(&migration, &host, skep)?;
    finishing::finish(&mut migration, &cleanup)?;
    show_cleanup(&cleanup, "Removed", "Kept");
    if let Some(warning) = finishing::purge_warning(&migration, &cleanup, &binds) {
        println!("{warning}");
    }
    let containerd = migration.containerd.as_ref();
    if let Some(root) = containerd.filter(|root| !root.starts_with(&migration.docker)) {
        println!(
            "{} belongs to containerd and is removed with its package.",
            root.display()
        );
    }
    if finishing::stay_finished(&migration)? {
        println!("{}", finishing::what_holds(&migration));
    }
    Ok(())
}

/// What `--finish` would do now, and what containers and volumes mount.
fn plan_cleanup(migration: &Migration, host: &Host, skep: &Api) -> Result<(Cleanup, Vec<Bind>)> {
    let (_, mut binds) = left_behind(host)?;
    binds.extend(binds::all(skep)?);
    let aliases = migration.paths().aliases()?;
    binds.retain(|bind| aliases.iter().all(|(old, _)| *old != bind.source));
    let cleanup = Cleanup::plan(
        &migration.docker,
        &migration.skep,
        migration.journal()?.steps(),
        &binds,
    )?;
    Ok((cleanup, binds))
}

/// Lists what will be removed and kept, and asks for confirmation.
fn confirm(cleanup: &Cleanup) -> Result<bool> {
    show_cleanup(cleanup, "Will remove", "Will keep");
    println!("After this you cannot roll back to Docker.");
    eprint!("Are you sure you want to continue? [y/N] ");
    let answer = std::io::stdin().lines().next().and_then(Result::ok);
    let answer = answer.ok_or_else(|| {
        AdoptError::Refused("no answer on standard input: use --force".to_owned())
    })?;
    Ok(answer.trim().eq_ignore_ascii_case("y"))
}

fn refuse(why: &str) -> Result<()> {
    Err(AdoptError::Refused(why.to_owned()))
}

fn report(text: &str) {
    println!("{text}");
}

fn conclude(outcome: &Outcome) -> Result<()> {
    show(&outcome.failed);
    show_differences(&outcome.differences);
    if let Some(pause) = outcome.pause.filter(|_| !outcome.late.is_empty()) {
        println!(
            "Not serving on this host yet after {} seconds: {}.",
            pause.as_secs(),
            Vec::from_iter(outcome.late.iter().map(ToString::to_string)).join(", ")
        );
    } else if let Some(pause) = outcome.pause {
        println!(
            "Containers were down for up to {:.1} seconds, including their own stop and start.",
            pause.as_secs_f64()
        );
    }
    println!(
        "This host runs skep. Docker's data is kept: `skep adopt --undo` rolls back, `skep adopt --finish` removes it."
    );
    match outcome.failed.is_empty() && outcome.differences.is_empty() {
        true => Ok(()),
        false => refuse("The migration has problems that the dry run did not name: see above"),
    }
}

fn accept_differences(skep: &Api, root: &Path) -> Result<()> {
    let differences = skep.wait(check::open_differences(root.to_owned()));
    check::accept(root)?;
    if differences.is_empty() {
        println!("There are no differences to accept.");
    }
    for difference in differences {
        println!("Accepted: {difference}.");
    }
    Ok(())
}
