//! Has the volumes' nodes make and restore the backups of a release, through the daemon's own API.

use std::sync::Arc;

use futures::StreamExt as _;
use http::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use skep_api::Program;
use skep_async_trait::async_trait;
use skep_client::{CliError, escape, full, json_lines, url};
use skep_objects::api::encode::parse_time;
use skep_objects::api::error::ErrorCause;
use skep_objects::swarmkit::ServiceSpec;
use skep_store::records::Protobuf;

use crate::replacement::SetAside;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobError {
    /// The node has not answered, so the job may have been done.
    Unanswered(String),
    /// The node has said so. A restore has then left the volume as it was.
    Failed(String),
}

/// A backup as the repository has it.
#[derive(Debug)]
pub struct FoundBackup {
    pub time: String,
    /// The disk space that its restore needs until it has ended.
    pub staged_bytes: u64,
}

/// Dropping a call cancels its work, and each call can be repeated. `node` is empty for a replicated volume.
#[async_trait]
pub trait VolumeJobs: std::fmt::Debug + Send + Sync + 'static {
    /// Returns the backup's id, or `None` if the volume does not exist.
    async fn back_up(&self, volume: &str, node: &str) -> Result<Option<String>, JobError>;

    async fn find(&self, volume: &str, node: &str, backup: &str) -> Result<FoundBackup, JobError>;

    /// Fails unless the node has room for `other_bytes`, and for the copy with this key. Returns the bytes of the copy.
    async fn check_space(
        &self,
        volume: &str,
        node: &str,
        key: Option<&str>,
        other_bytes: u64,
    ) -> Result<u64, JobError>;

    /// Copies the volume, unless the node has a copy with this key.
    async fn set_aside(&self, volume: &str, node: &str, key: &str) -> Result<SetAside, JobError>;

    /// Returns lines for the release's log.
    async fn restore(
        &self,
        volume: &str,
        node: &str,
        backup: &str,
        spec: Option<&ServiceSpec>,
        is_set_aside: bool,
    ) -> Result<Vec<String>, JobError>;
}

/// The answer of `POST /volumes/NAME/set-aside`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct CopyAnswer {
    name: Option<String>,
    bytes: u64,
}

/// An entry of `GET /backups`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    #[serde(rename = "ID")]
    id: String,
    time: String,
    size: u64,
    load: Option<String>,
}

impl From<CliError> for JobError {
    fn from(error: CliError) -> Self {
        let why = error.reason().to_owned();
        if matches!(error.status, None | Some(502..=504)) {
            Self::Unanswered(why)
        } else {
            Self::Failed(why)
        }
    }
}

#[async_trait]
impl VolumeJobs for Arc<dyn Program> {
    async fn back_up(&self, volume: &str, node: &str) -> Result<Option<String>, JobError> {
        let path = path_of(volume, "backup", &[("node", node), ("queue", "1")]);
        match follow(&**self, &path, &Value::Null).await {
            Ok((backup, _)) => Ok(Some(decode::<Listed>(backup)?.id)),
            Err(error) if error.is_not_found() && error.reason().ends_with("no such volume") => {
                confirm_missing(node).map(|()| None)
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn find(&self, volume: &str, node: &str, backup: &str) -> Result<FoundBackup, JobError> {
        let path = url("/backups", &[("volume", volume), ("node", node)]);
        let all: Vec<Listed> = decode(self.client()?.get(&path).await?)?;
        let missing =
            || JobError::Failed(format!("the volume's repository has no backup {backup:.8}"));
        let found = all
            .iter()
            .find(|listed| listed.id == backup)
            .ok_or_else(missing)?;
        let utc = parse_time(&found.time).ok_or_else(missing)?.to_utc();
        // A dump stays on the disk until it is loaded.
        let copies = if found.load.is_some() { 2 } else { 1 };
        Ok(FoundBackup {
            time: format!(
                "{} {:02}:{:02}:{:02} UTC",
                utc.date(),
                utc.hour(),
                utc.minute(),
                utc.second()
            ),
            staged_bytes: found.size.saturating_mul(copies),
        })
    }

    async fn check_space(
        &self,
        volume: &str,
        node: &str,
        key: Option<&str>,
        other_bytes: u64,
    ) -> Result<u64, JobError> {
        let query = [
            ("node", node),
            ("key", key.unwrap_or_default()),
            ("check", "1"),
            ("otherBytes", &other_bytes.to_string()),
        ];
        let answer = request_copy(&**self, volume, &query).await?;
        Ok(answer.map_or(0, |copy| copy.bytes))
    }

    async fn set_aside(&self, volume: &str, node: &str, key: &str) -> Result<SetAside, JobError> {
        let answer = request_copy(&**self, volume, &[("node", node), ("key", key)]).await?;
        match answer.map(|copy| copy.name) {
            Some(Some(name)) => Ok(SetAside::Volume(name)),
            Some(None) => confirm_missing(node).map(|()| SetAside::Nothing),
            None => Ok(SetAside::ByRestore),
        }
    }

    async fn restore(
        &self,
        volume: &str,
        node: &str,
        backup: &str,
        spec: Option<&ServiceSpec>,
        is_set_aside: bool,
    ) -> Result<Vec<String>, JobError> {
        let query = [
            ("node", node),
            ("moment", backup),
            ("rollback", "1"),
            ("isSetAside", if is_set_aside { "1" } else { "0" }),
        ];
        let body = json!({"Spec": spec.cloned().map(Protobuf)});
        let (_, lines) = follow(&**self, &path_of(volume, "restore", &query), &body).await?;
        Ok(lines)
    }
}

fn path_of(volume: &str, action: &str, query: &[(&str, &str)]) -> String {
    url(&format!("/volumes/{}/{action}", escape(volume)), query)
}

fn decode<T: serde::de::DeserializeOwned>(answer: Value) -> Result<T, JobError> {
    serde_json::from_value(answer)
        .map_err(|error| JobError::Failed(format!("the node's answer cannot be read: {error}")))
}

/// Only a volume's own node can say that it does not exist. A request for a replicated volume stays on this node if its
/// primary cannot be looked up.
fn confirm_missing(node: &str) -> Result<(), JobError> {
    if node.is_empty() {
        return Err(JobError::Unanswered("its primary was not found".to_owned()));
    }
    Ok(())
}

/// `None` if the node lacks the route.
async fn request_copy(
    program: &dyn Program,
    volume: &str,
    query: &[(&str, &str)],
) -> Result<Option<CopyAnswer>, JobError> {
    match follow(program, &path_of(volume, "set-aside", query), &Value::Null).await {
        Ok((answer, _)) => decode(answer).map(Some),
        Err(error) if ErrorCause::parse(error.reason()) == ErrorCause::NoRoute => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Returns the result in the answer, and its messages other than those of progress. An error has a status only if the
/// daemon has stated it.
async fn follow(
    program: &dyn Program,
    path: &str,
    body: &Value,
) -> Result<(Value, Vec<String>), CliError> {
    let client = program.client()?;
    let body = Some(full(body.to_string()));
    let mut lines = json_lines(client.stream(Method::POST, path, &[], body).await?);
    let mut result = None;
    let mut messages = Vec::new();
    while let Some(line) = lines.next().await {
        let mut line = line?;
        if let Some(error) = line["error"].as_str() {
            let code = Option::<u16>::deserialize(&line["errorDetail"]["code"])
                .ok()
                .flatten();
            let status = code.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR.as_u16());
            return Err(CliError::from_daemon(status, error));
        }
        if line["aux"].is_object() {
            result = Some(line["aux"].take());
        } else if line["id"].is_null() {
            messages.extend(line["status"].as_str().map(str::to_owned));
        }
    }
    let result = result.ok_or_else(|| CliError::new("the answer has ended without a result"))?;
    Ok((result, messages))
}
