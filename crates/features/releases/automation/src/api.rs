//! Registers the feature, with its routes.

use http::StatusCode;
use serde_json::{Value, json};
use skep_api::Role::{Operator, Viewer};
use skep_api::{
    ApiError, Call, ChangeKind, Feature, Response, Result, Route, ServiceChange, Setup, call,
    call_leader,
};
use skep_async_trait::async_trait;
use skep_objects::automation::follow::Follow;
use skep_objects::labels::STACK;
use skep_objects::reference::Reference;
use skep_objects::{FOLLOW_LABEL, automation::GitSource};
use skep_releases::triggers::{GitStack, record_of};
use skep_releases::{explain, require_automation};
use skep_rpc::skep_v1::stack_automation_client::StackAutomationClient;
use skep_store::records::Record as _;

use crate::expiry::Previews;
use crate::images::FollowedImages;
use crate::messages::{Action, Request};
use crate::webhook;

const ROUTES: &[Route] = &[
    Route::unaudited("GET stacks/git", Viewer, |call, _| {
        Box::pin(async move {
            let view = call.api.swarm.view()?;
            call::ok(&Vec::from_iter(
                GitStack::all(&view).flatten().map(|git| git.stack),
            ))
        })
    }),
    Route::unaudited("GET stacks/*/automation", Viewer, |call, stack| {
        Box::pin(async move {
            let after = call.query.strict("after")?;
            call::ok(&send(&call, stack, Action::Status { after }).await?)
        })
    }),
    Route::audited(
        "PUT stacks/*/git",
        Operator,
        |it| format!("set the Git repository of the stack {}", it.name),
        |call, stack| Box::pin(connect(call, stack)),
    ),
    Route::audited(
        "DELETE stacks/*/git",
        Operator,
        |it| format!("disconnected the stack {} from Git", it.name),
        |call, stack| {
            Box::pin(async move {
                call::ok(&json!({"Disconnected": send(&call, stack, Action::Disconnect).await?}))
            })
        },
    ),
    Route::audited(
        "POST stacks/*/sync",
        Operator,
        |it| format!("synced the stack {}", it.name),
        |call, stack| Box::pin(change(call, stack, "synced", Action::Sync)),
    ),
    Route::audited(
        "POST stacks/*/pause",
        Operator,
        |it| format!("paused the stack {}", it.name),
        |call, stack| Box::pin(change(call, stack, "paused", Action::Pause)),
    ),
    Route::audited(
        "POST stacks/*/resume",
        Operator,
        |it| format!("resumed the stack {}", it.name),
        |call, stack| Box::pin(change(call, stack, "resumed", Action::Resume)),
    ),
    Route::audited(
        "POST stacks/*/key",
        Operator,
        |it| format!("read the public key of the stack {}", it.name),
        |call, stack| {
            Box::pin(async move {
                require_automation(&call)?;
                call::ok(&json!({"PublicKey": send(&call, stack, Action::Key).await?}))
            })
        },
    ),
    Route::audited(
        "POST stacks/*/webhook-secret",
        Operator,
        |it| {
            format!(
                "read or replaced the webhook secret of the stack {}",
                it.name
            )
        },
        |call, stack| {
            Box::pin(async move {
                let rotate = call.query.get("rotate") == "1";
                call::ok(
                    &json!({"Secret": send(&call, stack, Action::WebhookSecret { rotate }).await?}),
                )
            })
        },
    ),
    // The dashboard passes `/webhooks/NAME` on to this without a login.
    Route::audited(
        "POST stacks/*/webhook",
        Operator,
        |it| format!("called the webhook of the stack {}", it.name),
        |call, stack| Box::pin(receive_webhook(call, stack)),
    ),
];

#[derive(Debug)]
pub struct AutomationFeature;

#[async_trait]
impl Feature for AutomationFeature {
    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn register(&self, setup: &mut Setup) {
        let images = FollowedImages::new(setup.program.clone());
        setup.add_state(images.clone());
        setup.add_leader(images);
        setup.add_leader(Previews::new(setup.program.clone()));
    }

    /// Refuses a label that could never deploy anything, or only a version that its author has not meant.
    async fn admit_service(&self, call: &Call, change: &mut ServiceChange) -> Result<()> {
        let (Some(service), Some(container)) =
            (&change.spec.annotations, change.spec.container_spec())
        else {
            return Ok(());
        };
        if change.kind == ChangeKind::Rollback {
            return Ok(());
        }
        let Some(follow) = Follow::of(&service.labels).map_err(ApiError::invalid)? else {
            return Ok(());
        };
        if !service.labels.contains_key(STACK) {
            return Err(ApiError::invalid(format!(
                "label {FOLLOW_LABEL} needs a service of a stack, because each new image is a release"
            )));
        }
        let image = Reference::parse(&container.image)
            .ok()
            .map(Reference::or_latest);
        if !image
            .as_ref()
            .and_then(Reference::tag)
            .is_some_and(|tag| follow.rule.allows(tag))
        {
            return Err(ApiError::invalid(format!(
                "label {FOLLOW_LABEL}={} does not match the tag of image {}",
                service.labels[FOLLOW_LABEL], container.image
            )));
        }
        require_automation(call)
    }
}

async fn connect(mut call: Call, stack: &str) -> Result<Response> {
    let source: GitSource = call.json().await?;
    change(
        call,
        stack,
        "set the Git repository of",
        Action::Connect(Box::new(source)),
    )
    .await
}

/// `verb` is for the audit log.
async fn change(call: Call, stack: &str, verb: &str, action: Action) -> Result<Response> {
    call.audit(format!("{verb} the stack {stack}"));
    require_automation(&call)?;
    call::ok(&send(&call, stack, action).await?)
}

/// An unknown stack gets the same answer as a wrong signature.
async fn receive_webhook(mut call: Call, stack: &str) -> Result<Response> {
    let git = record_of::<GitStack>(&call.api.swarm.view()?, stack)
        .ok()
        .flatten();
    let is_authentic = match git {
        Some(git) => webhook::is_authentic(&mut call, &git.webhook_secret).await,
        None => false,
    };
    if !is_authentic {
        return Err(ApiError {
            status: StatusCode::FORBIDDEN,
            ..ApiError::invalid("the webhook's secret is wrong, or the stack does not follow Git")
        });
    }
    send(&call, stack, Action::Check).await?;
    Ok(call::empty(StatusCode::NO_CONTENT))
}

async fn send(call: &Call, stack: &str, action: Action) -> Result<Value> {
    call.api.manager()?;
    let request = json!(Request {
        stack: stack.to_owned(),
        action
    });
    let text = request.to_string().into_bytes();
    let answer = call_leader(call.api.leader()?, text, |leader, text| async {
        StackAutomationClient::new(leader).call(text).await
    })
    .await;
    serde_json::from_slice(answer.map_err(explain)?.get_ref())
        .map_err(|error| ApiError::internal(error.to_string()))
}
