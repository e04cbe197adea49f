//! `shim.json`: what the shim needs beside the OCI configuration. Written by the engine before the
//! shim is spawned, read once by the shim.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::ShimError;
pub use crate::container::OverlaySpec;

/// File names inside a bundle directory.
pub mod files {
    /// The OCI runtime configuration (`oci_spec::runtime::Spec`).
    pub const CONFIG: &str = "config.json";
    /// [`super::ShimSpec`].
    pub const SPEC: &str = "shim.json";
    /// The shim's control and attach socket.
    pub const SOCKET: &str = "shim.sock";
    /// [`super::super::state::ShimState`], there once the container is created.
    pub const STATE: &str = "state.json";
    /// [`super::super::state::ExitRecord`], there once the container has ended.
    pub const EXIT: &str = "exit.json";
    /// The shim's own log; normally empty.
    pub const LOG: &str = "shim.log";
}

/// The complete configuration of one shim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShimSpec {
    /// The container's id, for messages and external runtimes.
    pub id: String,
    /// Standard streams are one pseudo-terminal. Must equal `process.terminal` of `config.json`.
    #[serde(default)]
    pub terminal: bool,
    /// First size of the terminal, `(rows, columns)`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub console_size: Option<(u16, u16)>,
    /// Standard input stays open for attaching clients; otherwise it is `/dev/null`.
    #[serde(default)]
    pub open_stdin: bool,
    /// Close standard input when the first client that sent input goes away.
    #[serde(default)]
    pub stdin_once: bool,
    /// Where the container's output is kept.
    #[serde(default)]
    pub log: LogSpec,
    /// Overlay to mount on `root.path` inside the container's own mount namespace.
    /// Without it `root.path` is used as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overlay: Option<OverlaySpec>,
    /// A compiled filter (see [`crate::seccomp`]) which takes the place of `linux.seccomp`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seccomp_filter: Option<PathBuf>,
    /// Drive this OCI runtime by its command line instead of the embedded one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external: Option<ExternalRuntime>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "driver", rename_all = "kebab-case")]
pub enum LogSpec {
    /// Output reaches attached clients only.
    #[default]
    None,
    /// Docker's `json-file`, one JSON object a line. `local` uses the same form.
    JsonFile(LogFile),
    /// An external service stores it.
    Remote(RemoteLog),
}

/// Output that is sent to an external service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteLog {
    pub sink: Sink,
    /// A file beside it, from which `docker logs` reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache: Option<LogFile>,
    /// Lines are lost when so much waits (`mode=non-blocking`); `None` makes the container wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_buffer_bytes: Option<u64>,
    /// The same for so many lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_buffer_lines: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Sink {
    Syslog(SyslogSink),
    /// The journal of systemd.
    Journald(JournaldSink),
    /// Fluentd's forward protocol.
    Fluentd(FluentdSink),
    /// Graylog's extended format.
    Gelf(GelfSink),
    /// A program on the host that reads a FIFO.
    Plugin(PluginSink),
    /// A file, for a container that does not wait for its disk either (`mode=non-blocking`).
    File(LogFile),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Endpoint {
    /// A socket of the host, datagram or stream.
    Unix(PathBuf),
    /// `host:port`.
    Udp(String),
    /// `host:port`.
    Tcp(String),
}

/// How entries for syslog are written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SyslogFormat {
    /// As local daemons take it: no host name.
    #[default]
    Unix,
    /// RFC 3164.
    Rfc3164,
    /// RFC 5424, whole seconds.
    Rfc5424,
    /// RFC 5424, microseconds.
    Rfc5424Micro,
}

/// `--log-driver syslog`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyslogSink {
    /// `None` looks for this host's daemon.
    pub endpoint: Option<Endpoint>,
    /// The form of entries.
    pub format: SyslogFormat,
    /// Facility, 0 to 23.
    pub facility: u8,
    /// Names the container.
    pub tag: String,
}

/// `--log-driver journald`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournaldSink {
    /// journald's socket.
    pub socket: PathBuf,
    /// Added to every entry.
    pub fields: BTreeMap<String, String>,
}

/// `--log-driver fluentd`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FluentdSink {
    pub endpoint: Endpoint,
    /// Names the container.
    pub tag: String,
    /// Added to every entry.
    pub record: BTreeMap<String, String>,
    /// The container starts even if the service is not listening yet.
    pub is_async: bool,
    /// Times with nanoseconds.
    pub sub_second: bool,
    /// Wait for a receipt of each entry.
    pub request_ack: bool,
    /// First pause before another try; it grows by half each time.
    pub retry_wait_ms: u64,
    /// Tries for one entry before it is given up.
    pub max_retries: u64,
    /// Longest wait for a write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_timeout_ms: Option<u64>,
    /// Longest wait for a receipt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_timeout_ms: Option<u64>,
    /// A connection as old as this is reopened, for servers behind a balancer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reconnect_ms: Option<u64>,
}

/// `--log-driver gelf`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GelfSink {
    /// Where it listens: UDP or TCP.
    pub endpoint: Endpoint,
    /// Added to every entry: an object as JSON.
    pub fields: String,
    /// Of datagrams.
    pub compression: GelfCompression,
    /// 0 to 9; `None` is the format's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub level: Option<u32>,
    /// Pause before a connection is made again.
    pub retry_wait_ms: u64,
    /// How often it is made again for one entry.
    pub max_retries: u64,
}

/// A log plugin. The shim needs only the FIFO; the daemon uses the rest to notify the plugin at the exit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PluginSink {
    pub fifo: PathBuf,
    /// The plugin's own path of the FIFO.
    pub file: PathBuf,
    /// Name of the plugin.
    pub plugin: String,
}

/// How datagrams for Graylog are made smaller.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GelfCompression {
    /// RFC 1952.
    #[default]
    Gzip,
    /// RFC 1950.
    Zlib,
    /// Not at all.
    None,
}

/// One log file and its rotation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFile {
    /// The current file; rotated ones are `path.1`, `path.2`, … (`.gz` when compressed).
    pub path: PathBuf,
    /// Rotate before the file would pass this size; `None` never rotates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_size_bytes: Option<u64>,
    /// Files kept in all, the current one included; at least 1.
    #[serde(default = "one_file")]
    pub max_files: u32,
    #[serde(default)]
    pub compress: bool,
    /// An entry that is not UTF-8 also gets its bytes, as Docker's `local` driver keeps them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_bytes: bool,
    /// Added to every entry as `attrs` (`--log-opt labels=…,env=…,tag=…`).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attrs: BTreeMap<String, String>,
    /// The oldest file becomes `overflow.0`, `overflow.1`, … instead of being deleted. The daemon collects these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overflow: Option<PathBuf>,
}

fn one_file() -> u32 {
    1
}

/// An OCI runtime binary, such as Debian's `runc`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalRuntime {
    /// The program, absolute.
    pub program: PathBuf,
    /// Arguments before the sub-command (`--add-runtime NAME=…` with `runtimeArgs`).
    #[serde(default)]
    pub args: Vec<String>,
    /// The runtime's own state directory, passed as `--root`.
    pub root: PathBuf,
}

impl ShimSpec {
    /// Reads `shim.json` of the bundle directory `dir`.
    pub fn load(dir: &Path) -> Result<Self, ShimError> {
        super::state::load_json(&dir.join(files::SPEC))
    }

    /// Writes `shim.json` into the bundle directory `dir`.
    pub fn save(&self, dir: &Path) -> Result<(), ShimError> {
        super::state::save_json(&dir.join(files::SPEC), self)
    }
}
