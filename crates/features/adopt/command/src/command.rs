//! `skep adopt` on the command line.

use std::path::PathBuf;

use rustix::process::geteuid;
use skep_cli::{Arity, Command, Context, Echo, Matches, prompt};
use skep_client::CliError;
use tokio::runtime::Handle;

use crate::binds::{self, Bind};
use crate::cleanup::Cleanup;
use crate::containers::left_behind;
use crate::daemon::Daemon;
use crate::error::{AdoptError, Result};
use crate::finding::{Fate, Finding};
use crate::host::{Api, Host};
use crate::moving::{self, Outcome, Parts};
use crate::site::{Site, Stage};
use crate::{discovery, finishing, fleet, guard, start, systemd, turn, undoing};

/// What the command line has for the move.
pub const COMMANDS: &[Command] = &[Command {
    path: "adopt",
    aliases: &[],
    usage: "[OPTIONS]",
    about: "Take over this host from Docker: images, containers, volumes, networks",
    arity: Arity::None,
    stops_at_argument: false,
    flags: "--docker-host string=unix:///var/run/docker.sock\n--dry-run\n--finish\n-f, --force\n--swarm\n--undo",
    run: |context, matches| Box::pin(run(context, matches)),
}];

async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    if !geteuid().is_root() {
        return Err(CliError::new("skep adopt has to be run by root"));
    }
    let flags = ["dry-run", "undo", "finish"].map(|name| matches.flag(name));
    if flags.iter().filter(|given| **given).count() > 1 {
        return Err(CliError::new(
            "--dry-run, --undo and --finish exclude each other",
        ));
    }
    let [dry_run, undo, finish] = flags;
    let swarm = matches.flag("swarm");
    if swarm && (undo || finish) {
        return Err(CliError::new(
            "--undo and --finish are for each host on its own, without --swarm",
        ));
    }
    let address = matches.text("docker-host").to_owned();
    let (client, runtime) = (context.client.another(), Handle::current());
    let force = matches.flag("force");
    // It waits for files and processes.
    let done = tokio::task::spawn_blocking(move || {
        let skep = Api::new(client, runtime.clone());
        let _turn = turn::take(&discovery::socket(&skep)?)?;
        let root = skep_root(&skep)?;
        let site = Site::load(&root)?;
        if swarm {
            let has_moved = site.as_ref().is_some_and(|site| site.stage != Stage::Begun);
            let dockerd = discovery::dockerd(&address, runtime.clone());
            let engine = if has_moved { &skep } else { &dockerd };
            match dry_run {
                true => fleet::survey_others(engine, say)?,
                false => fleet::move_others(engine, say)?,
            }
            if has_moved {
                return Ok(());
            }
        }
        match (dry_run, undo, finish) {
            (_, true, _) => go_back(site, &skep, runtime),
            (_, _, true) => end(site, &skep, runtime, force),
            _ => adopt(site, &skep, root, &address, runtime, dry_run),
        }
    });
    let done = done
        .await
        .map_err(|error| CliError::new(error.to_string()))?;
    done.map_err(|error| CliError::new(error.to_string()))
}

/// The data root of skep's daemon, which is started if systemd can.
fn skep_root(skep: &Api) -> Result<PathBuf> {
    if skep.get("/version").is_err() && systemd::lives() {
        systemd::ctl(&["start", "skep.socket", "skep.service"])?;
        start::await_answer(skep)?;
    }
    discovery::data_root(skep)
}

fn adopt(
    known: Option<Site>,
    skep: &Api,
    root: PathBuf,
    address: &str,
    runtime: Handle,
    dry_run: bool,
) -> Result<()> {
    let dockerd = discovery::dockerd(address, runtime.clone());
    if let Some(mut site) = known {
        if site.stage != Stage::Begun {
            return refuse(
                "This host has moved in already. `skep adopt --undo` goes back to Docker",
            );
        }
        // It was started anew since.
        let skepd = Daemon::serving(&discovery::socket(skep)?, "skep")?;
        if !site.journal()?.is_empty() {
            site.skepd = skepd;
            say("Going on where the last move broke off");
            let outcome = moving::complete(&mut site, skep, &mut Parts::new(say), None)?;
            return conclude(&outcome);
        }
        if !dry_run {
            site.skepd = skepd;
            let host = site.host(discovery::dockerd(address, runtime.clone()));
            moving::resume_docker(&mut site, &host, skep)?;
        }
    }
    let mut site = discovery::site(skep, root, &dockerd, address)?;
    let host = site.host(dockerd);
    let mut findings = Parts::new(say).survey(&host)?;
    findings.extend(discovery::settings(&site.dockerd.command));
    findings.extend(discovery::start_by_others(&site.dockerd));
    show(&findings);
    let is_hindered = moving::is_hindered(&findings);
    if dry_run && !is_hindered {
        println!(
            "\nContainers stand still for their own stop and start, and about 2 seconds more. Docker's data stay until\n\
             `skep adopt --finish`. Nothing has changed yet."
        );
        return Ok(());
    }
    if is_hindered {
        return refuse("Nothing has changed. Settle the first points of the list, and try again");
    }
    let outcome = moving::adopt(&mut site, &host, skep, say)?;
    conclude(&outcome)
}

fn go_back(site: Option<Site>, skep: &Api, runtime: Handle) -> Result<()> {
    let Some(mut site) = site else {
        return refuse("This host has not moved in from Docker");
    };
    if site.stage == Stage::Finished {
        return refuse("Docker's data are removed: there is no way back");
    }
    if !guard::is_docker_installed(site.dockerd.command.first()) {
        return refuse(
            "Docker is not installed: install its packages first. It does not start before it has its data",
        );
    }
    if !site.docker.join("containers").exists() {
        let why = format!(
            "Docker's data in {} are removed: there is no way back",
            site.docker.display()
        );
        return refuse(&why);
    }
    site.skepd = Daemon::serving(&discovery::socket(skep)?, "skep")?;
    let host = site.host(discovery::dockerd(&site.docker_host, runtime));
    let findings = undoing::undo(&mut site, &host, skep, say)?;
    show(&findings);
    println!("Docker runs again, with everything that was written since.");
    Ok(())
}

fn end(site: Option<Site>, skep: &Api, runtime: Handle, force: bool) -> Result<()> {
    // One that was broken off goes on.
    let Some(mut site) = site.filter(|site| site.stage != Stage::Begun) else {
        return refuse("There is no move to finish");
    };
    if site.has_returned()? {
        return refuse(
            "Docker has its data back, or gets them: `skep adopt --undo` completes that",
        );
    }
    let host = site.host(discovery::dockerd(&site.docker_host, runtime));
    let (stayed, _) = left_behind(&host)?;
    if !stayed.is_empty() {
        println!(
            "These containers stayed with Docker, and go with its data: {}.",
            stayed.join(", ")
        );
    }
    if !force && !confirm(&plan_cleanup(&site, &host, skep)?.0)? {
        return Ok(());
    }
    // Files and containers may have been added while the question was open.
    let (cleanup, binds) = plan_cleanup(&site, &host, skep)?;
    finishing::finish(&mut site, &cleanup)?;
    show_cleanup(&cleanup, "Removed", "Kept");
    if let Some(warning) = finishing::purge_warning(&site, &cleanup, &binds) {
        println!("{warning}");
    }
    let containerd = site.containerd.as_ref();
    if let Some(root) = containerd.filter(|root| !root.starts_with(&site.docker)) {
        println!(
            "{} belongs to containerd: it goes with its package.",
            root.display()
        );
    }
    if finishing::stay_finished(&site)? {
        println!("{}", finishing::what_holds(&site));
    }
    Ok(())
}

/// What `--finish` would do now, and what containers and volumes mount.
fn plan_cleanup(site: &Site, host: &Host, skep: &Api) -> Result<(Cleanup, Vec<Bind>)> {
    let (_, mut binds) = left_behind(host)?;
    binds.extend(binds::all(skep)?);
    let cleanup = Cleanup::plan(&site.docker, &site.skep, site.journal()?.steps(), &binds)?;
    Ok((cleanup, binds))
}

fn show_cleanup(cleanup: &Cleanup, removed: &str, kept: &str) {
    for line in cleanup.removed_lines() {
        println!("{removed} {line}");
    }
    for (path, reason) in &cleanup.keep {
        println!("{kept} {} ({reason})", path.display());
    }
}

/// Names what goes and what stays, and asks.
fn confirm(cleanup: &Cleanup) -> Result<bool> {
    show_cleanup(cleanup, "Will remove", "Will keep");
    println!("There is no way back to Docker then.");
    let answer = prompt("Are you sure you want to continue? [y/N] ", Echo::On);
    let unasked = "there is no terminal to confirm at: use --force to finish without a question";
    let answer = answer.map_err(|_| AdoptError::Refused(unasked.to_owned()))?;
    Ok(answer.eq_ignore_ascii_case("y"))
}

fn refuse(why: &str) -> Result<()> {
    Err(AdoptError::Refused(why.to_owned()))
}

fn say(text: &str) {
    println!("{text}");
}

fn conclude(outcome: &Outcome) -> Result<()> {
    show(&outcome.failed);
    if let Some(pause) = outcome.pause {
        println!(
            "Containers stood still for up to {:.1} seconds, their own stop and start among them.",
            pause.as_secs_f64()
        );
    }
    println!(
        "This host runs skep. Docker's data are still there: `skep adopt --undo` goes back, `skep adopt --finish` removes them."
    );
    Ok(())
}

/// Prints findings: what hinders first, and what comes along last.
fn show(findings: &[Finding]) {
    for (fate, title) in [
        (Fate::Hinders, "To be settled first:"),
        (Fate::Stays, "Stays behind, or changes:"),
        (Fate::Comes, "Comes along:"),
    ] {
        let mut all = findings.iter().filter(|it| it.fate == fate).peekable();
        if all.peek().is_some() {
            println!("{title}");
        }
        for finding in all {
            println!("  {}", finding.what);
            if !finding.advice.is_empty() {
                println!("    {}.", finding.advice.trim_end_matches('.'));
            }
        }
    }
}
