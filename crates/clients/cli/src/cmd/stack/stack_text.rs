//! Stack files that are edited in the dashboard: checked, compared with the swarm, and deployed by the code of the
//! command line.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value, json};
use skep_client::Client;
use skep_objects::release::Options;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::deploy::release_options;
use super::deployment::{DeployOptions, SERVICES_TIMEOUT, deploy, external_networks, manager_only};
use super::dry_run::DryRun;
use super::project::{self, Prepared};
use super::services::ImageResolution;
use super::{checked_name, of_stack, running_dialect};
use crate::caller::without_caller;
use crate::cmd::label_warnings;
use crate::compose::{Dialect, LoadOptions, Stack, convert, load};
use crate::context::Context;
use crate::error::CliError;

/// The editor requests a plan whenever typing pauses, also for an incomplete name.
const IMAGE_CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Limits the threads and the memory that the loading of stack files takes from a daemon.
static LOADERS: Semaphore = Semaphore::const_new(2);
const LOADER_QUEUE_TIMEOUT: Duration = Duration::from_secs(30);

/// The dialect, and the reason if a file with a version is not read in Docker's.
type Format = (Dialect, Option<String>);

/// A stack's name and its file.
#[derive(Debug, Clone)]
pub struct StackText {
    pub name: String,
    pub text: String,
    /// Variables that the file uses, as lines of a `.env` file.
    pub variables: String,
    /// The directory of the author's `config.json`, if this process is the author's own: then the file may
    /// use its credentials, and name files and variables of this process.
    pub authors_config_dir: Option<PathBuf>,
    /// Whether what the file does not have is removed.
    pub prunes: bool,
    /// Whether the deployment waits for its tasks, and is rolled back if it fails.
    pub is_atomic: bool,
    /// Who deploys it. Empty for the user of this process.
    pub user: String,
}

impl StackText {
    fn is_authors_process(&self) -> bool {
        self.authors_config_dir.is_some()
    }

    fn context(&self, client: Client, listener: UnboundedSender<String>) -> Context {
        Context::for_listener(client, self.authors_config_dir.as_deref(), listener)
    }

    /// Loads the file on a thread of its own: a large one must not delay the daemon's other work.
    async fn load(&self) -> Result<(Vec<String>, Stack, Format), CliError> {
        let Ok(Ok(permit)) = tokio::time::timeout(LOADER_QUEUE_TIMEOUT, LOADERS.acquire()).await
        else {
            return Err(CliError::new(
                "too many stack files are being loaded, try again later",
            ));
        };
        let text = self.clone();
        let loading = skep_async::spawn_blocking(move || {
            let _permit = permit;
            text.load_blocking()
        });
        loading
            .await
            .map_err(|error| CliError::new(format!("load stack file: {error}")))?
    }

    fn load_blocking(&self) -> Result<(Vec<String>, Stack, Format), CliError> {
        let options = LoadOptions {
            text: Some(self.text.clone()),
            variables: self.variables.clone(),
            stack: Some(self.name.clone()),
            falls_back: true,
            ..LoadOptions::default()
        };
        let name = checked_name(&self.name)?;
        let read = || {
            let loaded = load(&options)?;
            let stack = convert(&loaded, name)?;
            super::sops::refuse_ciphertext(&stack)?;
            let warnings = [loaded.warnings, label_warnings::of_stack(&stack)].concat();
            Ok((warnings, stack, (loaded.dialect, loaded.fallback_reason)))
        };
        match self.is_authors_process() {
            true => read(),
            false => without_caller(read),
        }
    }

    /// The stack as it would be deployed. Only the text selects the dialect, so that permissions are checked
    /// for the same [`Self::files`] that are deployed.
    async fn prepare(
        &self,
        context: &Context,
        is_plan: bool,
    ) -> Result<(Prepared, Stack), CliError> {
        let (mut warnings, mut stack, (dialect, fallback_reason)) = self.load().await?;
        manager_only(context).await?;
        external_networks(context, &stack).await?;
        let name = &self.name;
        let running = super::remove::list(context, "/services", &of_stack(name)).await?;
        let running = super::released_labels::restore(context, name, &running).await?;
        let is_compose =
            running_dialect::is_compose(&running, &running_dialect::service_names(&stack));
        if !is_compose && !running.is_empty() {
            running_dialect::refuse_fallback(name, fallback_reason.as_deref())?;
        }
        if is_compose && dialect != Dialect::Compose {
            return Err(CliError::new(format!(
                "stack {name} follows the Compose Specification: remove \"version\" from the file"
            )));
        }
        let dialect = running_dialect::of_stack(dialect, &stack, &running);
        warnings.extend(running_dialect::record(name, dialect, &mut stack, &running));
        let request = project::Request {
            name,
            dialect,
            running: &running,
            files: None,
            stack_file: None,
            source: &self.text,
            // The editor requests a plan whenever typing pauses, and a survey asks all nodes.
            surveys: !is_plan || !stack.project_paths.is_empty(),
        };
        let mut prepared = project::prepare(context, request, &mut stack).await?;
        prepared.warnings.splice(..0, warnings);
        Ok((prepared, stack))
    }

    /// `None` if the managers do not support releases.
    async fn checked_release(
        &self,
        context: &Context,
        stack: &Stack,
        project: &Prepared,
    ) -> Result<Option<Options>, CliError> {
        let running = super::remove::list(context, "/services", &of_stack(&self.name)).await?;
        let mut options = release_options(self.prunes, self.is_atomic);
        options.origin.user.clone_from(&self.user);
        if self.user.is_empty() && self.is_authors_process() {
            options.origin = crate::cmd::origin::of_caller(None, "");
        }
        let is_release =
            super::release::check(context, &self.name, stack, &running, &options, project).await?;
        Ok(is_release.then_some(options))
    }

    /// The services that the file describes, as the API takes them, and warnings for its author.
    pub async fn check(&self) -> Result<Value, CliError> {
        let (warnings, stack, _) = self.load().await?;
        Ok(json!({"Warnings": warnings, "Services": stack.services}))
    }

    /// The configs and secrets that a deployment would make or change, as the API takes them.
    pub async fn files(&self) -> Result<(Vec<Value>, Vec<Value>), CliError> {
        let (_, stack, _) = self.load().await?;
        Ok((stack.configs, stack.secrets))
    }

    /// What a deployment would do. Nothing is changed.
    pub async fn plan(
        &self,
        client: Client,
        may_check_new_images: bool,
    ) -> Result<Value, CliError> {
        let context = self.context(client, unbounded_channel().0);
        let (project, stack) = self.prepare(&context, true).await?;
        if may_check_new_images {
            self.checked_release(&context, &stack, &project).await?;
        }
        let dry_run = DryRun {
            context: &context,
            with_auth: self.is_authors_process(),
            prunes: self.prunes,
            always_resolves: true,
            may_check_new_images,
            check_timeout: IMAGE_CHECK_TIMEOUT,
        };
        let (of_images, changes) = dry_run.plan(&self.name, &stack, SERVICES_TIMEOUT).await?;
        let warnings = [project.warnings, of_images].concat();
        Ok(json!({"Warnings": warnings, "Changes": changes, "Services": stack.services}))
    }

    /// Removes everything of the stack but its volumes.
    pub async fn remove(&self, client: Client) -> Result<(), CliError> {
        let context = self.context(client, unbounded_channel().0);
        super::remove::remove(&context, checked_name(&self.name)?).await
    }

    /// Deploys it, and sends a line for each step.
    pub async fn deploy(
        &self,
        client: Client,
        progress: UnboundedSender<String>,
    ) -> Result<(), CliError> {
        let context = &self.context(client, progress);
        let (project, mut stack) = self.prepare(context, false).await?;
        project
            .warnings
            .iter()
            .for_each(|warning| context.warn(warning));
        project
            .notices
            .iter()
            .for_each(|notice| context.report(notice));
        for image in &stack.built_images {
            super::builds::require_last_build(context, image).await?;
        }
        let options = DeployOptions {
            release: self.checked_release(context, &stack, &project).await?,
            resolve: ImageResolution::Always,
            builds: &[],
            project,
            source: self.text.clone(),
            running: None,
            registry_timeout: Some(SERVICES_TIMEOUT),
            with_auth: self.is_authors_process(),
            quiet: true,
            timeout: SERVICES_TIMEOUT,
            prunes: self.prunes,
            detaches: !self.is_atomic,
        };
        deploy(context, &self.name, &mut stack, &options).await
    }
}
