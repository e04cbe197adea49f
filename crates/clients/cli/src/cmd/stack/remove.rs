//! `stack rm`.

use serde_json::Value;
use skep_client::url;
use skep_objects::api::task::Task;
use skep_objects::swarmkit::TaskState;

use super::{checked_name, of_stack};
use crate::cmd::objects::{each, text};
use crate::cmd::typed::decode;
use crate::context::Context;
use crate::error::{CliError, join};
use crate::grammar::Matches;
use crate::output::natural_cmp;

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let detach = matches.flag("detach");
    each(matches.args(), |name| async move {
        checked_name(name)?;
        remove(context, name).await?;
        if !detach {
            await_tasks(context, name).await?;
        }
        Ok(())
    })
    .await
}

pub(super) async fn remove(context: &Context, stack: &str) -> Result<(), CliError> {
    let filter = of_stack(stack);
    let services = sorted(list(context, "/services", &filter).await?);
    let secrets = list(context, "/secrets", &filter).await?;
    let configs = list(context, "/configs", &filter).await?;
    let networks = list(context, "/networks", &filter).await?;
    // A stack whose first commit has failed has nothing else.
    let has_followed_git = crate::program::is_skep() && super::git::forget(context, stack).await?;
    if has_followed_git {
        context.report(&format!("Disconnecting stack {stack} from Git"));
    } else if [&services, &secrets, &configs, &networks]
        .iter()
        .all(|objects| objects.is_empty())
    {
        eprintln!("Nothing found in stack: {stack}");
        return Ok(());
    }
    let mut errors = Vec::new();
    for (kind, path, objects) in [
        ("service", "/services", services),
        ("secret", "/secrets", secrets),
        ("config", "/configs", configs),
        ("network", "/networks", networks),
    ] {
        for object in objects {
            let (id, name) = match kind {
                "network" => (text(&object, "/Id"), text(&object, "/Name")),
                _ => (text(&object, "/ID"), text(&object, "/Spec/Name")),
            };
            context.report(&format!("Removing {kind} {name}"));
            match context.client.delete(&format!("{path}/{id}")).await {
                Err(error) if kind == "secret" && is_backup_password(context, id).await => {
                    context.report(&format!("Keeping secret {name}: {}", error.reason()));
                }
                Err(error) if !error.is_not_found() => {
                    errors.push(CliError::new(format!(
                        "failed to remove {kind} {id}: {}",
                        error.message
                    )));
                }
                _ => {}
            }
        }
    }
    if errors.is_empty() {
        if crate::program::is_skep() {
            super::project::remove_unused_images(context, stack, "0s").await;
        }
        return Ok(());
    }
    join(errors).map_err(|error| {
        CliError::new(format!(
            "{}\nFailed to remove some resources from stack: {stack}",
            error.message
        ))
    })
}

/// Whether a volume needs the secret for its backups, or may need it. It stays like the volume.
async fn is_backup_password(context: &Context, secret: &str) -> bool {
    if !crate::program::is_skep() {
        return false;
    }
    // Without an answer, the refusal is reported as a failure.
    let Ok(Value::Array(references)) = context.client.get("/swarm/references").await else {
        return false;
    };
    references.iter().any(|reference| {
        text(reference, "/id") == secret
            && matches!(text(reference, "/user/kind"), "volumes" | "nodes")
    })
}

/// Services by name.
pub(super) fn sorted(mut services: Vec<Value>) -> Vec<Value> {
    services.sort_by(|a, b| natural_cmp(text(a, "/Spec/Name"), text(b, "/Spec/Name")));
    services
}

pub(super) async fn list(
    context: &Context,
    path: &str,
    filter: &str,
) -> Result<Vec<Value>, CliError> {
    match context
        .client
        .get(&url(path, &[("filters", filter)]))
        .await?
    {
        Value::Array(objects) => Ok(objects),
        _ => Ok(Vec::new()),
    }
}

/// Waits until no task of the stack is left to end. The API has no stream of this.
async fn await_tasks(context: &Context, stack: &str) -> Result<(), CliError> {
    loop {
        let tasks: Vec<Task> = decode(list(context, "/tasks", &of_stack(stack)).await?.into())?;
        let has_ended = |task: &Task| task.state().is_some_and(TaskState::is_terminal);
        if tasks.iter().all(has_ended) {
            return Ok(());
        }
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    }
}
