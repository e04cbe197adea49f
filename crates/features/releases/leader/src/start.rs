//! Stores a release, in the place of the one that runs.

use std::collections::BTreeSet;

use prost::Message as _;
use skep_manager::LeaderServices;
use skep_manager::support::ControlError;
use skep_objects::release::{Options, Origin, Release, State};
use skep_store::{StoreObject as _, Tx};

use crate::health::millis;
use crate::records::{Progress, Result, Specs, Stage, Step, VolumeBackup};
use crate::replacement::Replacements;
use crate::specs::{self, services_of};
use crate::{check, history, stopped};

/// The specs of two releases fit into one raft entry.
const MAX_SPECS_BYTES: usize = 1 << 20;
/// For the user, the commit and the message together.
const MAX_ORIGIN_BYTES: usize = 2000;

#[derive(Default)]
pub struct NewRelease {
    pub options: Options,
    pub specs: Specs,
    pub steps: Vec<Step>,
    /// See [`Progress`].
    pub predecessor: Option<u64>,
    pub created: BTreeSet<String>,
    /// Its first lines.
    pub log: Vec<String>,
    pub backups: Vec<VolumeBackup>,
    pub restores: Vec<VolumeBackup>,
    pub replacements: Replacements,
    /// The ids of the services that an unfinished rollback has left stopped.
    pub stopped: BTreeSet<String>,
}

/// A correction must not have to wait for the timeout of the release that it corrects. Returns a line for the new one's log.
pub fn supersede(tx: &mut Tx, stack: &str, by: &Origin) -> Result<Option<String>> {
    let Some(mut running) = Progress::running(tx, stack)? else {
        return Ok(None);
    };
    let whose = if by.user.is_empty() {
        String::new()
    } else {
        format!(" by {}", by.user)
    };
    let why = format!("a newer release{whose} has superseded it");
    history::end(tx, &mut running, State::Superseded, why)?;
    Ok(Some(format!(
        "Superseding {}, which has not ended. --queue would wait for it",
        running.release.title()
    )))
}

impl NewRelease {
    /// Returns its number.
    pub fn begin(self, tx: &mut Tx, features: &LeaderServices, stack: &str) -> Result<u64> {
        let Self {
            options,
            specs: all,
            steps,
            predecessor,
            created,
            log,
            backups,
            restores,
            replacements,
            stopped: stopped_services,
        } = self;
        let origin = &options.origin;
        if origin.user.len() + origin.commit.len() + origin.message.len() > MAX_ORIGIN_BYTES {
            return Err(ControlError::Invalid(format!(
                "the message of a release is limited to {MAX_ORIGIN_BYTES} bytes"
            )));
        }
        if all.iter().map(|it| it.encoded_len()).sum::<usize>() > MAX_SPECS_BYTES {
            // The client then updates the services one by one.
            return Err(ControlError::Unimplemented(format!(
                "the specs of a release are limited to {MAX_SPECS_BYTES} bytes"
            )));
        }
        for name in all.services.keys() {
            if tx
                .service_by_name(name)
                .is_some_and(|it| specs::stack(it.spec.as_ref()) != Some(stack))
            {
                return Err(ControlError::Exists(format!(
                    "service {name} already exists outside stack {stack}"
                )));
            }
        }
        let names = Vec::from_iter(services_of(tx, stack).map(|it| it.name().to_owned()));
        let mut progress = Progress {
            stack: stack.to_owned(),
            release: Release {
                description: options.description.clone(),
                origin: options.origin.clone(),
                log,
                ..Release::default()
            },
            options,
            has_begun: steps.iter().all(|it| it.stage != Stage::NeedsHook),
            steps,
            predecessor,
            created,
            backups,
            restores,
            replacements,
            is_first: names.is_empty(),
            removals: names
                .into_iter()
                .filter(|it| !all.services.contains_key(it))
                .collect(),
            progressed_at: millis(tx.now()),
            ..Progress::default()
        };
        for id in stopped_services {
            if tx.service(&id).is_some() {
                stopped::stop(tx, &mut progress, &id)?;
            }
        }
        history::add(tx, &mut progress, &all)?;
        check::try_steps(tx, features, &progress, &all)?;
        Ok(progress.release.number)
    }
}
