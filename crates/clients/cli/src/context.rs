//! The context of every command: the client of the daemon, and the user's configuration.

use std::path::{Path, PathBuf};

use serde_json::Value;
use skep_client::{Client, TlsFiles};
use tokio::sync::mpsc::UnboundedSender;

use crate::config::ConfigFile;

/// The name of the context that flags and environment make.
pub(crate) const DEFAULT: &str = "default";

#[derive(Debug)]
pub struct Context {
    pub client: Client,
    /// The directory of `config.json`.
    pub config_dir: PathBuf,
    /// `config.json`, or an empty object.
    pub(crate) config: Value,
    /// Which of the user's contexts this is.
    pub(crate) name: String,
    /// For other daemons that a command names.
    pub(crate) tls: Option<TlsFiles>,
    file: ConfigFile,
    /// Gets the output of commands instead of the terminal.
    listener: Option<UnboundedSender<String>>,
}

impl Context {
    pub(crate) fn new(client: Client, config_dir: PathBuf, file: ConfigFile, name: String) -> Self {
        Self {
            client,
            config_dir,
            config: file.value.clone(),
            name,
            tls: None,
            file,
            listener: None,
        }
    }

    /// A context for commands that another program runs: `listener` gets what they print.
    pub(crate) fn for_listener(
        client: Client,
        config_dir: Option<&Path>,
        listener: UnboundedSender<String>,
    ) -> Self {
        let file = config_dir.map(ConfigFile::load).unwrap_or_default();
        Self {
            client,
            config_dir: config_dir.unwrap_or(Path::new("/nonexistent")).to_owned(),
            config: file.value.clone(),
            name: DEFAULT.to_owned(),
            tls: None,
            file,
            listener: Some(listener),
        }
    }

    /// The same settings with another daemon.
    pub(crate) fn with_client(&self, client: Client) -> Self {
        Self::new(
            client,
            self.config_dir.clone(),
            self.file.clone(),
            self.name.clone(),
        )
    }

    /// Prints a line of output, or sends it to the listener.
    pub(crate) fn report(&self, line: &str) {
        match &self.listener {
            // The listener may have gone; the command goes on.
            Some(listener) => drop(listener.send(line.to_owned())),
            None => println!("{line}"),
        }
    }

    /// Prints a warning, or sends it to the listener.
    pub(crate) fn warn(&self, line: &str) {
        match &self.listener {
            Some(listener) => drop(listener.send(line.to_owned())),
            None => eprintln!("{line}"),
        }
    }

    /// A setting of `config.json`, such as `psFormat`.
    pub(crate) fn setting(&self, name: &str) -> Option<&str> {
        self.file.text(name)
    }

    /// `config.json`, to be changed and saved.
    pub(crate) fn config_file(&self) -> ConfigFile {
        self.file.clone()
    }

    /// Variables for containers and builds, with the proxies that `config.json` names for this daemon.
    pub(crate) fn proxies(&self) -> Vec<(String, String)> {
        const NAMES: [(&str, &str); 5] = [
            ("httpProxy", "HTTP_PROXY"),
            ("httpsProxy", "HTTPS_PROXY"),
            ("noProxy", "NO_PROXY"),
            ("ftpProxy", "FTP_PROXY"),
            ("allProxy", "ALL_PROXY"),
        ];
        let proxies = &self.config["proxies"];
        let host = self.client.endpoint().map(ToString::to_string);
        let chosen = proxies.get(host.unwrap_or_default());
        let chosen = chosen.unwrap_or(&proxies["default"]);
        let given = NAMES.iter().filter_map(|(field, name)| {
            let value = chosen[field].as_str().filter(|value| !value.is_empty())?;
            Some(
                [(*name).to_owned(), name.to_ascii_lowercase()]
                    .map(|name| (name, value.to_owned())),
            )
        });
        given.flatten().collect()
    }
}
