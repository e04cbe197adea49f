//! Logs that plugins take: the FIFO between a container's shim and its plugin, and reading back.
//!
//! The shim writes to the FIFO, also while no daemon runs. The plugin is notified of the FIFO before the start, and of
//! the exit once the shim has closed it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::StreamExt as _;
use rustix::fs::{FileType, FlockOperation, Mode, OFlags};
use serde_json::Value;
use skep_objects::ErrorKind;
use skep_objects::ids::{new_id, short_id};
use skep_plugin::log::{LogDriver, LogEntry, ReadConfig};
use skep_plugin::{PluginError, Plugins};
use skep_runtime::shim::{LogSpec, PluginSink, ShimSpec, Sink};

use super::tag::described;
use crate::error::{EngineError, Result};
use crate::interface::{BoxStream, LogOptions, LogRecord, StreamKind};
use crate::record::Record;
use crate::timestamp;

/// Where managed plugins look for FIFOs.
const DIRECTORY: &str = "/run/docker/logging";
/// How long the shim may take to pass on the last lines.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(40);

/// Asks the container's log plugin to start logging. Also returns whether the plugin can read logs back. Blocks.
pub(super) fn begin(
    plugins: &Plugins,
    record: &Record,
    exec_root: &Path,
) -> Result<(PluginSink, bool)> {
    let name = &record.host_config.log_config.driver;
    let failed = |error: PluginError| {
        let text = format!(
            "failed to create task for container: failed to initialize logging driver: {error}"
        );
        EngineError::Start(text)
    };
    let runtime = tokio::runtime::Handle::current();
    let driver = runtime.block_on(LogDriver::wait_for(plugins, name));
    let driver = driver.map_err(failed)?;
    let file = format!("{}-{}", record.id, short_id(&new_id()));
    let file = match driver.plugin().has_own_paths() {
        true => Path::new(DIRECTORY).join(file),
        false => exec_root.join("logging").join(file),
    };
    let fifo = driver.plugin().host_path(&file).map_err(failed)?;
    if let Some(directory) = fifo.parent() {
        std::fs::create_dir_all(directory).map_err(EngineError::io("create", directory))?;
    }
    rustix::fs::mknodat(
        rustix::fs::CWD,
        &fifo,
        FileType::Fifo,
        Mode::from_raw_mode(0o700),
        0,
    )
    .map_err(|error| EngineError::io("create", &fifo)(error.into()))?;
    // A plugin may open it within the call, which blocks without a writer. It then reads until there is none, so this one
    // stays open beside the shim's.
    let writer = open(&fifo).map_err(|error| EngineError::io("open", &fifo)(error.into()))?;
    if let Err(error) = runtime.block_on(driver.start(&file, &info(record))) {
        let _ = std::fs::remove_file(&fifo);
        return Err(failed(error));
    }
    plugins.keep_log_open(&record.id, writer);
    let sink = PluginSink {
        fifo,
        file,
        plugin: driver.plugin().name().to_owned(),
    };
    Ok((sink, runtime.block_on(driver.can_read())))
}

/// The plugin that the container in this bundle writes to, if there is one.
pub(crate) fn sink(bundle: &Path) -> Option<PluginSink> {
    match ShimSpec::load(bundle).ok()?.log {
        LogSpec::Remote(log) => match log.sink {
            Sink::Plugin(sink) => Some(sink),
            _ => None,
        },
        _ => None,
    }
}

/// Tells the plugin of the end, once it has the last line, and removes the FIFO.
pub(crate) async fn end(plugins: Plugins, sink: PluginSink) {
    if tokio::time::timeout(LAST_LINES_TIMEOUT, released(&sink.fifo))
        .await
        .is_err()
    {
        tracing::warn!(plugin = %sink.plugin, "sending a container's last log lines to its log plugin failed");
    }
    let stopped = async {
        let driver = LogDriver::get(&plugins, &sink.plugin).await?;
        driver.stop(&sink.file).await
    };
    if let Err(error) = stopped.await {
        tracing::warn!(%error, "notifying the log plugin of a container's exit failed");
    }
    let _ = std::fs::remove_file(&sink.fifo);
}

fn open(fifo: &Path) -> rustix::io::Result<std::os::fd::OwnedFd> {
    let flags = OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC;
    rustix::fs::open(fifo, flags, Mode::empty())
}

/// Waits until the shim's process has let go of the FIFO.
async fn released(fifo: &Path) {
    let Ok(fifo) = open(fifo) else {
        return;
    };
    let mut pause = Duration::from_millis(2);
    while rustix::fs::flock(&fifo, FlockOperation::NonBlockingLockExclusive).is_err() {
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(Duration::from_millis(250));
    }
}

/// Removes the FIFOs of containers that do not run, which a crash left.
pub(crate) fn sweep(exec_root: &Path, runs: impl Fn(&str) -> bool) {
    let files = std::fs::read_dir(exec_root.join("logging"));
    for file in files.into_iter().flatten().flatten() {
        let name = file.file_name().to_string_lossy().into_owned();
        if !name.split_once('-').is_some_and(|(id, _)| runs(id)) {
            let _ = std::fs::remove_file(file.path());
        }
    }
}

/// Reads the log back from the plugin; nothing if it cannot do that.
pub(crate) async fn read(
    plugins: &Plugins,
    record: &Record,
    options: &LogOptions,
) -> Result<Option<BoxStream<Result<LogRecord>>>> {
    let name = &record.host_config.log_config.driver;
    let failed = |error: PluginError| EngineError::refused(error.kind(), error.to_string());
    let driver = match LogDriver::get(plugins, name).await {
        // There may be a copy.
        Err(error) if error.is_absent() => return Ok(None),
        driver => driver.map_err(failed)?,
    };
    if !driver.can_read().await {
        return Ok(None);
    }
    let config = ReadConfig {
        since: timestamp::text_or_zero(options.since),
        until: timestamp::text_or_zero(options.until),
        tail: options
            .tail
            .map_or(-1, |lines| i64::try_from(lines).unwrap_or(-1)),
        follow: options.follow,
    };
    let entries = driver.read(&config, &info(record)).await.map_err(failed)?;
    let (wants, plugin) = (options.clone(), name.clone());
    let records = entries.filter_map(move |entry| {
        let entry = entry.map(log_record).map_err(|why| {
            let text = format!("plugin {plugin:?}: LogDriver.ReadLogs: {why}");
            EngineError::refused(ErrorKind::Internal, text)
        });
        let is_wanted = entry.as_ref().map_or(true, |entry| match entry.stream {
            StreamKind::Stderr => wants.stderr,
            _ => wants.stdout,
        });
        std::future::ready(is_wanted.then_some(entry))
    });
    Ok(Some(records.boxed()))
}

fn log_record(entry: LogEntry) -> LogRecord {
    let mut line = entry.line;
    let goes_on = entry.partial && entry.partial_log_metadata.is_none_or(|part| !part.last);
    if !goes_on && !line.ends_with(b"\n") {
        line.push(b'\n');
    }
    let nanos = u64::try_from(entry.time_nano).unwrap_or_default();
    LogRecord {
        stream: match entry.source.as_str() {
            "stderr" => StreamKind::Stderr,
            _ => StreamKind::Stdout,
        },
        time: std::time::UNIX_EPOCH + Duration::from_nanos(nanos),
        bytes: line.into(),
        attributes: Vec::new(),
    }
}

/// The container as plugins know it.
fn info(record: &Record) -> Value {
    let mut info = described(record);
    if let Some(fields) = info.as_object_mut() {
        // The others are for templates.
        fields.retain(|name, _| {
            name == "Config" || name == "DaemonName" || name.starts_with("Container")
        });
        fields.insert(
            "LogPath".to_owned(),
            PathBuf::new().to_string_lossy().into(),
        );
    }
    info
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_is_read_back_has_one_line_feed() {
        for line in ["text", "text\n"] {
            let entry = LogEntry {
                line: line.into(),
                ..LogEntry::default()
            };
            assert_eq!(log_record(entry).bytes, "text\n");
        }
    }
}
