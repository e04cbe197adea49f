//! An image registry that every host of a lab reaches.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result};
use skep_lab::{get_in, inside};

use crate::child_guard::ChildGuard;
use crate::wait::eventually;

/// Debian's docker-registry in a namespace of the lab.
#[derive(Debug)]
pub struct Registry {
    /// Tests can pause it.
    pub process: ChildGuard,
    /// `address:port`, as in image references.
    pub name: String,
    access_log: PathBuf,
}

/// The credentials for registries with authentication.
const ACCOUNT: (&str, &str) = ("ann", "correct horse");
/// The password's bcrypt hash.
const ACCOUNT_HASH: &str = "$2b$05$abcdefghijklmnopqrstuuHNbAKRhpaujgo33bRWs.NLUTJO3lOy2";

impl Registry {
    /// Starts a registry in a namespace, with its files below `dir`.
    pub fn start(namespace: &Path, address: &str, dir: &Path) -> Result<Self> {
        Self::serve(namespace, address, 5000, dir, "")
    }

    /// Starts a second registry with the same images, which requires a login. Also returns the user and password.
    pub fn with_account(&self, namespace: &Path, dir: &Path) -> Result<(Self, [&'static str; 2])> {
        let (user, password) = ACCOUNT;
        let accounts = dir.join("registry/accounts");
        fs::write(&accounts, format!("{user}:{ACCOUNT_HASH}\n"))?;
        let auth = format!(
            "auth:\n  htpasswd:\n    realm: test\n    path: {}\n",
            accounts.display()
        );
        let (address, _) = self.name.split_once(':').context("an address")?;
        let registry = Self::serve(namespace, address, 5001, dir, &auth)?;
        Ok((registry, [user, password]))
    }

    fn serve(namespace: &Path, address: &str, port: u16, dir: &Path, more: &str) -> Result<Self> {
        let root = dir.join("registry");
        fs::create_dir_all(&root)?;
        let config = root.join(format!("{port}.yml"));
        let text = format!(
            "version: 0.1\nstorage:\n  filesystem:\n    rootdirectory: {}\nhttp:\n  addr: 0.0.0.0:{port}\n{more}",
            root.join("data").display()
        );
        fs::write(&config, text)?;
        let access_log = root.join(format!("{port}.log"));
        let child = inside(namespace, "docker-registry")
            .arg("serve")
            .arg(&config)
            .stdin(Stdio::null())
            .stdout(fs::File::create(&access_log)?)
            .stderr(Stdio::null())
            .spawn()
            .context(
                "docker-registry: install Debian's package docker-registry (cargo xtask test does)",
            )?;
        let registry = Self {
            process: ChildGuard(child),
            name: format!("{address}:{port}"),
            access_log,
        };
        let server = registry.name.parse()?;
        eventually("the registry answers", || {
            get_in(namespace, server, "/v2/").map_err(|error| error.to_string())
        });
        Ok(registry)
    }

    /// How many manifests were downloaded. Docker Hub counts each as a pull.
    pub fn pulls(&self) -> Result<usize> {
        let log = fs::read_to_string(&self.access_log)?;
        let is_pull = |line: &&str| line.contains("\"GET /v2/") && line.contains("/manifests/");
        Ok(log.lines().filter(is_pull).count())
    }

    /// Runs `work`, with the registry suspended until `pause` has elapsed.
    ///
    /// # Panics
    /// The registry has exited.
    pub fn slowly<T>(&self, pause: std::time::Duration, work: impl FnOnce() -> T) -> T {
        self.signal("-STOP");
        std::thread::scope(|scope| {
            scope.spawn(|| {
                std::thread::sleep(pause);
                self.signal("-CONT");
            });
            work()
        })
    }

    /// Runs `work` while the registry accepts connections and does not answer.
    ///
    /// # Panics
    /// The registry has exited.
    pub fn hanging<T>(&self, work: impl FnOnce() -> T) -> T {
        self.signal("-STOP");
        let result = work();
        self.signal("-CONT");
        result
    }

    fn signal(&self, name: &str) {
        let pid = self.process.0.id().to_string();
        let status = std::process::Command::new("kill")
            .args([name, &pid])
            .status();
        assert!(status.is_ok_and(|status| status.success()));
    }
}
