//! `service maintenance` and `service promote`, which decide what answers a service's requests.

use serde_json::json;
use skep_client::escape;

use super::progress::{Rollback, wait};
use crate::cmd::manager_support::explain_missing_route;
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

pub(super) async fn maintenance(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let name = matches.arg(0);
    let path = format!("/services/{}/maintenance", escape(name));
    let message = matches.args().get(1);
    let explain = explain_missing_route("maintenance pages");
    let (answer, result) = if !matches.flag("off") {
        let body = json!({"Message": message.cloned().unwrap_or_default()});
        let result = format!("answers with 503 until `skep service maintenance --off {name}`");
        (context.client.post(&path, &body).await, result)
    } else if message.is_some() {
        return Err(CliError::new("--off takes no message"));
    } else {
        (
            context.client.delete(&path).await,
            "gets its requests again".to_owned(),
        )
    };
    for node in answer.map_err(explain)?["Unreached"]
        .as_array()
        .into_iter()
        .flatten()
    {
        eprintln!(
            "WARNING: {} was not reached, and answers as before until it is back",
            text(node, "")
        );
    }
    println!("{name} {result}");
    Ok(())
}

pub(super) async fn promote(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let name = matches.arg(0);
    let path = format!("/services/{}", escape(name));
    let service = context.client.get(&path).await?;
    let promoted = context.client.post_empty(&format!("{path}/promote")).await;
    promoted.map_err(explain_missing_route("canaries"))?;
    println!("{name}");
    if matches.flag("detach") {
        return Ok(());
    }
    wait(
        context,
        text(&service, "/ID"),
        name,
        matches.flag("quiet"),
        Rollback::IsFailure,
    )
    .await
}
