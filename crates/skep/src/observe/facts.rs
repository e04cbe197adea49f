//! What the daemon knows of itself and its machine.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use arc_swap::ArcSwap;
use skep_engine::OWN_RUNTIME;

use crate::settings::Config;

/// What does not change while the daemon runs, and the settings that a reload may change.
#[derive(Debug)]
pub struct Facts {
    pub kernel: String,
    /// For example `Debian GNU/Linux 12 (bookworm)`.
    pub operating_system: String,
    /// For example `12`.
    pub os_version: String,
    pub cpus: usize,
    /// Bytes of memory.
    pub memory: i64,
    /// Stays with the data directory.
    id: String,
    config: ArcSwap<Config>,
    pub last_backups: ArcSwap<Vec<skep_backup::LastBackup>>,
    /// The background services of features.
    pub supervisor: skep_supervisor::Supervisor,
}

/// The processor as Go names it.
pub fn go_arch() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

impl Facts {
    /// Reads them from the machine.
    pub fn gather(config: &Config) -> Self {
        let uname = rustix::system::uname();
        let (operating_system, os_version) = os_release();
        let system = rustix::system::sysinfo();
        let bytes = u64::from(system.mem_unit) * system.totalram;
        Self {
            kernel: uname.release().to_string_lossy().into_owned(),
            operating_system,
            os_version,
            cpus: skep_engine::processors() as usize,
            memory: i64::try_from(bytes).unwrap_or(i64::MAX),
            id: engine_id(&config.engine.data_root),
            config: ArcSwap::from_pointee(config.clone()),
            last_backups: ArcSwap::default(),
            supervisor: Default::default(),
        }
    }

    /// The engine's own id, which stays with the data directory.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The host's name, which may change at any time.
    pub fn host_name(&self) -> String {
        rustix::system::uname()
            .nodename()
            .to_string_lossy()
            .into_owned()
    }

    pub fn config(&self) -> Arc<Config> {
        self.config.load_full()
    }

    /// Applies reloaded settings, and returns the attributes of the `reload` event.
    pub fn reload(&self, config: &Config) -> BTreeMap<String, String> {
        let mut next = Config::clone(&self.config());
        next.debug = config.debug;
        next.log_level.clone_from(&config.log_level);
        next.stop_containers = config.stop_containers;
        next.allows_remote_upgrade = config.allows_remote_upgrade;
        next.authorization_plugins
            .clone_from(&config.authorization_plugins);
        next.features.clone_from(&config.features);
        next.backup_keep_manual_hours = config.backup_keep_manual_hours;
        next.backup_to.clone_from(&config.backup_to);
        next.backup_credentials
            .clone_from(&config.backup_credentials);
        next.engine = next.engine.reloadable(&config.engine);
        self.config.store(Arc::new(next));
        self.reload_attributes(config)
    }

    /// The attributes that dockerd's event has.
    fn reload_attributes(&self, config: &Config) -> BTreeMap<String, String> {
        let list = |items: &[String]| serde_json::to_string(items).unwrap_or_default();
        let engine = &config.engine;
        let registries = &engine.registries;
        let features: BTreeMap<&str, bool> = config
            .features
            .iter()
            .map(|feature| match feature.split_once('=') {
                Some((name, value)) => (name, value == "true"),
                None => (feature.as_str(), true),
            })
            .collect();
        let features = match features.is_empty() {
            true => "{}".to_owned(),
            false => serde_json::to_string(&features).unwrap_or_default(),
        };
        let runtimes = engine.runtimes.keys().map(String::as_str);
        let mut runtimes: Vec<&str> = runtimes.chain(OWN_RUNTIME).collect();
        runtimes.sort_unstable();
        runtimes.dedup();
        [
            ("name", self.host_name()),
            ("allow-nondistributable-artifacts", "[]".to_owned()),
            ("debug", config.debug.to_string()),
            ("default-ipc-mode", engine.default_ipc_mode.clone()),
            ("default-runtime", engine.default_runtime.clone()),
            ("default-shm-size", engine.default_shm_size.to_string()),
            ("features", features),
            ("insecure-registries", list(&registries.insecure)),
            ("labels", list(&engine.labels)),
            ("live-restore", (!config.stop_containers).to_string()),
            (
                "max-concurrent-downloads",
                registries.concurrent_downloads.to_string(),
            ),
            (
                "max-concurrent-uploads",
                registries.concurrent_uploads.to_string(),
            ),
            (
                "max-download-attempts",
                registries.download_attempts.to_string(),
            ),
            ("registry-mirrors", list(&registries.mirrors)),
            ("runtimes", runtimes.join(" ")),
            (
                "shutdown-timeout",
                engine.shutdown_timeout_seconds.to_string(),
            ),
        ]
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value))
        .collect()
    }
}

/// Name and version of the distribution.
fn os_release() -> (String, String) {
    let text = std::fs::read_to_string("/etc/os-release")
        .or_else(|_| std::fs::read_to_string("/usr/lib/os-release"))
        .unwrap_or_default();
    let field = |name: &str| {
        let line = text
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        line.map(|value| value.trim_matches(['"', '\'']).to_owned())
    };
    (
        field("PRETTY_NAME").unwrap_or_else(|| "linux".to_owned()),
        field("VERSION_ID").unwrap_or_default(),
    )
}

/// The id kept in the data directory, made at the first start.
fn engine_id(data_root: &Path) -> String {
    let path = data_root.join("engine-id");
    if let Ok(id) = std::fs::read_to_string(&path)
        && !id.trim().is_empty()
    {
        return id.trim().to_owned();
    }
    let mut bytes: [u8; 16] = rand::random();
    // Version 4, variant 1: a random UUID.
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let id = [
        &hex[..8],
        &hex[8..12],
        &hex[12..16],
        &hex[16..20],
        &hex[20..],
    ]
    .join("-");
    if let Err(error) = std::fs::write(&path, &id) {
        tracing::warn!(path = %path.display(), %error, "saving the id of the engine failed, it changes with the next start");
    }
    id
}
