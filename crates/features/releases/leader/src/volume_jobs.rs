//! Has the volumes' nodes make and restore the backups of a release, through the daemon's own API.

use std::sync::Arc;

use futures::StreamExt as _;
use http::Method;
use serde_json::{Value, json};
use skep_api::Program;
use skep_async_trait::async_trait;
use skep_client::{CliError, escape, full, json_lines, url};
use skep_objects::api::encode::parse_time;
use skep_objects::swarmkit::ServiceSpec;
use skep_store::records::Protobuf;

/// Dropping a call cancels its work. `node` is empty for a replicated volume.
#[async_trait]
pub trait VolumeJobs: std::fmt::Debug + Send + Sync + 'static {
    /// Returns the backup's id, or `None` if the volume does not exist.
    async fn back_up(&self, volume: &str, node: &str) -> Result<Option<String>, String>;

    /// The time of a backup, read from the repository.
    async fn time_of(&self, volume: &str, node: &str, backup: &str) -> Result<String, String>;

    /// Sets the present content aside first. Returns lines for the release's log.
    async fn restore(
        &self,
        volume: &str,
        node: &str,
        backup: &str,
        spec: Option<&ServiceSpec>,
    ) -> Result<Vec<String>, String>;
}

#[async_trait]
impl VolumeJobs for Arc<dyn Program> {
    async fn back_up(&self, volume: &str, node: &str) -> Result<Option<String>, String> {
        let path = format!("/volumes/{}/backup", escape(volume));
        let path = url(&path, &[("node", node), ("queue", "1")]);
        match follow(&**self, &path, &Value::Null).await {
            Ok((backup, _)) => Ok(Some(
                backup["ID"]
                    .as_str()
                    .ok_or("no backup was made")?
                    .to_owned(),
            )),
            Err(error) if error.is_not_found() && error.reason().ends_with("no such volume") => {
                Ok(None)
            }
            Err(error) => Err(error.reason().to_owned()),
        }
    }

    async fn time_of(&self, volume: &str, node: &str, backup: &str) -> Result<String, String> {
        let path = url("/backups", &[("volume", volume), ("node", node)]);
        let listed = async { self.client()?.get(&path).await };
        let listed = listed.await.map_err(|error| error.reason().to_owned())?;
        let found = listed
            .as_array()
            .into_iter()
            .flatten()
            .find(|it| it["ID"] == backup);
        let time = found.and_then(|it| parse_time(it["Time"].as_str()?));
        let time =
            time.ok_or_else(|| format!("the volume's repository has no backup {backup:.8}"))?;
        let utc = time.to_utc();
        Ok(format!(
            "{} {:02}:{:02}:{:02} UTC",
            utc.date(),
            utc.hour(),
            utc.minute(),
            utc.second()
        ))
    }

    async fn restore(
        &self,
        volume: &str,
        node: &str,
        backup: &str,
        spec: Option<&ServiceSpec>,
    ) -> Result<Vec<String>, String> {
        let path = format!("/volumes/{}/restore", escape(volume));
        let path = url(
            &path,
            &[("node", node), ("moment", backup), ("rollback", "1")],
        );
        let body = json!({"Spec": spec.cloned().map(Protobuf)});
        match follow(&**self, &path, &body).await {
            Ok((Value::Null, _)) => Err("the restore has ended without a result".to_owned()),
            Ok((_, lines)) => Ok(lines),
            Err(error) => Err(error.reason().to_owned()),
        }
    }
}

/// Returns the backup in the answer, and its messages other than those of progress.
async fn follow(
    program: &dyn Program,
    path: &str,
    body: &Value,
) -> Result<(Value, Vec<String>), CliError> {
    let client = program.client()?;
    let body = Some(full(body.to_string()));
    let mut lines = json_lines(client.stream(Method::POST, path, &[], body).await?);
    let (mut backup, mut messages) = (Value::Null, Vec::new());
    while let Some(line) = lines.next().await {
        let mut line = line?;
        if let Some(error) = line["error"].as_str() {
            return Err(CliError::new(error));
        }
        if line["aux"].is_object() {
            backup = line["aux"].take();
        } else if line["id"].is_null() {
            messages.extend(line["status"].as_str().map(str::to_owned));
        }
    }
    Ok((backup, messages))
}
