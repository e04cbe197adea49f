//! The deployment of one commit, which the leader runs in its checkout. It is `stack deploy --build --atomic` with a few more rules.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use skep_client::{Client, Endpoint};
use skep_objects::REGISTRY_LABEL;
use skep_objects::automation::{Commit, GitSource, GitUrl, Trigger};
use skep_objects::release::{Options, Origin};
use skep_objects::stack::Dialect;

use crate::cmd::objects::text;
use crate::compose::{Stack, default_files};
use crate::context::{Context, DEFAULT};
use crate::error::CliError;
use crate::json::elements;

#[expect(missing_debug_implementations, reason = "it has the stack's key")]
#[derive(Serialize, Deserialize)]
pub struct GitDeployment {
    pub stack: String,
    pub source: GitSource,
    pub commit: Commit,
    /// The number of the last `stack sync`.
    pub sync: u64,
    /// After `stack deploy --git`, it builds also what has not changed.
    pub always_builds: bool,
    /// The services whose build no node has.
    #[serde(default)]
    pub without_build: BTreeSet<String>,
    pub age_key: String,
}

impl GitDeployment {
    /// Changes the working directory, and prints its progress. `checkout` is the repository's root, and `socket` the daemon's.
    pub fn run(&self, checkout: &Path, socket: &Path) -> Result<(), CliError> {
        crate::program::set_name("skep");
        let words = self.arguments(checkout)?;
        let matches = crate::grammar::parse(&super::COMMANDS[0], "stack deploy", &words)
            .map_err(|error| CliError::new(error.to_string()))?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        runtime.block_on(async {
            let client = Client::new(Ok(Endpoint::Unix(socket.to_owned())), None, Vec::new());
            let context = Context::new(
                client,
                "/nonexistent".into(),
                Default::default(),
                DEFAULT.to_owned(),
            );
            super::deploy::deploy_files(&context, &matches, Some(self)).await
        })
    }

    /// Enters the stack's directory, and returns the arguments of `stack deploy`.
    fn arguments(&self, checkout: &Path) -> Result<Vec<String>, CliError> {
        let source = &self.source;
        let directory = GitUrl::parse(&source.address)
            .map_err(CliError::new)?
            .directory;
        std::env::set_current_dir(checkout.join(&directory))
            .map_err(|_| CliError::new(format!("the commit has no directory {directory}")))?;
        if fs::read_to_string(checkout.join(".gitattributes"))
            .is_ok_and(|rules| rules.contains("filter=lfs"))
        {
            eprintln!(
                "WARNING: Git LFS files are not downloaded, so the checkout has only their pointers"
            );
        }
        let mut files = source.compose_files.clone();
        if files.is_empty() {
            let here = std::env::current_dir()?;
            files = default_files(&here, &source.env_files)?;
            // The file of a directory further up is that of another stack.
            if !files
                .first()
                .is_some_and(|file| Path::new(file).starts_with(&here))
            {
                return Err(CliError::new(format!(
                    "the commit has no compose.yaml or docker-compose.yml in /{directory}: add one, or name the file with -c"
                )));
            }
        }
        let mut words = vec![
            "--build".to_owned(),
            "--atomic".to_owned(),
            format!("--prune={}", source.prune),
            format!("--notify={}", source.notify),
        ];
        for (flag, values) in [
            ("compose-file", &files),
            ("env-file", &source.env_files),
            ("profile", &source.profiles),
        ] {
            words.extend(values.iter().map(|value| format!("--{flag}={value}")));
        }
        words.extend((!source.dialect.is_empty()).then(|| format!("--dialect={}", source.dialect)));
        words.extend(
            source
                .timeout_seconds
                .map(|seconds| format!("--wait-timeout={seconds}s")),
        );
        words.extend(
            source
                .expires_seconds
                .map(|seconds| format!("--expires={seconds}s")),
        );
        words.extend(["--".to_owned(), self.stack.clone()]);
        Ok(words)
    }

    pub(super) fn describe(&self, options: &mut Options) {
        let commit = self.commit.clone();
        options.origin = Origin {
            user: commit.author.clone(),
            commit: commit.short_id().to_owned(),
            message: commit.subject.clone(),
        };
        options.trigger = Trigger::Commit {
            commit,
            sync: self.sync,
        };
    }
}

/// Refuses what would work in a user's own directory, but not from a checkout that is gone after the deployment.
pub(super) fn check(stack: &Stack, dialect: Dialect) -> Result<(), CliError> {
    if stack.services.is_empty() {
        return Err(CliError::new(
            "the stack file has no services: to remove the stack, run `skep stack rm`",
        ));
    }
    if let Some(secret) = stack
        .secrets
        .iter()
        .find(|body| !body["Labels"][REGISTRY_LABEL].is_null())
    {
        return Err(CliError::new(format!(
            "secret {}: only admins can set registry credentials, and a commit cannot",
            text(secret, "/Name")
        )));
    }
    let checkout = stack
        .project_dir
        .as_deref()
        .map(|dir| PathBuf::from_iter(dir.components().take(2)));
    for spec in stack.services.iter().filter(|_| !dialect.is_project()) {
        for mount in elements(&spec["TaskTemplate"]["ContainerSpec"]["Mounts"]) {
            if checkout
                .as_ref()
                .is_some_and(|checkout| Path::new(text(mount, "/Source")).starts_with(checkout))
            {
                return Err(CliError::new(format!(
                    "service {} mounts {}, but Docker's format copies no files to the nodes: make it a config, or deploy with --dialect compose",
                    text(spec, "/Name"),
                    text(mount, "/Source")
                )));
            }
        }
    }
    Ok(())
}

/// Names the services that the file no longer has.
pub(super) fn left_services(stack: &Stack, running: &[Value]) -> Vec<String> {
    let names = running.iter().map(|service| text(service, "/Spec/Name"));
    let left = names.filter(|name| !stack.services.iter().any(|spec| spec["Name"] == *name));
    left.map(|name| format!("WARNING: service {name} is not in the stack file, and keeps running because the stack was deployed without --prune")).collect()
}
