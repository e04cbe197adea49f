//! The services that run on the client's own machine, where they mount the project itself.

use std::collections::BTreeSet;

use serde_json::Value;
use skep_client::Endpoint;
use skep_objects::api::service::ServiceSpec;
use skep_objects::api::task::Task;
use skep_objects::stack::Directory;
use skep_objects::{DATA_LABEL, LOST_AFTER_LABEL};

use super::draft::Draft;
use super::specs::Spec as _;
use crate::cmd::objects::text;
use crate::cmd::stack::{of_stack, remove::list};
use crate::cmd::typed::decode;
use crate::context::Context;
use crate::error::CliError;

/// Returns their names. A service without tasks counts if a writable project path will place it here.
pub(super) async fn find(
    context: &Context,
    draft: &Draft,
    running: &[Value],
    directory: Option<&Directory>,
    nodes: usize,
) -> Result<BTreeSet<String>, CliError> {
    let is_elsewhere = directory.is_some_and(|own| Some(&own.path) != draft.checkout.as_ref());
    if draft.paths.is_empty()
        || is_elsewhere
        || !matches!(context.client.endpoint(), Ok(Endpoint::Unix(_)))
    {
        return Ok(BTreeSet::new());
    }
    // The socket may be forwarded, or mounted into a container.
    let info = context.client.get("/info").await?;
    let hostname = std::fs::read_to_string("/proc/sys/kernel/hostname");
    if !hostname.is_ok_and(|it| it.trim() == text(&info, "/Name")) {
        return Ok(BTreeSet::new());
    }
    let mut tasks: Vec<Task> = decode(
        list(context, "/tasks", &of_stack(&draft.name))
            .await?
            .into(),
    )?;
    tasks.retain(|task| task.desired_state == "running" && !task.node_id.is_empty());
    let is_local = |spec: &&ServiceSpec| {
        let service = running
            .iter()
            .find(|service| service["Spec"]["Name"] == spec.name);
        let is_own = |task: &&Task| service.is_some_and(|service| service["ID"] == task.service_id);
        let own = Vec::from_iter(tasks.iter().filter(is_own));
        if own.is_empty() {
            return nodes == 1 || follows_its_data(spec);
        }
        own.iter()
            .all(|task| info["Swarm"]["NodeID"] == task.node_id)
    };
    let local = draft.specs.iter().filter(is_local);
    Ok(local.map(|spec| spec.name.clone()).collect())
}

fn follows_its_data(spec: &ServiceSpec) -> bool {
    spec.mode.replicated.is_some()
        && spec.mode.replicas().is_none_or(|replicas| replicas <= 1)
        && !spec.has_constraints()
        && spec.label(DATA_LABEL).is_none()
        && spec.label(LOST_AFTER_LABEL).is_none()
}
