//! Plugs releases into the manager.

use std::collections::BTreeMap;
use std::sync::Arc;

use skep_async_trait::async_trait;
use skep_manager::support::{ControlError, LeaderPart, StackRecord};
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Sessions, Term, WriteHooks};
use skep_objects::problems::{Level, Problem, Subject};
use skep_objects::release::State;
use skep_objects::swarmkit::Service;
use skep_rpc::skep_v1::releases_server::ReleasesServer;
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{StoreObject as _, Tx, TxError, View};
use skep_supervisor::{ServiceError, StatusHandle};
use tonic::service::RoutesBuilder;

use crate::event_loop::{self, TaskOutput};
use crate::records::{Progress, Source, Specs};
use crate::server::Server;
use crate::timeline::Timeline;
use crate::volume_jobs::VolumeJobs;
use crate::{history, preview, specs, stacks, stopped, triggers};

/// The leader's service.
#[derive(Debug)]
pub struct Releases {
    term: LeaderPart<Term>,
    output: Box<dyn TaskOutput>,
    volumes: Box<dyn VolumeJobs>,
}

impl Releases {
    pub fn new(output: impl TaskOutput, volumes: impl VolumeJobs) -> Self {
        Self {
            term: LeaderPart::new("the deployment of stacks"),
            output: Box::new(output),
            volumes: Box::new(volumes),
        }
    }
}

#[async_trait]
impl LeaderService for Releases {
    fn name(&self) -> &'static str {
        "stack releases"
    }

    fn add_routes(&self, routes: &mut RoutesBuilder, _: &Sessions) {
        routes.add_service(ReleasesServer::new(Server(self.term.clone())));
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        self.term.set(Some(Arc::new(term.clone())));
        status.succeeded();
        let work = event_loop::run(term, &*self.output, &*self.volumes, status);
        Ok(term
            .stop
            .run_until_cancelled(work)
            .await
            .unwrap_or(Ok(()))?)
    }

    fn end_term(&self) {
        self.term.set(None);
    }
}

impl WriteHooks for Releases {
    fn on_service_change(
        &self,
        tx: &mut Tx,
        id: &str,
        old: Option<&Service>,
    ) -> Result<(), ControlError> {
        let service = tx.service(id).cloned();
        let Some(spec) = service.as_ref().and_then(|service| service.spec.as_ref()) else {
            return Ok(());
        };
        preview::note_mounts(tx, spec)?;
        match specs::stack(Some(spec)) {
            Some(stack) if old.is_none() => preview::note_new_service(tx, stack),
            _ => Ok(()),
        }
    }

    /// `stack rm` of any client stops the running release, and removes the history with the last service.
    fn on_service_removal(&self, tx: &mut Tx, service: &Service) -> Result<(), TxError> {
        let Some(stack) = specs::stack(service.spec.as_ref()) else {
            return Ok(());
        };
        let is_last = specs::services_of(tx, stack).all(|it| it.id == service.id);
        // The doctor reports a release that cannot be read, which must not block the removal.
        let mut releases = Progress::of_stack(tx, stack).unwrap_or_default();
        if let Some(newest) = releases.first_mut()
            && newest.is_running()
        {
            if newest.removals.contains(service.name()) {
                return Ok(());
            }
            history::end(
                tx,
                newest,
                State::Failed,
                format!("service {} was removed", service.name()),
            )?;
        }
        if is_last {
            stacks::note_removal(tx, stack)?;
            triggers::note_removal(tx, stack)?;
            releases.iter().try_for_each(|it| history::remove(tx, it))?;
        }
        Ok(())
    }
}

impl ReadHooks for Releases {}

impl Diagnostics for Releases {
    /// Reports a stack that is half deployed. Failing services and hooks are problems of their own.
    fn problems(&self, view: &View) -> Vec<Problem> {
        let mut all = Vec::from_iter(Progress::all(view).flatten());
        all.sort_by_key(|it| it.release.number);
        let newest = BTreeMap::from_iter(all.iter().map(|it| (&it.stack, it)));
        let failed = newest.into_values().filter(|it| {
            it.release.state == State::Failed
                && !it.release.changed.is_empty()
                && !stopped::is_unfinished(it)
                && history::is_untouched_since(view, it)
        });
        let problem = |Progress { stack, release, .. }: &Progress| Problem {
            level: Level::Bad,
            check: "services".to_owned(),
            source: "release".to_owned(),
            text: format!(
                "Release {} of stack {stack} failed after it had changed services",
                release.number
            ),
            // Without the task's output, which does not belong in an alert.
            why: release.error.lines().next().unwrap_or_default().to_owned(),
            advice: format!("deploy it again, or run `skep stack rollback {stack}`"),
            about: vec![Subject::new("stacks", stack, stack)],
            ..Problem::default()
        };
        let unfinished = all.iter().filter(|release| stopped::is_unfinished(release));
        let unfinished = unfinished.map(stopped::problem);
        failed.map(problem).chain(unfinished).collect()
    }

    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        let of_stacks = [
            StackRecord::unreadable(view),
            Source::unreadable(view),
            Timeline::unreadable(view),
        ]
        .concat();
        [
            Progress::unreadable(view),
            Specs::unreadable(view),
            of_stacks,
        ]
        .concat()
    }
}
