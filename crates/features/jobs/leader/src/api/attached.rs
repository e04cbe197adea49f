//! Ties the job of a `service run` to an open response: the job is removed a grace period after the last one is closed.
//!
//! A manager that stops removes nothing, because its restart must not interrupt a migration. The client then attaches
//! again, to any manager. Missing heartbeats are only reported by the doctor, because the client may be suspended.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use parking_lot::Mutex;
use serde_json::{Value, json};
use skep_api::{ApiError, Call, Daemon, Finding, Response, Result, ask, call, lookup};
use skep_objects::swarmkit::{NodeRole, RemoveServiceRequest, Service};
use skep_objects::timestamp::system_time;
use skep_objects::{ONE_OFF_ATTACHED_LABEL, ONE_OFF_LABEL};
use skep_store::StoreObject as _;

use super::clients::{HEARTBEAT_TIMEOUT, JobClients, Report, is_abandoned};

/// How long a manager has to answer: for the doctor, and before a removal.
const DOCTOR_TIMEOUT: Duration = Duration::from_secs(2);
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(30);
/// A connection whose other end is gone fails only when it is written to.
const WRITE_PERIOD: Duration = Duration::from_secs(10);

struct Attachment {
    api: Arc<Daemon>,
    job: String,
    grace: Duration,
}

impl Drop for Attachment {
    fn drop(&mut self) {
        if !self.api.stopping.is_cancelled() {
            // If this fails, the doctor reports the job, and the leader removes it after its end.
            skep_async::spawn(detach(self.api.clone(), self.job.clone(), self.grace));
        }
    }
}

/// Removes the job, unless its client attaches again.
async fn detach(api: Arc<Daemon>, service_id: String, grace: Duration) -> Result<()> {
    tokio::time::sleep(grace).await;
    api.state::<Mutex<JobClients>>()?.lock().detach(&service_id);
    let Some(job) = api.swarm.view()?.service(&service_id).cloned() else {
        return Ok(());
    };
    let reports = of_all_managers(&api, REMOVAL_TIMEOUT).await?;
    if is_abandoned(&service_id, &reports) && !api.stopping.is_cancelled() {
        let manager = api.manager()?;
        ask!(manager, remove_service, RemoveServiceRequest { service_id })?;
        tracing::info!(
            service.name = job.name(),
            "removed a one-off task whose client is gone"
        );
    }
    Ok(())
}

pub fn grace_period(call: &Call) -> Result<Duration> {
    let seconds: Option<u16> = call.query.strict("grace")?;
    Ok(Duration::from_secs(seconds.unwrap_or(0).into()))
}

/// Answers with one line, and stays open.
pub fn response(call: &Call, job: String, grace: Duration, line: Value) -> Result<Response> {
    let api = call.api.clone();
    api.state::<Mutex<JobClients>>()?.lock().attach(&job);
    let attachment = Attachment { api, job, grace };
    let ticks = futures::stream::repeat(()).then(|()| tokio::time::sleep(WRITE_PERIOD));
    let lines = futures::stream::iter([line]).chain(ticks.map(|()| json!({})));
    Ok(call::json_lines(lines.inspect(move |_| {
        let _ = &attachment;
    })))
}

/// `POST /services/{id}/attach`.
pub async fn attach(call: Call, id: &str) -> Result<Response> {
    let job = lookup::service(&call.api.manager()?, id).await?;
    if !needs_client(&job) {
        return Err(ApiError::invalid(format!(
            "service {} is not the job of a one-off task",
            job.name()
        )));
    }
    let line = json!({"ID": job.id});
    response(&call, job.id, grace_period(&call)?, line)
}

/// `POST /services/{id}/heartbeat`. It needs no leader.
pub async fn heartbeat(call: Call, id: &str) -> Result<Response> {
    if !call
        .api
        .swarm
        .view()?
        .service(id)
        .is_some_and(|it| needs_client(it))
    {
        return Err(ApiError::invalid(format!(
            "{id} is not the id of a one-off job"
        )));
    }
    call.api
        .state::<Mutex<JobClients>>()?
        .lock()
        .heartbeat(id, Instant::now());
    Ok(call::empty(http::StatusCode::NO_CONTENT))
}

pub fn report(api: &Daemon) -> Result<Report> {
    Ok(api
        .state::<Mutex<JobClients>>()?
        .lock()
        .report(Instant::now()))
}

fn needs_client(service: &Service) -> bool {
    let annotations = service.annotations();
    annotations.is_some_and(|it| {
        it.labels.contains_key(ONE_OFF_LABEL) && it.labels.contains_key(ONE_OFF_ATTACHED_LABEL)
    })
}

/// `None` for a manager that does not answer.
async fn of_all_managers(api: &Daemon, timeout: Duration) -> Result<Vec<Option<Report>>> {
    let view = api.swarm.view()?;
    let managers = view.nodes().filter(|it| it.role() == NodeRole::Manager);
    let own = api.program.client()?;
    let clients: Vec<_> = managers.map(|it| own.of_node(&it.id)).collect();
    let answers = clients.into_iter().map(|client| async move {
        let answer = tokio::time::timeout(timeout, client.get("/swarm/attached-jobs")).await;
        serde_json::from_value::<Report>(answer.ok()?.ok()?).ok()
    });
    let answers = futures::future::join_all(answers).await.into_iter();
    Ok(answers.chain([Some(report(api)?)]).collect())
}

/// The jobs that run without a client.
pub async fn findings(api: &Daemon) -> Result<Vec<Finding>> {
    let view = api.swarm.view()?;
    let age = |job: &Service| {
        system_time(job.meta.as_ref()?.created_at.as_ref()?)
            .elapsed()
            .ok()
    };
    let mut jobs: Vec<_> = view
        .services()
        .filter(|job| needs_client(job) && age(job) > Some(HEARTBEAT_TIMEOUT))
        .collect();
    if !jobs.is_empty() {
        let reports = of_all_managers(api, DOCTOR_TIMEOUT).await?;
        let view = api.swarm.view()?;
        jobs.retain(|job| {
            !reports
                .iter()
                .flatten()
                .any(|it| it.alive.contains(&job.id))
                && view.tasks_by_service(&job.id).any(|it| !it.has_stopped())
        });
    }
    let finding = |name: &str| {
        let advice = format!(
            "the client may be reconnecting or suspended. To stop the task: skep service rm {name}"
        );
        Finding::warning(
            "services",
            "swarm",
            format!("the one-off task {name} has lost its client"),
            &advice,
        )
    };
    Ok(jobs.iter().map(|job| finding(job.name())).collect())
}
