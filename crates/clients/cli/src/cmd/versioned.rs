//! Updates of swarm objects, which name the version that they were read at.
//!
//! dockerd and earlier releases refuse an update after a change of the status, such as the end of a rolling update. That is
//! no conflict, so the update is sent again. A spec that another client has changed is never overwritten.

use http::Method;
use serde_json::Value;
use skep_client::url;

use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};

const MAX_RETRIES: usize = 10;

#[derive(Debug)]
pub(crate) struct Update<'a> {
    /// Where the object is read, such as `/services/ID`.
    path: &'a str,
    /// The object from which the new spec was derived.
    read: &'a Value,
    query: &'a [(&'a str, &'a str)],
    headers: &'a [(&'a str, &'a str)],
}

impl<'a> Update<'a> {
    pub(crate) fn of(path: &'a str, read: &'a Value) -> Self {
        Self {
            path,
            read,
            query: &[],
            headers: &[],
        }
    }

    pub(crate) fn query(self, query: &'a [(&'a str, &'a str)]) -> Self {
        Self { query, ..self }
    }

    pub(crate) fn headers(self, headers: &'a [(&'a str, &'a str)]) -> Self {
        Self { headers, ..self }
    }

    pub(crate) async fn send(self, context: &Context, body: &Value) -> Result<Value, CliError> {
        let mut version = version_of(self.read);
        for _ in 0..MAX_RETRIES {
            let error = match self.send_at(context, version, body).await {
                Err(error) if cause_of(&error) == ErrorCause::OutOfSequence => error,
                answer => return answer,
            };
            let current = context.client.get(self.path).await?;
            version = version_for_retry(self.read, version, &current).ok_or(error)?;
        }
        self.send_at(context, version, body).await
    }

    async fn send_at(
        &self,
        context: &Context,
        version: u64,
        body: &Value,
    ) -> Result<Value, CliError> {
        let (method, path) = match self.read.get("ClusterVolume") {
            Some(_) => (Method::PUT, self.path.to_owned()),
            None => (Method::POST, format!("{}/update", self.path)),
        };
        let version = version.to_string();
        let path = url(&path, &[self.query, &[("version", &version)]].concat());
        let client = &context.client;
        client
            .json_with(method, &path, Some(body), self.headers)
            .await
    }
}

fn version_of(object: &Value) -> u64 {
    let object = object.get("ClusterVolume").unwrap_or(object);
    object["Version"]["Index"].as_u64().unwrap_or(0)
}

fn version_for_retry(read: &Value, refused: u64, current: &Value) -> Option<u64> {
    let of_clients = [
        "/Spec",
        "/Labels",
        "/ClusterVolume/ID",
        "/ClusterVolume/Spec",
    ];
    let is_same = |part: &&str| read.pointer(part) == current.pointer(part);
    Some(version_of(current)).filter(|it| *it != refused && of_clients.iter().all(is_same))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_update_is_repeated_only_if_nothing_but_the_status_has_changed() {
        let service =
            |index: u64, name: &str| json!({"Version": {"Index": index}, "Spec": {"Name": name}});
        let volume = |index: u64, label: &str| json!({"Labels": {label: ""}, "ClusterVolume": {"Version": {"Index": index}}});
        for object in [service, volume] {
            let retry = |current| version_for_retry(&object(1, "a"), 1, &current);
            assert_eq!(retry(object(2, "a")), Some(2));
            assert_eq!(retry(object(2, "b")), None);
            assert_eq!(retry(object(1, "a")), None);
        }
    }
}
