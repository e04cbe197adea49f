//! Ties the job of a `service run` to an open response: the job is removed soon after its client's last one is closed.
//!
//! A manager that stops removes nothing, because its restart must not interrupt a migration. The client then attaches
//! again, to any manager. If it does not, the doctor reports the job.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use serde_json::{Value, json};
use skep_node::Finding;
use skep_objects::swarmkit::{NodeRole, RemoveServiceRequest, Service};
use skep_objects::timestamp::system_time;
use skep_objects::{ONE_OFF_ATTACHED_LABEL, ONE_OFF_LABEL};
use skep_store::StoreObject as _;

use super::{ask, lookup};
use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};
use crate::http::{Api, server};

const MANAGER_TIMEOUT: Duration = Duration::from_secs(2);
/// A connection whose other end is gone fails only when it is written to.
const HEARTBEAT_PERIOD: Duration = Duration::from_secs(10);
/// A reset by a firewall looks the same as a killed client. A client notices one at its next keepalive, within 10 s.
const GRACE_PERIOD: Duration = Duration::from_secs(15);
/// A job is stored shortly before its response begins.
const ATTACH_TIME: Duration = Duration::from_secs(5);

struct Attachment {
    api: Arc<Api>,
    job: String,
}

impl Drop for Attachment {
    fn drop(&mut self) {
        if !self.api.stopping.is_cancelled() {
            // If this fails, the doctor reports the job, and the leader removes it after its end.
            tokio::spawn(detach(self.api.clone(), self.job.clone()));
        }
    }
}

/// Removes the job, unless its client attaches again.
async fn detach(api: Arc<Api>, service_id: String) -> Result<()> {
    tokio::time::sleep(GRACE_PERIOD).await;
    {
        let mut all = api.attached_jobs.lock();
        if let Some(index) = all.iter().position(|it| *it == service_id) {
            all.swap_remove(index);
        }
    }
    if api.swarm.view()?.service(&service_id).is_none() {
        return Ok(());
    }
    if !of_all_managers(&api).await?.contains(&service_id) && !api.stopping.is_cancelled() {
        let manager = api.manager()?;
        ask!(manager, remove_service, RemoveServiceRequest { service_id })?;
    }
    Ok(())
}

/// Answers with one line, and stays open.
pub fn response(call: &Call, job: String, line: Value) -> Response {
    let api = call.api.clone();
    api.attached_jobs.lock().push(job.clone());
    let attachment = Attachment { api, job };
    let heartbeats = futures::stream::repeat(()).then(|()| tokio::time::sleep(HEARTBEAT_PERIOD));
    let lines = futures::stream::iter([line]).chain(heartbeats.map(|()| json!({})));
    call::json_lines(lines.inspect(move |_| {
        let _ = &attachment;
    }))
}

/// `POST /services/{id}/attach`.
pub async fn attach(call: &Call, id: &str) -> Result<Response> {
    let job = lookup::service(&call.api.manager()?, id).await?;
    if !needs_client(&job) {
        return Err(ApiError::invalid(format!(
            "service {} is not the job of a one-off task",
            job.name()
        )));
    }
    Ok(response(call, job.id.clone(), json!({"ID": job.id})))
}

fn needs_client(service: &Service) -> bool {
    let annotations = service.spec.as_ref().and_then(|it| it.annotations.as_ref());
    annotations.is_some_and(|it| {
        it.labels.contains_key(ONE_OFF_LABEL) && it.labels.contains_key(ONE_OFF_ATTACHED_LABEL)
    })
}

/// The ids of the jobs that have a client at a manager that answers.
async fn of_all_managers(api: &Arc<Api>) -> Result<BTreeSet<String>> {
    let view = api.swarm.view()?;
    let managers = view.nodes().filter(|it| it.role() == NodeRole::Manager);
    let clients: Vec<_> = managers
        .map(|it| server::client(api).of_node(&it.id))
        .collect();
    let answers = clients.into_iter().map(|client| async move {
        let answer =
            tokio::time::timeout(MANAGER_TIMEOUT, client.get("/swarm/attached-jobs")).await;
        serde_json::from_value::<Vec<String>>(answer.ok()?.ok()?).ok()
    });
    let answers = futures::future::join_all(answers)
        .await
        .into_iter()
        .flatten();
    Ok(answers
        .flatten()
        .chain(api.attached_jobs.lock().clone())
        .collect())
}

/// The jobs that run without a client.
pub async fn findings(api: &Arc<Api>) -> Result<Vec<Finding>> {
    let view = api.swarm.view()?;
    let age = |job: &Service| {
        system_time(job.meta.as_ref()?.created_at.as_ref()?)
            .elapsed()
            .ok()
    };
    let mut jobs: Vec<_> = view
        .services()
        .filter(|job| needs_client(job) && age(job) > Some(ATTACH_TIME))
        .collect();
    if !jobs.is_empty() {
        let attached = of_all_managers(api).await?;
        let view = api.swarm.view()?;
        jobs.retain(|job| {
            !attached.contains(&job.id)
                && view.tasks_by_service(&job.id).any(|it| !it.has_stopped())
        });
    }
    let finding = |name: &str| {
        let advice = format!("it runs until its command ends. To stop it: skep service rm {name}");
        Finding::warning(
            "services",
            "swarm",
            format!("the one-off task {name} has lost its client"),
            &advice,
        )
    };
    Ok(jobs.iter().map(|job| finding(job.name())).collect())
}
