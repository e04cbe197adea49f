//! The deployment of one commit, which the leader runs in its checkout. It is `stack deploy --build --atomic` with a few more rules.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use skep_client::{Client, Endpoint};
use skep_objects::automation::{Commit, GitSource, GitUrl, Trigger};
use skep_objects::release::{Options, Origin};
use skep_objects::stack::Dialect;
use skep_objects::{BUILD_INPUTS_LABEL, REGISTRY_LABEL};

use super::services::find;
use crate::cmd::objects::text;
use crate::compose::{Build, Stack, default_files};
use crate::context::{Context, DEFAULT};
use crate::error::{CliError, io_text};
use crate::json::elements;

#[expect(missing_debug_implementations, reason = "it has the stack's key")]
#[derive(Serialize, Deserialize)]
pub struct GitDeployment {
    pub stack: String,
    pub source: GitSource,
    pub commit: Commit,
    /// The number of the last `stack sync`.
    pub sync: u64,
    /// Builds also if no input has changed.
    pub always_builds: bool,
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

    /// Returns the builds that are needed, and labels their services with the hash of the inputs. A leader that has never
    /// built them would give the same inputs new digests, and so restart the tasks.
    pub(super) fn needed_builds<'a>(
        &self,
        builds: &'a [Build],
        stack: &mut Stack,
        running: &[Value],
    ) -> Result<&'a [Build], CliError> {
        let hash = hash_inputs(builds).map_err(|error| {
            CliError::new(format!("read the files of a build: {}", io_text(&error)))
        })?;
        let Some(hash) = hash else {
            return Ok(builds);
        };
        let mut is_unchanged = !self.always_builds;
        for spec in &mut stack.services {
            let image = text(spec, "/TaskTemplate/ContainerSpec/Image");
            if builds.iter().any(|build| build.image == image) {
                is_unchanged &= find(running, spec)
                    .is_some_and(|service| service["Spec"]["Labels"][BUILD_INPUTS_LABEL] == hash);
                spec["Labels"][BUILD_INPUTS_LABEL] = hash.clone().into();
            }
        }
        Ok(if is_unchanged { &[] } else { builds })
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

/// Of the settings, contexts and Dockerfiles of all builds together, because one may begin `FROM` another. `None` if a
/// context is not in the checkout.
fn hash_inputs(builds: &[Build]) -> io::Result<Option<String>> {
    let mut hash = Sha256::new();
    for build in builds {
        hash.update(format!(
            "{:?}",
            (&build.image, &build.tags, &build.arguments)
        ));
        let dockerfiles = build
            .arguments
            .iter()
            .filter_map(|argument| argument.strip_prefix("--file="));
        for path in dockerfiles.chain(build.arguments.last().map(String::as_str)) {
            let Ok(path) = Path::new(path).canonicalize() else {
                return Ok(None);
            };
            hash_tree(&mut hash, path)?;
        }
    }
    Ok(Some(hex::encode(hash.finalize())))
}

fn hash_tree(hash: &mut Sha256, root: PathBuf) -> io::Result<()> {
    let mut pending = vec![root];
    while let Some(path) = pending.pop() {
        let meta = path.symlink_metadata()?;
        hash.update(format!("{path:?} {}\n", meta.mode()));
        if meta.is_dir() {
            let mut children = fs::read_dir(&path)?
                .map(|entry| Ok(entry?.path()))
                .collect::<io::Result<Vec<_>>>()?;
            children.sort();
            pending.extend(children);
        } else if meta.is_file() || meta.is_symlink() {
            hash.update(super::project::digest_of(&path, &meta)?);
        }
    }
    Ok(())
}
