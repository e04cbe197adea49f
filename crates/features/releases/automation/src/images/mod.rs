//! Deploys the new images of services with the label `skep.follow`.

mod candidate;
mod lookups;
mod round;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use skep_api::Program;
use skep_async_trait::async_trait;
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Term, WriteHooks};
use skep_objects::FOLLOW_LABEL;
use skep_objects::automation::FollowedImage;
use skep_objects::problems::{Problem, Subject};
use skep_objects::swarmkit::Service;
use skep_releases::triggers::Pause;
use skep_releases::{Progress, services_of};
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{Event, Object, StoreObject as _, Tx, TxError, View, Watch};
use skep_supervisor::{ServiceError, StatusHandle};

use self::candidate::Candidate;
use self::lookups::Lookups;
use self::round::{Report, Round};

/// Collects the events of a release for one round.
const BATCH_DELAY: Duration = Duration::from_millis(200);

/// The leader's service. Clones share their state.
#[derive(Debug, Clone)]
pub struct FollowedImages {
    program: Arc<dyn Program>,
    /// By the services' names.
    reports: Arc<Mutex<BTreeMap<String, Report>>>,
}

impl FollowedImages {
    pub fn new(program: Arc<dyn Program>) -> Self {
        Self {
            program,
            reports: Arc::default(),
        }
    }

    pub fn of_stack(&self, view: &View, stack: &str) -> Vec<FollowedImage> {
        let reports = self.reports.lock();
        let describe = |service: &Arc<Service>| {
            let report = reports.get(service.name());
            Some(FollowedImage {
                service: service.name().to_owned(),
                rule: rule_of(service)?.to_owned(),
                state: report.map_or("not checked yet".to_owned(), |report| report.text.clone()),
            })
        };
        services_of(view, stack).filter_map(describe).collect()
    }
}

#[async_trait]
impl LeaderService for FollowedImages {
    fn name(&self) -> &'static str {
        "followed images"
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        status.succeeded();
        let follow = async {
            let mut lookups = Lookups::default();
            loop {
                let (view, watch) = term.store.watch();
                let round = Round {
                    store: &term.store,
                    program: &*self.program,
                    lookups: &mut lookups,
                };
                let (reports, pause) = round.run(view).await;
                let is_idle = reports.is_empty();
                *self.reports.lock() = reports;
                let _ = tokio::time::timeout(pause, relevant_change(watch, is_idle)).await;
                tokio::time::sleep(BATCH_DELAY).await;
            }
        };
        term.stop
            .run_until_cancelled::<_>(follow)
            .await
            .unwrap_or(Ok(()))
    }

    fn end_term(&self) {
        self.reports.lock().clear();
    }
}

impl WriteHooks for FollowedImages {
    fn on_service_removal(&self, tx: &mut Tx, service: &Service) -> Result<(), TxError> {
        Candidate::remove_named(tx, &Candidate::record_name(&service.id))
    }
}

impl ReadHooks for FollowedImages {}

impl Diagnostics for FollowedImages {
    fn leader_problems(&self) -> Vec<Problem> {
        let problem = |(name, report): (&String, &Report)| Problem {
            check: "services".to_owned(),
            source: "follow".to_owned(),
            text: format!("{name} does not get its new images"),
            why: report.text.clone(),
            advice: "it keeps the image that it runs".to_owned(),
            about: vec![Subject::new("services", &report.service_id, name)],
            ..Problem::default()
        };
        self.reports
            .lock()
            .iter()
            .filter(|(_, report)| report.is_problem)
            .map(problem)
            .collect()
    }

    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        Candidate::unreadable(view)
    }
}

fn rule_of(service: &Service) -> Option<&str> {
    let rule = service.annotations()?.labels.get(FOLLOW_LABEL)?;
    (!rule.is_empty()).then_some(rule)
}

/// Returns when a followed service changes. Unless nothing is followed, also when a pause or a release ends.
async fn relevant_change(mut watch: Watch, is_idle: bool) {
    let is_followed =
        |object: &Object| matches!(object, Object::Service(service) if rule_of(service).is_some());
    while let Some(event) = watch.recv().await {
        let was_followed = matches!(&event, Event::Updated { old, .. } if is_followed(old));
        let has_ended = || {
            Progress::changed_by(&event)
                .is_some_and(|progress| progress.is_ok_and(|progress| !progress.is_running()))
        };
        if was_followed
            || event.object().is_some_and(is_followed)
            || !is_idle && (Pause::name_in(&event).is_some() || has_ended())
        {
            return;
        }
    }
}
