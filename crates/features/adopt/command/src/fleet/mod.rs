//! `skep adopt --swarm`: migrates the other hosts of a swarm one at a time. Progress is stored in the swarm itself, so
//! running the command again resumes.
//!
//! - `mesh`: whether a host answers on published ports.
//! - `plan`: the order.
//! - `remote`: the commands on other hosts, over SSH.

mod mesh;
mod plan;
mod remote;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Instant, SystemTime};

use self::plan::{Member, Rank, order};
use self::remote::RemoteCommand;
use crate::check::{self, Record, Scope};
use crate::drain::{Drain, activate, findings, protect, wait_for};
use crate::error::{AdoptError, Result};
use crate::fact::Fact;
use crate::finding::Verdict;
use crate::host::Api;

/// Prints a progress message.
type Report = fn(&str);

/// The swarm, as a manager on this host sees it.
struct Fleet<'a> {
    engine: &'a Api,
    own_id: String,
    /// The containers and services whose loss of data is accepted.
    losses: &'a [String],
    report: Report,
}

/// Runs a dry run on all other hosts, and fails if one has a blocker.
pub(crate) fn survey_others(engine: &Api, losses: &[String], report: Report) -> Result<()> {
    Fleet::open(engine, losses, report)?.survey().map(drop)
}

/// Migrates all hosts but this one, which the caller migrates last. Stops at the first error, or after the first host
/// whose migration has left differences in the swarm's tasks, and returns those. `skep` is this host's data root.
pub(crate) fn migrate_others(
    engine: &Api,
    skep: &Path,
    losses: &[String],
    report: Report,
) -> Result<Vec<Fact>> {
    let differences = Fleet::open(engine, losses, report)?.run()?;
    check::keep_open(skep, engine, &differences)?;
    Ok(differences)
}

impl<'a> Fleet<'a> {
    fn open(engine: &'a Api, losses: &'a [String], report: Report) -> Result<Self> {
        let info = engine.get("/info")?;
        if info["Swarm"]["ControlAvailable"] != true {
            let why = "this host is not a swarm manager: run this on a manager, or run `skep adopt` on each host";
            return Err(AdoptError::Refused(why.to_owned()));
        }
        let own_id = info["Swarm"]["NodeID"].as_str().unwrap_or_default();
        Ok(Self {
            engine,
            own_id: own_id.to_owned(),
            losses,
            report,
        })
    }

    /// The other hosts, after each has passed its dry run.
    fn survey(&self) -> Result<Vec<Member>> {
        let others: Vec<Member> = self.members()?;
        let others: Vec<Member> = others.into_iter().filter(|m| m.rank != Rank::Own).collect();
        if let Some(away) = others.iter().find(|member| !member.is_ready) {
            let why = format!(
                "node {} does not respond: start it, or remove it from the swarm",
                away.name
            );
            return Err(AdoptError::Refused(why));
        }
        for member in others.iter().filter(|member| !member.is_moved) {
            (self.report)(&format!("{}: dry run", member.name));
            remote::run(&member.addr, RemoteCommand::Survey, self.losses)?;
            if member.rank != Rank::Worker {
                continue;
            }
            for finding in findings(self.engine, &member.id)? {
                let line = format!("{}: {} {}", member.name, finding.what, finding.advice);
                if finding.verdict == Verdict::Blocker {
                    return Err(AdoptError::Refused(line));
                }
                (self.report)(line.trim_end());
            }
        }
        Ok(others)
    }

    fn run(&self) -> Result<Vec<Fact>> {
        let others = self.survey()?;
        let drain = Drain::open(self.engine, self.report)?;
        for member in &others {
            let before = Record::of_swarm(self.engine)?;
            let since = SystemTime::now();
            self.migrate_one(member, &drain)?;
            if member.is_moved {
                continue;
            }
            let compared =
                check::compare(&before, &BTreeSet::new(), self.engine, Scope::Tasks, since)?;
            if !compared.differences.is_empty() {
                return Ok(compared.differences);
            }
        }
        Ok(Vec::new())
    }

    fn migrate_one(&self, member: &Member, drain: &Drain<'_>) -> Result<()> {
        let answered = mesh::answering_port(&member.addr, &self.engine.get("/services")?);
        let mut tasks_stopped = None;
        if !member.is_moved {
            drain.clear(&member.id, &member.name)?;
            (self.report)(&format!("{}: migrating", member.name));
            let moved = self.stop_and_migrate(member);
            if moved.is_err()
                && let Err(error) = activate(self.engine, &member.id)
            {
                (self.report)(&error.to_string());
            }
            tasks_stopped = moved?;
            wait_for("the node to return", || self.has_returned(&member.id))?;
        }
        activate(self.engine, &member.id)?;
        drain.await_services()?;
        wait_for("its published ports to answer", || {
            Ok(answered.and_then(mesh::refusal))
        })?;
        if let Some(begun) = tasks_stopped {
            (self.report)(&format!(
                "{}: its tasks were down for {} seconds",
                member.name,
                begun.elapsed().as_secs()
            ));
        }
        (self.report)(&format!("{}: runs skep", member.name));
        Ok(())
    }

    /// A manager protects its tasks itself. Returns when those of a worker were stopped, if they were.
    fn stop_and_migrate(&self, member: &Member) -> Result<Option<Instant>> {
        let stopped = match member.rank {
            Rank::Worker => protect(self.engine, &member.id, true, self.report)?,
            _ => None,
        };
        remote::run(&member.addr, RemoteCommand::Move, self.losses)?;
        Ok(stopped)
    }

    fn members(&self) -> Result<Vec<Member>> {
        Ok(order(&self.engine.get("/nodes")?, &self.own_id))
    }

    fn has_returned(&self, id: &str) -> Result<Option<String>> {
        let members = self.members()?;
        let returned = members
            .iter()
            .any(|m| m.id == id && m.is_moved && m.is_ready);
        Ok((!returned).then(|| "it is not ready".to_owned()))
    }
}
