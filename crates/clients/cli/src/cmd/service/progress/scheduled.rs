//! Waits for the run that `service update --force` has asked of a scheduled job.

use std::time::Duration;

use serde_json::Value;

use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::json::elements;

/// No event reports the end of a run.
const POLL_PAUSE: Duration = Duration::from_millis(500);

/// Returns at once after any other change. `is_update` is false after a rollback.
pub(super) async fn await_manual_run(
    context: &Context,
    service: &Value,
    is_update: bool,
) -> Result<(), CliError> {
    let forced = |spec: &str| service[spec]["TaskTemplate"]["ForceUpdate"].as_u64();
    if !is_update || forced("PreviousSpec").is_none() || forced("Spec") <= forced("PreviousSpec") {
        return Ok(());
    }
    loop {
        let found = context
            .client
            .get(&format!("/services/{}/runs", text(service, "/ID")))
            .await?;
        let run = elements(&found["Runs"]).find(|it| it["Trigger"] == "manual");
        match run.map(|it| (text(it, "/Result"), text(it, "/Message"))) {
            None | Some(("succeeded", _)) => return Ok(()),
            Some(("waiting" | "running", _)) => tokio::time::sleep(POLL_PAUSE).await,
            Some((result, "")) => return Err(CliError::new(format!("run {result}"))),
            Some((result, message)) => {
                return Err(CliError::new(format!("run {result}: {message}")));
            }
        }
    }
}
