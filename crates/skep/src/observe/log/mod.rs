//! The daemon's own log. From the level that the settings name it goes to standard error; the last lines,
//! those of level debug too, stay in memory for `skep debug dump`.

mod line;
mod output;
mod recent;
mod repeats;
mod ring;

use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry, fmt, reload};

use crate::settings::Config;
use output::Output;
use recent::RecentLines;

pub use recent::recent;

/// Libraries that log every frame they send. `rustls` warns of each bad handshake too, so any client could fill the log.
const QUIET: [(&str, LevelFilter); 5] = [
    ("h2", LevelFilter::WARN),
    ("hyper", LevelFilter::WARN),
    ("hyper_util", LevelFilter::WARN),
    ("rustls", LevelFilter::ERROR),
    ("tower", LevelFilter::WARN),
];

/// Changes the level of what goes to standard error.
#[derive(Debug)]
pub struct LogHandle(reload::Handle<EnvFilter, Registry>);

/// Starts logging. `SKEP_LOG` may name levels by module, for developers.
pub fn init(config: &Config) -> LogHandle {
    let (filter, handle) = reload::Layer::new(filter(config));
    let text = fmt::layer()
        .with_ansi(false)
        .with_writer(Output::new(config.log_json));
    let text = match config.log_json {
        true => text.json().boxed(),
        false => text.boxed(),
    };
    // A second subscriber is refused; in that case a test has already installed one.
    let _ = tracing_subscriber::registry()
        .with(text.with_filter(filter))
        .with(RecentLines.with_filter(kept()))
        .try_init();
    LogHandle(handle)
}

/// Starts logging in a process that the daemon has started, and whose standard error is the daemon's.
pub fn init_in_child() {
    let levels = Targets::new()
        .with_default(LevelFilter::INFO)
        .with_targets(QUIET);
    let text = fmt::layer()
        .with_ansi(false)
        .with_writer(Output::new(false));
    tracing_subscriber::registry()
        .with(text.with_filter(levels))
        .init();
}

impl LogHandle {
    /// Applies the level of another configuration.
    pub fn set(&self, config: &Config) {
        if let Err(error) = self.0.reload(filter(config)) {
            tracing::warn!(%error, "changing the log level failed");
        }
    }
}

/// The levels that go to standard error.
fn filter(config: &Config) -> EnvFilter {
    let level = match config.log_level.as_str() {
        "trace" => LevelFilter::TRACE,
        "debug" => LevelFilter::DEBUG,
        "warn" | "warning" => LevelFilter::WARN,
        "error" | "fatal" | "panic" => LevelFilter::ERROR,
        _ => LevelFilter::INFO,
    };
    let builder = EnvFilter::builder().with_default_directive(level.into());
    let given = std::env::var("SKEP_LOG").unwrap_or_default();
    QUIET
        .iter()
        .filter_map(|(target, level)| format!("{target}={level}").parse().ok())
        .fold(builder.parse_lossy(given), EnvFilter::add_directive)
}

/// What is kept in memory: all that skep's own crates say but for single packets, and warnings of libraries.
fn kept() -> Targets {
    Targets::new()
        .with_default(LevelFilter::WARN)
        .with_target("skep", LevelFilter::DEBUG)
        .with_targets(QUIET)
}
