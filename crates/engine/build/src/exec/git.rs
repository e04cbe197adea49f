//! Files of git repositories, fetched by the program git.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use skep_image::layered_root::LayeredRoot;
use tokio::process::Command;

use super::agent::AgentSocket;
use crate::BuildError;
use crate::client::BuildClient;
use crate::plan::Repository;
use crate::report::StepReport;

/// Digits of a whole commit: SHA-1, SHA-256.
const COMMIT_DIGITS: [usize; 2] = [40, 64];

/// Fetches the files of a repository into `dir`; tells where below it they are.
pub(crate) async fn checkout(
    dir: &Path,
    repository: &Repository,
    client: Option<&Arc<dyn BuildClient>>,
    report: &mut StepReport,
) -> Result<PathBuf, BuildError> {
    // Words that begin with a dash would be options.
    if repository.remote.starts_with('-') || repository.reference.starts_with('-') {
        let why = format!("invalid repository {:?}", repository.remote);
        return Err(BuildError::Invalid(why));
    }
    let (work, keys) = (dir.join("files"), dir.join("keys"));
    for dir in [&work, &keys] {
        std::fs::create_dir(dir).map_err(BuildError::io("create", dir))?;
    }
    let access = match (repository.is_ssh(), client) {
        (true, client) => Access::by_ssh(&keys, client).await?,
        (false, Some(client)) => Access::by_web(repository, &**client).await,
        (false, None) => Access::default(),
    };
    let mut checkout = Checkout {
        dir: &work,
        repository,
        access,
        report,
    };
    checkout.run().await?;
    // A link in the repository leads nowhere else.
    let found = LayeredRoot::new([work.clone()]).lookup(&repository.directory);
    let root = found.filter(|found| found.is_dir());
    let missing = || {
        let (directory, remote) = (&repository.directory, &repository.remote);
        BuildError::NotFound(format!("no directory {directory:?} in {remote}"))
    };
    root.ok_or_else(missing)
}

/// What git uses of the client.
#[derive(Default)]
struct Access {
    /// Variables, which no disk and no list of processes shows.
    env: Vec<(&'static str, String)>,
    _agent: Option<(File, AgentSocket)>,
}

impl Access {
    /// Keys of the client's SSH agent, if it has one. `dir` is for the socket.
    async fn by_ssh(dir: &Path, client: Option<&Arc<dyn BuildClient>>) -> Result<Self, BuildError> {
        // An unknown host's key is accepted, as in BuildKit.
        let ssh = format!(
            "ssh -F /dev/null -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile={}",
            dir.join("known_hosts").display()
        );
        let mut access = Self {
            env: vec![("GIT_SSH_COMMAND", ssh)],
            _agent: None,
        };
        if let Some(client) = client
            && client.ssh_agent("default").await.is_ok()
        {
            let open = File::open(dir).map_err(BuildError::io("open", dir))?;
            let socket = AgentSocket::open(client.clone(), "default", dir, 0, [0o600, 0, 0])?;
            // The path of a socket address is short.
            let (own, number) = (std::process::id(), open.as_raw_fd());
            let path = format!("/proc/{own}/fd/{number}/agent-0");
            access.env.push(("SSH_AUTH_SOCK", path));
            access._agent = Some((open, socket));
        }
        Ok(access)
    }

    /// The secret that the client has for the repository's server, by the names that BuildKit gives it.
    async fn by_web(repository: &Repository, client: &dyn BuildClient) -> Self {
        let remote = repository.remote.as_str();
        let host = remote.split('/').nth(2).unwrap_or_default();
        let host = host.rsplit('@').next().unwrap_or_default();
        for (name, is_token) in [
            (format!("GIT_AUTH_HEADER.{host}"), false),
            (format!("GIT_AUTH_TOKEN.{host}"), true),
            ("GIT_AUTH_HEADER".to_owned(), false),
            ("GIT_AUTH_TOKEN".to_owned(), true),
        ] {
            let Ok(Some(secret)) = client.secret(&name).await else {
                continue;
            };
            let secret = String::from_utf8_lossy(&secret).trim().to_owned();
            let value = match is_token {
                true => format!(
                    "basic {}",
                    STANDARD.encode(format!("x-access-token:{secret}"))
                ),
                false => secret,
            };
            return Self::with_authorization(remote, &value);
        }
        Self::default()
    }

    fn with_authorization(remote: &str, value: &str) -> Self {
        // Submodules of one project are mostly beside it.
        let github = "https://github.com/";
        // After a redirect, git sends the header to the new server. GitHub redirects only to itself, for renamed repositories.
        let (scope, redirects) = if remote.starts_with(github) {
            (github, "initial")
        } else {
            (remote, "false")
        };
        let env = vec![
            ("GIT_CONFIG_COUNT", "2".to_owned()),
            ("GIT_CONFIG_KEY_0", format!("http.{scope}.extraheader")),
            ("GIT_CONFIG_VALUE_0", format!("Authorization: {value}")),
            ("GIT_CONFIG_KEY_1", format!("http.{scope}.followRedirects")),
            ("GIT_CONFIG_VALUE_1", redirects.to_owned()),
        ];
        Self { env, _agent: None }
    }
}

/// A folder that becomes the files of a repository.
struct Checkout<'a> {
    dir: &'a Path,
    repository: &'a Repository,
    access: Access,
    report: &'a mut StepReport,
}

impl Checkout<'_> {
    async fn run(&mut self) -> Result<(), BuildError> {
        let repository = self.repository;
        let remote = repository.remote.as_str();
        self.git(&["init", "-q"]).await?;
        let commit = match self.find().await? {
            Some(name) => {
                let refspec = format!("+{name}:{name}");
                let fetch = [
                    "fetch",
                    "-q",
                    "--no-tags",
                    "--depth",
                    "1",
                    "-u",
                    "--",
                    remote,
                ];
                self.git(&[&fetch[..], &[&refspec]].concat()).await?;
                name
            }
            None => {
                self.fetch_commit(remote, &repository.reference).await?;
                repository.reference.clone()
            }
        };
        self.check(&commit).await?;
        let commit = format!("{commit}^{{commit}}");
        self.git(&["checkout", "-q", "--detach", &commit]).await?;
        if !repository.skips_submodules {
            let update = ["submodule", "-q", "update", "--init", "--recursive"];
            self.git(&[&update[..], &["--depth", "1"]].concat()).await?;
        }
        let git = self.dir.join(".git");
        if !repository.keeps_git_dir.unwrap_or_default() {
            return skep_image::tree::remove_all(&git).map_err(BuildError::io("remove", git));
        }
        let (scheme, path) = remote.split_once("://").unwrap_or(("", remote));
        let origin = match path.split_once('@') {
            // Access to the files must not reveal the password.
            Some((_, path)) if scheme.starts_with("http") => format!("{scheme}://{path}"),
            _ => remote.to_owned(),
        };
        self.git(&["remote", "add", "origin", &origin]).await?;
        let expire = ["reflog", "expire", "--expire=now", "--all"];
        self.git(&expire).await?;
        let _ = std::fs::remove_file(git.join("FETCH_HEAD"));
        Ok(())
    }

    /// The whole name of the reference that is meant; nothing for a commit.
    async fn find(&mut self) -> Result<Option<String>, BuildError> {
        let (remote, reference) = (&self.repository.remote, &self.repository.reference);
        if reference.is_empty() {
            let refs = self
                .git(&["ls-remote", "--symref", "--", remote, "HEAD"])
                .await?;
            let head = refs
                .lines()
                .find_map(|line| line.strip_prefix("ref: ")?.split('\t').next());
            return Ok(Some(head.unwrap_or("HEAD").to_owned()));
        }
        let is_hex = reference.bytes().all(|digit| digit.is_ascii_hexdigit());
        if is_hex && COMMIT_DIGITS.contains(&reference.len()) {
            return Ok(None);
        }
        let refs = self.git(&["ls-remote", "--", remote, reference]).await?;
        let bare = reference.strip_prefix("refs/").unwrap_or(reference);
        // Of a branch and a tag, the branch.
        let names = ["refs/", "refs/heads/", "refs/tags/"].map(|begin| format!("{begin}{bare}"));
        let is_there = |name: &String| {
            let mut known = refs.lines().filter_map(|line| line.split('\t').nth(1));
            known.any(|known| known == name)
        };
        match names.into_iter().find(is_there) {
            Some(name) => Ok(Some(name)),
            // The beginning of a commit.
            None if is_hex && reference.len() > 3 => Ok(None),
            None => Err(no_reference(reference)),
        }
    }

    /// Fetches one commit, or all where the server gives none by itself or only its beginning is known.
    async fn fetch_commit(&mut self, remote: &str, commit: &str) -> Result<(), BuildError> {
        if COMMIT_DIGITS.contains(&commit.len()) {
            let fetch = ["fetch", "-q", "--depth", "1", "--", remote, commit];
            if self.git(&fetch).await.is_ok() {
                return Ok(());
            }
        }
        let heads = "+refs/heads/*:refs/remotes/origin/*";
        self.git(&["fetch", "-q", "--tags", "--", remote, heads])
            .await?;
        let commit_of = format!("{commit}^{{commit}}");
        let known = self.git(&["rev-parse", "-q", "--verify", &commit_of]).await;
        known.map(drop).map_err(|_| no_reference(commit))
    }

    /// Compares a commit, or the tag that leads to it, with what it must be.
    async fn check(&mut self, commit: &str) -> Result<(), BuildError> {
        let expected = self.repository.checksum.to_ascii_lowercase();
        if expected.is_empty() {
            return Ok(());
        }
        let of_tag = format!("{commit}^{{commit}}");
        let found = self.git(&["rev-parse", commit, &of_tag]).await?;
        let mut digests: Vec<&str> = found.lines().collect();
        digests.dedup();
        match digests.iter().any(|digest| digest.starts_with(&expected)) {
            true => Ok(()),
            false => Err(BuildError::Invalid(format!(
                "expected checksum to match {expected}, got {}",
                digests.join(" or ")
            ))),
        }
    }

    /// Runs git; gives what it prints.
    async fn git(&mut self, args: &[&str]) -> Result<String, BuildError> {
        let mut command = Command::new("git");
        let env = self.access.env.iter().map(|(name, value)| (name, value));
        command.args(args).current_dir(self.dir).envs(env);
        command.env("GIT_TERMINAL_PROMPT", "0");
        // Root's own git configuration must not affect builds.
        command.env("GIT_CONFIG_NOSYSTEM", "1");
        command.env("HOME", "/dev/null");
        command.stdin(Stdio::null()).kill_on_drop(true);
        let output = match command.output().await {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                let what = "a Git source on a host without git installed";
                return Err(BuildError::NotSupported(what.to_owned()));
            }
            output => output.map_err(BuildError::io("run", "git"))?,
        };
        let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        self.report.output(2, output.stderr);
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            false => Err(BuildError::Invalid(format!("git {}: {message}", args[0]))),
        }
    }
}

fn no_reference(name: &str) -> BuildError {
    BuildError::NotFound(format!("repository does not contain ref {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn git_follows_no_redirect_with_a_secret() {
        let remote = "https://git.test/a.git";
        let mut git = std::process::Command::new("git");
        git.args(["config", "--get-urlmatch", "http.followRedirects", remote]);
        let access = Access::with_authorization(remote, "hush");
        let output = git.envs(access.env).output().unwrap();
        assert_eq!(output.stdout, b"false\n");
    }
}
