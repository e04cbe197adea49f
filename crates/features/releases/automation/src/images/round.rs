//! One look at all followed services: asks the registries, stores what is new, and submits the releases that are due.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use skep_api::Program;
use skep_client::escape;
use skep_manager::support::{Clock, ControlError, HeldBackImages};
use skep_objects::automation::Trigger;
use skep_objects::automation::follow::Follow;
use skep_objects::convert::service::from_spec;
use skep_objects::ids::new_id;
use skep_objects::labels::STACK;
use skep_objects::reference::Reference;
use skep_objects::release::{Accepted, Options, Origin, ReleaseRequest, ServiceRequest, State};
use skep_objects::service_image::RESOLVE_IMAGE_HEADER;
use skep_objects::swarmkit::Service;
use skep_objects::{FOLLOW_LABEL, go_duration};
use skep_releases::Progress;
use skep_releases::triggers::{Pause, record_name};
use skep_store::records::Record as _;
use skep_store::{Store, StoreObject as _, Tx, View};

use super::candidate::{Candidate, Decision};
use super::lookups::{Lookups, Question};

/// So many failed lookups in a row are a problem.
const LASTING_FAILURES: u32 = 3;
/// Waiting times are times of day, and no event reports that the clock was set.
const MAX_PAUSE: Duration = Duration::from_secs(600);
const RETRY_PAUSE: Duration = Duration::from_secs(5);
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(120);

pub struct Round<'a> {
    pub store: &'a Store,
    pub program: &'a dyn Program,
    pub lookups: &'a mut Lookups,
}

/// The state of one followed service.
#[derive(Debug)]
pub struct Report {
    pub service_id: String,
    pub text: String,
    pub is_problem: bool,
}

struct Followed {
    service: Arc<Service>,
    stack: String,
    follow: Follow,
    question: Question,
    digest: Option<String>,
}

enum Step {
    Nothing(String),
    Problem(String),
    Wait(String, Duration),
    Deploy(Candidate),
}

impl Round<'_> {
    /// Returns the reports by the services' names, and the time until the next round.
    pub async fn run(self, view: View) -> (BTreeMap<String, Report>, Duration) {
        let all = Vec::from_iter(view.services().filter_map(Followed::of));
        drop(view);
        let Ok(daemon) = self.program.daemon() else {
            return (BTreeMap::new(), RETRY_PAUSE);
        };
        let mut periods = BTreeMap::<Question, Duration>::new();
        for followed in &all {
            let period = periods
                .entry(followed.question.clone())
                .or_insert(Duration::MAX);
            *period = followed.follow.period.min(*period);
        }
        self.lookups.refresh(&daemon, &periods).await;
        let next_lookups = periods.iter().filter_map(|(question, period)| {
            Some(period.saturating_sub(self.lookups.answer(question)?.asked.elapsed()))
        });
        let mut pause = next_lookups.fold(MAX_PAUSE, Duration::min);
        let mut reports = BTreeMap::new();
        let mut due = BTreeMap::<&str, Vec<(&Followed, Candidate)>>::new();
        for followed in &all {
            let step = self
                .step(followed)
                .await
                .unwrap_or_else(|error| Step::Problem(error.to_string()));
            match step {
                Step::Nothing(text) => reports.extend([followed.report(text, false)]),
                Step::Problem(text) => reports.extend([followed.report(text, true)]),
                Step::Wait(text, left) => {
                    pause = pause.min(left);
                    reports.extend([followed.report(text, false)]);
                }
                Step::Deploy(candidate) => due
                    .entry(&followed.stack)
                    .or_default()
                    .push((followed, candidate)),
            }
        }
        for (stack, services) in due {
            let submitted = self.submit(stack, &services).await;
            reports.extend(services.iter().map(|(followed, Candidate { image, .. })| {
                match &submitted {
                    Ok(()) => followed.report(format!("{image} is being deployed"), false),
                    Err(why) => followed.report(format!("{image} cannot be deployed: {why}"), true),
                }
            }));
        }
        (reports, pause)
    }

    async fn step(&self, followed: &Followed) -> Result<Step, ControlError> {
        let Some(answer) = self.lookups.answer(&followed.question) else {
            return Ok(Step::Nothing("not checked yet".to_owned()));
        };
        let image = match &answer.newest {
            Ok(image) => image,
            Err(why) if answer.failures < LASTING_FAILURES => {
                return Ok(Step::Nothing(format!("the last lookup has failed: {why}")));
            }
            Err(why) => {
                return Ok(Step::Problem(format!(
                    "{} lookups have failed: {why}",
                    answer.failures
                )));
            }
        };
        if followed
            .digest
            .as_ref()
            .is_some_and(|digest| image.ends_with(digest))
        {
            return Ok(Step::Nothing("up to date".to_owned()));
        }
        let now = Clock::of(self.store).now().timestamp().seconds;
        let id = &followed.service.id;
        let stored = Candidate::get(&self.store.view(), &Candidate::record_name(id))
            .map_err(skep_store::TxError::from)?;
        let candidate = Candidate::of(stored.clone(), image, now);
        if stored.as_ref() != Some(&candidate) {
            self.store_candidate(id, &candidate).await?;
        }
        let view = self.store.view();
        let held_back = HeldBackImages::get(&view, &HeldBackImages::record_name(id))
            .map_err(skep_store::TxError::from)?;
        let releases = Progress::of_stack(&view, &followed.stack)?;
        Ok(
            match candidate.decide(
                &held_back.unwrap_or_default().digests,
                followed.follow.delay,
                now,
            ) {
                Decision::HeldBack => match releases
                    .iter()
                    .map(|progress| &progress.release)
                    .find(|release| Some(release.number) == candidate.release)
                {
                    Some(release) if release.state == State::Running => {
                        Step::Nothing(format!("{image} is being deployed"))
                    }
                    Some(release) if release.state == State::Failed => {
                        let why = release.error.lines().next().unwrap_or_default();
                        Step::Problem(format!(
                            "release {} with {image} has failed: {why}",
                            release.number
                        ))
                    }
                    _ => Step::Nothing(format!(
                        "{image} is not deployed again, because it was replaced or rolled back"
                    )),
                },
                Decision::Wait(seconds) => {
                    let left = go_duration::print(seconds.saturating_mul(1_000_000_000));
                    Step::Wait(
                        format!("{image} waits for {left} more"),
                        Duration::from_secs(seconds.unsigned_abs()),
                    )
                }
                Decision::Deploy
                    if Pause::exists(&view, &record_name::<Pause>(&followed.stack)) =>
                {
                    Step::Nothing(format!("{image} waits for `stack resume`"))
                }
                Decision::Deploy if releases.iter().any(Progress::is_running) => {
                    Step::Nothing(format!("{image} waits for the running release"))
                }
                Decision::Deploy => Step::Deploy(candidate),
            },
        )
    }

    async fn store_candidate(
        &self,
        service_id: &str,
        candidate: &Candidate,
    ) -> Result<(), ControlError> {
        let put = |tx: &mut Tx| match tx.service(service_id) {
            Some(_) => {
                Ok::<_, ControlError>(candidate.put_as(tx, &Candidate::record_name(service_id))?)
            }
            None => Ok(()),
        };
        self.store
            .update(put)
            .await
            .map_err(skep_store::UpdateError::into::<ControlError>)
    }

    /// The leader refuses it if anything but the images differs from what runs by then.
    async fn submit(&self, stack: &str, services: &[(&Followed, Candidate)]) -> Result<(), String> {
        let request = ReleaseRequest {
            options: Options {
                request_id: new_id(),
                description: "new image".to_owned(),
                atomic: true,
                queue: true,
                origin: Origin {
                    user: FOLLOW_LABEL.to_owned(),
                    ..Origin::default()
                },
                trigger: Trigger::FollowedImage,
                ..Options::default()
            },
            services: services
                .iter()
                .map(|(followed, candidate)| followed.with_image(&candidate.image))
                .collect(),
            ..ReleaseRequest::default()
        };
        let client = self.program.client().map_err(|error| error.message)?;
        let (path, body) = (
            format!("/stacks/{}/releases", escape(stack)),
            json!(request),
        );
        let answer = tokio::time::timeout(SUBMIT_TIMEOUT, client.post(&path, &body)).await;
        let answer = answer
            .map_err(|_| "its registry does not answer".to_owned())?
            .map_err(|error| error.reason().to_owned())?;
        let accepted: Accepted =
            serde_json::from_value(answer).map_err(|error| error.to_string())?;
        for (followed, candidate) in services {
            let released = Candidate {
                release: Some(accepted.number),
                ..candidate.clone()
            };
            self.store_candidate(&followed.service.id, &released)
                .await
                .map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}

impl Followed {
    fn of(service: &Arc<Service>) -> Option<Self> {
        let labels = &service.annotations()?.labels;
        let follow = Follow::of(labels).ok()??;
        let container = service.spec.as_ref()?.container_spec()?;
        let name = Reference::parse(container.image.split('@').next()?)
            .ok()?
            .or_latest();
        Some(Self {
            service: service.clone(),
            stack: labels.get(STACK)?.clone(),
            question: Question {
                image: name.familiar(),
                rule: follow.rule.clone(),
                login: container
                    .pull_options
                    .as_ref()
                    .map(|options| options.registry_auth.clone())
                    .unwrap_or_default(),
            },
            follow,
            digest: container.image_digest().map(str::to_owned),
        })
    }

    fn report(&self, text: String, is_problem: bool) -> (String, Report) {
        (
            self.service.name().to_owned(),
            Report {
                service_id: self.service.id.clone(),
                text,
                is_problem,
            },
        )
    }

    fn with_image(&self, image: &str) -> ServiceRequest {
        let mut spec = self.service.spec.clone().unwrap_or_default();
        if let Some(container) = spec.container_spec_mut() {
            image.clone_into(&mut container.image);
            container.image_resolution = None;
        }
        ServiceRequest {
            spec: json!(from_spec(&spec)),
            // The digest has waited, and the tag may have moved since.
            headers: [(RESOLVE_IMAGE_HEADER.to_owned(), "false".to_owned())].into(),
            depends_on: None,
        }
    }
}
