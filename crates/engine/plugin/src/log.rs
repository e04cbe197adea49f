//! Log plugins: `LogDriver`. Entries are protobuf messages, each after its length, which the container's shim writes
//! to a FIFO. Reading them back, the plugin answers with a stream of the same form.

use std::path::Path;

use bytes::{Buf as _, BytesMut};
use futures::Stream;
use prost::Message as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::capability::Capability;
use crate::client::{LONG_TIMEOUT, TIMEOUT};
use crate::error::PluginError;
use crate::plugin::Plugin;
use crate::registry::Plugins;

/// Lines are cut far below this length.
const MAX_ENTRY_BYTES: usize = 1 << 20;

/// A plugin that takes logs.
#[derive(Debug, Clone)]
pub struct LogDriver(Plugin);

/// A line of output, or a part of one.
#[derive(Clone, PartialEq, prost::Message)]
pub struct LogEntry {
    /// `stdout` or `stderr`.
    #[prost(string, tag = "1")]
    pub source: String,
    #[prost(int64, tag = "2")]
    pub time_nano: i64,
    /// Without its line feed.
    #[prost(bytes = "vec", tag = "3")]
    pub line: Vec<u8>,
    #[prost(bool, tag = "4")]
    pub partial: bool,
    #[prost(message, optional, tag = "5")]
    pub partial_log_metadata: Option<PartialLogEntryMetadata>,
}

/// Which part of a line an entry is.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PartialLogEntryMetadata {
    #[prost(bool, tag = "1")]
    pub last: bool,
    #[prost(string, tag = "2")]
    pub id: String,
    #[prost(int32, tag = "3")]
    pub ordinal: i32,
}

/// What of a log is wanted.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ReadConfig {
    /// RFC 3339.
    pub since: String,
    /// The same; the year 1 for no end.
    pub until: String,
    /// Lines from the end; -1 for all.
    pub tail: i64,
    pub follow: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Capabilities {
    read_logs: bool,
    cap: ReadLogs,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ReadLogs {
    read_logs: bool,
}

impl LogDriver {
    /// The log plugin of a name.
    ///
    /// # Errors
    /// There is none, or it takes no logs.
    pub async fn get(plugins: &Plugins, name: &str) -> Result<Self, PluginError> {
        plugins.get(name, Capability::Log).await.map(Self)
    }

    /// The same for a container that has it already: the plugin may still be starting.
    ///
    /// # Errors
    /// It did not come in time, or takes no logs.
    pub async fn wait_for(plugins: &Plugins, name: &str) -> Result<Self, PluginError> {
        plugins.wait_for(name, Capability::Log).await.map(Self)
    }

    #[must_use]
    pub fn plugin(&self) -> &Plugin {
        &self.0
    }

    /// Has the plugin read a FIFO. `info` describes the container, in Docker's form.
    pub async fn start(&self, file: &Path, info: &Value) -> Result<(), PluginError> {
        let request = json!({ "File": file, "Info": info });
        let started = self.0.call("LogDriver.StartLogging", &request, TIMEOUT);
        started.await.map(|_: Value| ())
    }

    /// Has the plugin read a FIFO no more. What was written to it must be on its way already.
    pub async fn stop(&self, file: &Path) -> Result<(), PluginError> {
        let request = json!({ "File": file });
        let stopped = self.0.call("LogDriver.StopLogging", &request, LONG_TIMEOUT);
        stopped.await.map(|_: Value| ())
    }

    /// Whether the plugin supports reading logs. Reporting this is optional.
    pub async fn can_read(&self) -> bool {
        let nothing = json!({});
        let asked = self.0.call("LogDriver.Capabilities", &nothing, TIMEOUT);
        let answer: Result<Capabilities, _> = asked.await;
        answer.is_ok_and(|answer| answer.read_logs || answer.cap.read_logs)
    }

    /// Reads back the log of a container.
    pub async fn read(
        &self,
        config: &ReadConfig,
        info: &Value,
    ) -> Result<impl Stream<Item = Result<LogEntry, String>> + Send + use<>, PluginError> {
        // dockerd sends the first key, and its documentation names the second.
        let request = json!({ "Config": config, "ReadConfig": config, "Info": info });
        let answer = self.0.stream("LogDriver.ReadLogs", &request, TIMEOUT);
        let state = (answer.await?, BytesMut::new());
        Ok(futures::stream::try_unfold(
            state,
            async |(mut answer, mut read)| loop {
                if let Some(entry) = next_entry(&mut read)? {
                    return Ok(Some((entry, (answer, read))));
                }
                match answer.chunk().await.map_err(|error| error.to_string())? {
                    Some(more) => read.extend_from_slice(&more),
                    None if read.is_empty() => return Ok(None),
                    None => return Err("the log is truncated within an entry".to_owned()),
                }
            },
        ))
    }
}

/// Takes the first entry out of what was read, if it is whole.
pub fn next_entry(read: &mut BytesMut) -> Result<Option<LogEntry>, String> {
    let Some(head) = read.first_chunk::<4>() else {
        return Ok(None);
    };
    let length = usize::try_from(u32::from_be_bytes(*head)).unwrap_or(usize::MAX);
    if length > MAX_ENTRY_BYTES {
        return Err(format!(
            "an entry has {length} bytes, more than the maximum of {MAX_ENTRY_BYTES}"
        ));
    }
    if read.len() < 4 + length {
        return Ok(None);
    }
    read.advance(4);
    let entry = LogEntry::decode(read.split_to(length).freeze());
    entry.map(Some).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_taken_when_they_are_whole_and_none_is_endless() {
        let entry = LogEntry {
            source: "stdout".to_owned(),
            time_nano: 7,
            line: b"hello".to_vec(),
            ..LogEntry::default()
        };
        let body = entry.encode_to_vec();
        let mut bytes = u32::try_from(body.len()).unwrap().to_be_bytes().to_vec();
        bytes.extend(body);
        let mut read = BytesMut::new();
        for byte in &bytes[..bytes.len() - 1] {
            read.extend_from_slice(&[*byte]);
            assert_eq!(next_entry(&mut read), Ok(None));
        }
        read.extend_from_slice(&bytes[bytes.len() - 1..]);
        assert_eq!(next_entry(&mut read), Ok(Some(entry)));
        assert!(read.is_empty());
        let mut endless = BytesMut::from(&[0xff; 4][..]);
        assert!(next_entry(&mut endless).is_err());
    }
}
