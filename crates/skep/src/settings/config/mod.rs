//! The daemon's configuration: flags over daemon.json over defaults, validated once.

mod dashboard;
#[cfg(test)]
mod documented_settings;
mod engine;
mod inherited;
mod mirrors;
mod network;
mod registry;
mod runtime;
#[cfg(test)]
mod tests;
mod tls;
mod unsupported;
mod value;

use std::path::{Path, PathBuf};

use skep_adopt::settings::{DockerdSettings, Inheritance};
use skep_engine::EngineConfig;
use skep_objects::extras::AllowedExtras;

pub use self::dashboard::{DashboardConfig, ProviderConfig};
use self::engine::{engine, generic_resources};
pub use self::registry::OwnRegistryConfig;
pub use self::tls::TlsConfig;
use self::unsupported::{check_drivers, refuse_unsafe, without_effect};
use self::value::{number, wrong};
use super::file::{self, FileError};
use super::flags::FlagValues;
use crate::settings::ApiVersion;

/// The settings in a typical daemon.json.
const SYSTEMD: &str = "native.cgroupdriver=systemd";

#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("invalid value for --{flag}: {reason}")]
    Value {
        /// The flag, also where the value came from the file.
        flag: &'static str,
        reason: String,
    },
    #[error("unable to configure the daemon with file {}: {source}", path.display())]
    InFile {
        path: PathBuf,
        source: Box<ConfigError>,
    },
}

#[derive(Debug, Clone)]
pub struct Config {
    /// Where to listen; empty for the default sockets.
    pub hosts: Vec<String>,
    /// Where a migrated dockerd has listened.
    pub inherited_hosts: Vec<String>,
    /// Group of unix sockets, when asked for.
    pub group: Option<String>,
    /// File with the process id.
    pub pidfile: PathBuf,
    pub tls: TlsConfig,
    pub metrics_addr: Option<String>,
    /// Plugins that are asked about each request to the API, in this order.
    pub authorization_plugins: Vec<String>,
    /// Where backups of volumes go whose labels do not say.
    pub backup_to: Option<String>,
    /// The file with the destination's credentials.
    pub backup_credentials: Option<PathBuf>,
    /// For how long manual backups are kept in addition to the retention.
    pub backup_keep_manual_hours: u32,
    /// The dashboard, where one is asked for.
    pub dashboard: Option<DashboardConfig>,
    /// This node's own registry, where one is asked for.
    pub registry: Option<OwnRegistryConfig>,
    /// Address or interface that `swarm init` and `join` advertise when not told.
    pub swarm_default_advertise_addr: Option<String>,
    /// Whether services take an image that is here without asking its registry
    /// (`DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1`).
    pub prefer_local_images: bool,
    /// Which features beyond Docker's API services may use on this node.
    pub service_extras: AllowedExtras,
    /// `kind=value` that this node offers to the scheduler.
    pub node_generic_resources: Vec<String>,
    /// `debug`, `info`, `warn`, `error` or `fatal`.
    pub log_level: String,
    /// Whether the daemon logs JSON.
    pub log_json: bool,
    /// Whether debug mode is on.
    pub debug: bool,
    /// Whether containers stop with the daemon.
    pub stop_containers: bool,
    /// Whether `swarm upgrade` may replace this program.
    pub allows_remote_upgrade: bool,
    /// Whether it says of itself that experimental features are on.
    pub experimental: bool,
    /// Clients that speak an older version of the API are refused.
    pub min_api_version: ApiVersion,
    /// The daemon's own `oom_score_adj`, when it is to have one.
    pub oom_score_adjust: Option<i32>,
    /// `name=true` or `name=false`.
    pub features: Vec<String>,
    /// Whose subordinate ids containers have: `default`, `user` or `user:group`.
    pub userns_remap: Option<String>,
    /// The engine's part.
    pub engine: EngineConfig,
    /// The file that was read.
    pub file: Option<PathBuf>,
    /// Whether the file was written for dockerd. Then unusable entries of `hosts` are ignored.
    pub is_dockers_file: bool,
    /// Whether a flag or a file that was written for skep names the data root.
    pub is_data_root_set: bool,
    /// Settings that were given and mean nothing here.
    pub ignored: Vec<String>,
}

impl Config {
    /// Reads daemon.json, lays it under the flags and checks every value.
    pub fn load(flags: &FlagValues) -> Result<Self, ConfigError> {
        Self::load_over(flags, &FlagValues::default())
    }

    /// The same with the settings that a migration has left in the data root.
    pub fn load_with_inherited(flags: &FlagValues, data_root: &Path) -> Result<Self, ConfigError> {
        let (own, path) = (
            Self::load(flags)?,
            data_root.join(skep_adopt::settings::FILE),
        );
        match inherited::read(&path)? {
            none if none == FlagValues::default() => Ok(own),
            inherited => Self::load_over(flags, &inherited).map_err(|error| ConfigError::InFile {
                path,
                source: Box::new(error),
            }),
        }
    }

    /// Which of a dockerd's settings this daemon would take over.
    pub fn inheritance(
        flags: &FlagValues,
        dockerd: &DockerdSettings,
    ) -> Result<Inheritance, ConfigError> {
        let own = file::merge(flags, file::DEFAULT_FILES.map(Path::new))?.given;
        Ok(inherited::decide(own, dockerd, |given| {
            Some(Self::build(given).err()?.to_string())
        }))
    }

    fn load_over(flags: &FlagValues, inherited: &FlagValues) -> Result<Self, ConfigError> {
        let mut settings = file::merge(flags, file::DEFAULT_FILES.map(Path::new))?;
        for name in inherited.names().filter(|it| *it != "host") {
            if name == "default-ulimit" {
                // Each limit is a setting of its own, and its last value counts.
                let limits = [inherited.list(name), settings.given.list(name)].concat();
                settings.given.set(name, limits);
            } else if !settings.given.names().any(|it| it == name) {
                settings.given.set(name, inherited.list(name));
            }
        }
        let config =
            Self::build(&settings.given).map_err(|error| match (error, &settings.file) {
                (ConfigError::Value { flag, reason }, Some(path))
                    if flags.value(flag).is_none() =>
                {
                    ConfigError::InFile {
                        path: path.clone(),
                        source: Box::new(ConfigError::Value { flag, reason }),
                    }
                }
                (error, _) => error,
            })?;
        let of_file = settings.ignored.iter().map(|key| format!("setting {key}"));
        Ok(Self {
            ignored: config.ignored.iter().cloned().chain(of_file).collect(),
            file: settings.file,
            inherited_hosts: inherited.list("host"),
            is_dockers_file: settings.is_dockers,
            is_data_root_set: flags.value("data-root").is_some()
                || (config.is_data_root_set && !settings.is_dockers),
            ..config
        })
    }

    fn build(given: &FlagValues) -> Result<Self, ConfigError> {
        refuse_unsafe(given)?;
        check_drivers(given)?;
        let debug = given.flag("debug").unwrap_or(false);
        let mut engine = engine(given)?;
        engine.stop_containers = stop_containers(given)?;
        let pidfile = match given.value("pidfile") {
            Some(path) => PathBuf::from(path),
            None => engine.exec_root.join("skep.pid"),
        };
        let ignored = without_effect(given, &engine);
        Ok(Self {
            hosts: given.list("host"),
            inherited_hosts: Vec::new(),
            group: given.value("group"),
            pidfile,
            tls: TlsConfig::of(given),
            metrics_addr: given.value("metrics-addr"),
            authorization_plugins: given.list("authorization-plugin"),
            backup_to: backup_to(given)?,
            backup_keep_manual_hours: value::number(given, "backup-keep-manual")?.unwrap_or(48),
            backup_credentials: given.value("backup-credentials").map(PathBuf::from),
            dashboard: dashboard::dashboard(given)?,
            registry: registry::own_registry(given)?,
            swarm_default_advertise_addr: given.value("swarm-default-advertise-addr"),
            prefer_local_images: std::env::var("DOCKER_SERVICE_PREFER_OFFLINE_IMAGE")
                .is_ok_and(|value| value == "1"),
            service_extras: service_extras(given)?,
            node_generic_resources: generic_resources(given)?,
            log_level: log_level(given, debug)?,
            log_json: log_json(given)?,
            debug,
            stop_containers: engine.stop_containers,
            allows_remote_upgrade: given.flag("remote-upgrade").unwrap_or(true),
            experimental: given.flag("experimental").unwrap_or(false),
            min_api_version: min_api_version(given)?,
            oom_score_adjust: oom_score(given)?,
            features: given.list("feature"),
            userns_remap: given.value("userns-remap").filter(|it| !it.is_empty()),
            engine,
            file: None,
            is_dockers_file: false,
            is_data_root_set: given.value("data-root").is_some(),
            ignored,
        })
    }
}

fn log_level(given: &FlagValues, debug: bool) -> Result<String, ConfigError> {
    let level = given
        .value("log-level")
        .unwrap_or_else(|| "info".to_owned());
    match level.as_str() {
        _ if debug => Ok("debug".to_owned()),
        "trace" | "debug" | "info" | "warn" | "warning" | "error" | "fatal" | "panic" => Ok(level),
        _ => Err(wrong(
            "log-level",
            format!("not a valid logging level: {level:?}"),
        )),
    }
}

fn log_json(given: &FlagValues) -> Result<bool, ConfigError> {
    match given.value("log-format").as_deref() {
        None | Some("text" | "") => Ok(false),
        Some("json") => Ok(true),
        Some(other) => Err(wrong("log-format", format!("invalid log format: {other}"))),
    }
}

/// `--min-api-version`, or `DOCKER_MIN_API_VERSION`.
fn min_api_version(given: &FlagValues) -> Result<ApiVersion, ConfigError> {
    let of_environment = || std::env::var("DOCKER_MIN_API_VERSION").ok();
    let Some(text) = given.value("min-api-version").or_else(of_environment) else {
        return Ok(ApiVersion::OLDEST);
    };
    let known = ApiVersion::OLDEST..=ApiVersion::NEWEST;
    let asked = ApiVersion::parse(&text).filter(|version| known.contains(version));
    asked.ok_or_else(|| {
        let reason = format!(
            "{text}: want a version from {} to {}",
            ApiVersion::OLDEST,
            ApiVersion::NEWEST
        );
        wrong("min-api-version", reason)
    })
}

fn backup_to(given: &FlagValues) -> Result<Option<String>, ConfigError> {
    let place = given.value("backup-to").filter(|place| !place.is_empty());
    if let Some(place) = &place {
        skep_restic::Destination::parse(place)
            .map_err(|error| wrong("backup-to", error.to_string()))?;
    }
    Ok(place)
}

fn service_extras(given: &FlagValues) -> Result<AllowedExtras, ConfigError> {
    match given.value("service-extras") {
        Some(text) => AllowedExtras::parse(&text).map_err(|reason| wrong("service-extras", reason)),
        None => Ok(AllowedExtras::default()),
    }
}

/// Whether containers are stopped with the daemon. Either flag can request that; by default they keep
/// running.
fn stop_containers(given: &FlagValues) -> Result<bool, ConfigError> {
    match (given.flag("stop-containers"), given.flag("live-restore")) {
        (Some(true), Some(true)) => Err(wrong(
            "live-restore",
            "it is the opposite of --stop-containers",
        )),
        (Some(stop), _) => Ok(stop),
        (None, Some(live)) => Ok(!live),
        (None, None) => Ok(false),
    }
}

fn oom_score(given: &FlagValues) -> Result<Option<i32>, ConfigError> {
    let score: Option<i32> = number(given, "oom-score-adjust")?;
    match score {
        Some(score) if !(-1000..=1000).contains(&score) => Err(wrong(
            "oom-score-adjust",
            format!("{score} is not from -1000 to 1000"),
        )),
        score => Ok(score),
    }
}
