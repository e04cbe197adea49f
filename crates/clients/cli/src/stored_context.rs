//! Stores contexts on disk: `contexts/meta/DIGEST/meta.json`, and `contexts/tls/DIGEST/docker/*.pem`.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use skep_client::TlsFiles;
use skep_files::{Durability, NewFile, ignore_not_found};

use crate::caller::env;
use crate::context::{Context, DEFAULT};
use crate::error::CliError;

/// Where `skep daemon` listens, and where dockerd does; the first that exists is taken.
const SOCKETS: [&str; 2] = ["/run/skep/skep.sock", "/var/run/docker.sock"];

const DEFAULT_DESCRIPTION: &str = "Current DOCKER_HOST based configuration";

pub(crate) const TLS_FILES: [&str; 3] = ["ca.pem", "cert.pem", "key.pem"];

#[derive(Debug, Clone)]
pub(crate) struct StoredContext {
    pub(crate) name: String,
    /// `meta.json`.
    pub(crate) meta: Value,
    /// The directory of `meta.json`. `None` for the default context.
    pub(crate) meta_dir: Option<PathBuf>,
    pub(crate) tls_dir: Option<PathBuf>,
}

/// A server that `swarm init ssh://` or `node add` has set up.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct KnownServer {
    pub(crate) url: String,
    pub(crate) node: String,
    pub(crate) is_manager: bool,
    pub(crate) has_firewall: bool,
}

fn dir_of(config_dir: &Path, kind: &str, name: &str) -> PathBuf {
    let digest = Sha256::digest(name.as_bytes());
    let id: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    config_dir.join("contexts").join(kind).join(id)
}

pub(crate) fn check_name(name: &str) -> Result<(), CliError> {
    if name.is_empty() {
        return Err(CliError::new("context name cannot be empty"));
    }
    if name == DEFAULT {
        return Err(CliError::new("\"default\" is a reserved context name"));
    }
    let mut letters = name.chars();
    let is_name = letters.next().is_some_and(|c| c.is_ascii_alphanumeric())
        && name.len() > 1
        && letters.all(|c| c.is_ascii_alphanumeric() || "_.+-".contains(c));
    match is_name {
        true => Ok(()),
        false => Err(CliError::new(format!(
            "context name {name:?} is invalid, names are validated against regexp \"^[a-zA-Z0-9][a-zA-Z0-9_.+-]+$\""
        ))),
    }
}

impl StoredContext {
    /// Does not write anything.
    pub(crate) fn new(config_dir: &Path, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            meta: json!({"Name": name, "Metadata": {}, "Endpoints": {}}),
            meta_dir: Some(dir_of(config_dir, "meta", name)),
            tls_dir: Some(dir_of(config_dir, "tls", name)),
        }
    }

    pub(crate) fn load(config_dir: &Path, name: &str) -> Result<Self, CliError> {
        let mut stored = Self::new(config_dir, name);
        let path = dir_of(config_dir, "meta", name).join("meta.json");
        let text = std::fs::read(&path).map_err(|error| {
            CliError::new(format!(
                "context {name:?}: context not found: open {}: {}",
                path.display(),
                crate::error::io_text(&error)
            ))
        })?;
        stored.meta = serde_json::from_slice(&text).map_err(|error| {
            CliError::new(format!("context {name:?}: {}: {error}", path.display()))
        })?;
        Ok(stored)
    }

    /// Like [`Self::load`], but also finds the default context.
    pub(crate) fn find(context: &Context, name: &str) -> Result<Self, CliError> {
        if name != DEFAULT {
            return Self::load(&context.config_dir, name);
        }
        let host = env("DOCKER_HOST").unwrap_or_else(default_host);
        Ok(Self {
            name: DEFAULT.to_owned(),
            meta: json!({
                "Name": DEFAULT, "Metadata": {"Description": DEFAULT_DESCRIPTION},
                "Endpoints": {"docker": {"Host": host, "SkipTLSVerify": false}},
            }),
            meta_dir: None,
            tls_dir: None,
        })
    }

    /// Includes the default context.
    pub(crate) fn all(context: &Context) -> Result<Vec<Self>, CliError> {
        let mut all = vec![Self::find(context, DEFAULT)?];
        let Ok(entries) = std::fs::read_dir(context.config_dir.join("contexts/meta")) else {
            return Ok(all);
        };
        for entry in entries {
            let Ok(text) = std::fs::read(entry?.path().join("meta.json")) else {
                continue;
            };
            let meta: Value = serde_json::from_slice(&text).unwrap_or_default();
            if let Some(name) = meta["Name"].as_str() {
                all.push(Self::load(&context.config_dir, name)?);
            }
        }
        all.sort_by(|a, b| crate::output::natural_cmp(&a.name, &b.name));
        Ok(all)
    }

    pub(crate) fn exists(&self) -> bool {
        self.meta_dir
            .as_ref()
            .is_some_and(|dir| dir.join("meta.json").exists())
    }

    pub(crate) fn host(&self) -> String {
        let host = self
            .meta
            .pointer("/Endpoints/docker/Host")
            .and_then(Value::as_str);
        host.unwrap_or_default().to_owned()
    }

    /// Empty for other contexts, and if `context update` has set a host that is none of them.
    pub(crate) fn servers(&self) -> Vec<KnownServer> {
        let all = serde_json::from_value(self.meta["Metadata"]["Servers"].clone()).ok();
        let is_host = |it: &KnownServer| self.host().strip_suffix(SOCKETS[0]) == Some(&it.url);
        all.filter(|all: &Vec<KnownServer>| all.iter().any(is_host))
            .unwrap_or_default()
    }

    /// Docker's CLI knows only one host, and gets the first manager.
    pub(crate) fn set_servers(&mut self, all: &[KnownServer]) {
        self.meta["Metadata"]["Servers"] = json!(all);
        if let Some(first) = all.iter().find(|it| it.is_manager) {
            self.meta["Endpoints"]["docker"] =
                json!({"Host": format!("{}{}", first.url, SOCKETS[0]), "SkipTLSVerify": false});
        }
    }

    pub(crate) fn description(&self) -> &str {
        let text = self
            .meta
            .pointer("/Metadata/Description")
            .and_then(Value::as_str);
        text.unwrap_or_default()
    }

    /// `None` if the context has neither TLS files nor the option to skip the check of the server.
    pub(crate) fn tls_files(&self) -> Option<TlsFiles> {
        let dir = self.tls_dir.as_ref()?.join("docker");
        let unchecked =
            self.meta.pointer("/Endpoints/docker/SkipTLSVerify") == Some(&Value::Bool(true));
        let file = |name: &str| dir.join(name);
        let has_files = TLS_FILES.iter().any(|name| file(name).exists());
        (has_files || unchecked).then(|| TlsFiles {
            ca: (!unchecked).then(|| file("ca.pem")),
            cert: file("cert.pem"),
            key: file("key.pem"),
            swarm: None,
        })
    }

    /// The names of existing TLS files.
    pub(crate) fn tls_names(&self) -> Vec<&'static str> {
        let Some(dir) = &self.tls_dir else {
            return Vec::new();
        };
        let there = TLS_FILES
            .into_iter()
            .filter(|name| dir.join("docker").join(name).exists());
        there.collect()
    }

    /// Writes `meta.json` and these TLS files.
    pub(crate) fn save(&self, tls: &[(&str, Vec<u8>)]) -> Result<(), CliError> {
        let (Some(meta_dir), Some(tls_dir)) = (&self.meta_dir, &self.tls_dir) else {
            return Err(CliError::new("the default context cannot be written"));
        };
        let failed =
            |error: std::io::Error| CliError::new(format!("context {:?}: {error}", self.name));
        std::fs::create_dir_all(meta_dir).map_err(failed)?;
        for (name, bytes) in tls {
            let dir = tls_dir.join("docker");
            std::fs::create_dir_all(&dir).map_err(failed)?;
            write_private(&dir.join(name), bytes).map_err(failed)?;
        }
        let written =
            NewFile::create_shared(&meta_dir.join("meta.json"), 0o666).and_then(|mut file| {
                file.write_all(self.meta.to_string().as_bytes())?;
                file.commit(Durability::Cached)
            });
        written.map_err(failed)
    }

    /// Removes the TLS files, for a new endpoint.
    pub(crate) fn forget_tls(&self) -> Result<(), CliError> {
        let Some(dir) = self.tls_dir.as_ref().map(|dir| dir.join("docker")) else {
            return Ok(());
        };
        ignore_not_found(std::fs::remove_dir_all(&dir))
            .map_err(|error| CliError::new(format!("remove {}: {error}", dir.display())))
    }

    pub(crate) fn remove(&self) -> Result<(), CliError> {
        for dir in [&self.meta_dir, &self.tls_dir].into_iter().flatten() {
            ignore_not_found(std::fs::remove_dir_all(dir))
                .map_err(|error| CliError::new(format!("remove {}: {error}", dir.display())))?;
        }
        Ok(())
    }
}

/// The address if the user has not chosen any.
pub(crate) fn default_host() -> String {
    let socket = SOCKETS
        .iter()
        .find(|socket| Path::new(socket).exists())
        .unwrap_or(&SOCKETS[1]);
    format!("unix://{socket}")
}

fn write_private(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    use std::os::unix::fs::OpenOptionsExt as _;
    let mut options = std::fs::OpenOptions::new();
    let mut file = options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(bytes)
}
