//! A real Gitea with one user, which every host of a lab reaches by HTTPS and SSH.

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use skep_lab::{Host, inside};

use crate::child_guard::ChildGuard;
use crate::tools::tool;
use crate::wait::eventually;

const USER: &str = "dev";
const PASSWORD: &str = "password-of-a-test";

/// It stops when it is dropped.
#[derive(Debug)]
pub struct Gitea {
    process: Option<ChildGuard>,
    namespace: PathBuf,
    address: Ipv4Addr,
    dir: PathBuf,
}

impl Gitea {
    /// Makes a host's daemon trust the Gitea that will run in the lab's first client. Call it before the daemon starts.
    pub fn trusted_by(host: &mut Host) -> Result<()> {
        let dir = host.dir.with_file_name("gitea");
        let certificate = dir.join("cert.pem");
        if !certificate.exists() {
            fs::create_dir_all(&dir)?;
            let [a, b, c, _] = host.address.octets();
            let request = format!(
                "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -subj /CN=gitea \
                 -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:{a}.{b}.{c}.100"
            );
            output_of(
                Command::new("openssl")
                    .args(request.split(' '))
                    .current_dir(&dir),
            )?;
        }
        host.environment.push((
            "SSL_CERT_FILE".to_owned(),
            certificate.display().to_string(),
        ));
        Ok(())
    }

    /// `lab` is the lab's directory.
    pub fn start(namespace: &Path, address: Ipv4Addr, lab: &Path) -> Result<Self> {
        let dir = lab.join("gitea");
        let settings = format!(
            "RUN_USER = root\nI_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true\nWORK_PATH = {dir}\n\
             [server]\nPROTOCOL = https\nROOT_URL = https://{address}:3000/\nLOCAL_ROOT_URL = https://{address}:3000/\n\
             CERT_FILE = {dir}/cert.pem\nKEY_FILE = {dir}/key.pem\nOFFLINE_MODE = true\n\
             START_SSH_SERVER = true\nBUILTIN_SSH_SERVER_USER = git\nSSH_PORT = 2222\nSSH_CREATE_AUTHORIZED_KEYS_FILE = false\n\
             [database]\nDB_TYPE = sqlite3\nSQLITE_JOURNAL_MODE = WAL\n\
             [security]\nINSTALL_LOCK = true\nPASSWORD_HASH_ALGO = pbkdf2_v1\n\
             [webhook]\nALLOWED_HOST_LIST = {address}/24\nSKIP_TLS_VERIFY = true\n\
             [cron]\nENABLED = false\n[cron.update_checker]\nENABLED = false\n[actions]\nENABLED = false\n",
            dir = dir.display()
        );
        fs::write(dir.join("app.ini"), settings)?;
        let mut gitea = Self {
            process: None,
            namespace: namespace.to_owned(),
            address,
            dir,
        };
        gitea.resume()?;
        let create = format!(
            "admin user create --username {USER} --password {PASSWORD} --email {USER}@example.com --must-change-password=false"
        );
        output_of(gitea.command().args(create.split(' ')))?;
        Ok(gitea)
    }

    pub fn stop(&mut self) {
        self.process = None;
    }

    /// Starts it with the data that it had.
    pub fn resume(&mut self) -> Result<()> {
        let log = File::create(self.dir.join("log.txt"))?;
        let mut command = self.command();
        command.arg("web").stdout(log.try_clone()?).stderr(log);
        self.process = Some(ChildGuard(command.spawn().context("start gitea")?));
        eventually("Gitea answers", || {
            let mut curl = self.curl();
            output_of(curl.arg(format!("https://{}:3000/api/healthz", self.address))).map_err(
                |error| {
                    format!(
                        "{error}\n{}",
                        fs::read_to_string(self.dir.join("log.txt")).unwrap_or_default()
                    )
                },
            )
        });
        Ok(())
    }

    /// A request to its API, as the user. `path` is below `/api/v1`.
    pub fn post(&self, path: &str, body: &Value) -> Result<Value> {
        let mut curl = self.curl();
        curl.args([
            "-u",
            &format!("{USER}:{PASSWORD}"),
            "--json",
            &body.to_string(),
        ]);
        let answer = output_of(curl.arg(format!("https://{}:3000/api/v1{path}", self.address)))?;
        Ok(serde_json::from_str(&answer)?)
    }

    /// A new access token that can read repositories.
    pub fn token(&self, name: &str) -> Result<String> {
        let created = self.post(
            &format!("/users/{USER}/tokens"),
            &json!({"name": name, "scopes": ["read:repository"]}),
        )?;
        Ok(created["sha1"].as_str().context("a token")?.to_owned())
    }

    /// Creates an empty repository, and a working copy of it.
    pub fn create_repository(&self, name: &str, is_private: bool) -> Result<Repository> {
        self.post(
            "/user/repos",
            &json!({"name": name, "private": is_private, "default_branch": "main"}),
        )?;
        let address = self.address;
        let repository = Repository {
            https: format!("https://{address}:3000/{USER}/{name}.git"),
            ssh: format!("ssh://git@{address}:2222/{USER}/{name}.git"),
            api: format!("/repos/{USER}/{name}"),
            dir: self.dir.with_file_name("work").join(name),
            certificate: self.dir.join("cert.pem"),
            namespace: self.namespace.clone(),
        };
        fs::create_dir_all(&repository.dir)?;
        let origin = repository
            .https
            .replace("://", &format!("://{USER}:{PASSWORD}@"));
        repository.shell(&format!(
            "git init -q -b main; git remote add origin {origin}
            git config user.name 'The Author'; git config user.email {USER}@example.com"
        ))?;
        Ok(repository)
    }

    fn command(&self) -> Command {
        let mut command = inside(&self.namespace, &tool("conda/bin/gitea").to_string_lossy());
        command.arg("--config").arg(self.dir.join("app.ini"));
        command
            .env("HOME", &self.dir)
            .env("USER", "root")
            .stdin(Stdio::null());
        command
    }

    fn curl(&self) -> Command {
        let mut curl = inside(&self.namespace, "curl");
        curl.args([
            "-sS",
            "--fail-with-body",
            "-m",
            "60",
            "--noproxy",
            "*",
            "--cacert",
        ]);
        curl.arg(self.dir.join("cert.pem"));
        curl
    }
}

/// A repository of a [`Gitea`], with a working copy.
#[derive(Debug)]
pub struct Repository {
    pub https: String,
    pub ssh: String,
    /// Its path for [`Gitea::post`].
    pub api: String,
    pub dir: PathBuf,
    /// The server's.
    pub certificate: PathBuf,
    namespace: PathBuf,
}

impl Repository {
    /// Runs a script in the working copy.
    pub fn shell(&self, script: &str) -> Result<String> {
        let mut bash = inside(&self.namespace, "bash");
        bash.args(["-ec", script]).current_dir(&self.dir);
        bash.env("GIT_SSL_CAINFO", &self.certificate);
        output_of(
            bash.env("no_proxy", "*")
                .env("GIT_CONFIG_GLOBAL", "/dev/null"),
        )
    }

    /// Writes these files, and pushes all changes as a commit, by force if need be. Returns the beginning of its id.
    pub fn push(&self, subject: &str, files: &[(&str, &str)]) -> Result<String> {
        for (name, text) in files {
            let path = self.dir.join(name);
            fs::create_dir_all(path.parent().context("a directory")?)?;
            fs::write(path, text)?;
        }
        let id = self.shell(&format!(
            "git add -A; git commit -q --allow-empty -m '{subject}'; git push -q -f origin main; git rev-parse --short=12 HEAD"
        ))?;
        Ok(id.trim().to_owned())
    }
}

fn output_of(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(
        output.status.success(),
        "{command:?}: {text}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(text)
}
