//! The services that run on the client's own machine, where they mount the project itself.

use std::collections::BTreeSet;

use serde_json::Value;
use skep_client::Endpoint;
use skep_objects::{DATA_LABEL, LOST_AFTER_LABEL};

use crate::cmd::objects::text;
use crate::cmd::stack::{of_stack, remove::list};
use crate::compose::Stack;
use crate::context::Context;
use crate::error::CliError;

/// Returns their names. A service without tasks counts if a writable project path will place it here.
pub(super) async fn find(
    context: &Context,
    name: &str,
    stack: &Stack,
    running: &[Value],
    nodes: usize,
) -> Result<BTreeSet<String>, CliError> {
    if stack.project_paths.is_empty() || !matches!(context.client.endpoint(), Ok(Endpoint::Unix(_)))
    {
        return Ok(BTreeSet::new());
    }
    // The socket may be forwarded, or mounted into a container.
    let info = context.client.get("/info").await?;
    let hostname = std::fs::read_to_string("/proc/sys/kernel/hostname");
    if !hostname.is_ok_and(|it| it.trim() == text(&info, "/Name")) {
        return Ok(BTreeSet::new());
    }
    let mut tasks = list(context, "/tasks", &of_stack(name)).await?;
    tasks.retain(|it| it["DesiredState"] == "running" && !text(it, "/NodeID").is_empty());
    let is_local = |spec: &&Value| {
        let service = running.iter().find(|it| it["Spec"]["Name"] == spec["Name"]);
        let is_own = |task: &&Value| service.is_some_and(|it| it["ID"] == task["ServiceID"]);
        let own = Vec::from_iter(tasks.iter().filter(is_own));
        match own.is_empty() {
            true => nodes == 1 || follows_its_data(spec),
            false => own.iter().all(|it| it["NodeID"] == info["Swarm"]["NodeID"]),
        }
    };
    let local = stack.services.iter().filter(is_local);
    Ok(local.map(|it| text(it, "/Name").to_owned()).collect())
}

fn follows_its_data(spec: &Value) -> bool {
    let mode = &spec["Mode"]["Replicated"];
    mode.is_object()
        && mode["Replicas"].as_u64().is_none_or(|it| it <= 1)
        && spec["TaskTemplate"]["Placement"]["Constraints"].is_null()
        && spec["Labels"][DATA_LABEL].is_null()
        && spec["Labels"][LOST_AFTER_LABEL].is_null()
}
