//! Creates a stack's objects, and has its services updated: by a release, or one by one.

use std::time::Duration;

use serde_json::Value;
use skep_client::escape;
use skep_objects::release::{Accepted, Options, StackRequest};

use super::builds::NewImages;
use super::digests::Digests;
use super::dry_run::check_new_images;
use super::project::{Prepared, remove_unused_images};
use super::remove::list;
use super::services::{Deployment, ImageResolution};
use super::{digests, files, of_stack, prune, release, volumes};
use crate::cmd::objects::text;
use crate::cmd::releases::Releases;
use crate::cmd::service::{Rollback, not_updated, wait};
use crate::compose::{Build, Stack};
use crate::context::Context;
use crate::error::CliError;
use crate::program;

/// How long to wait until a service that others depend on is ready.
pub(super) const SERVICES_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct DeployOptions<'a> {
    /// `None` updates the services one by one.
    pub(super) release: Option<Options>,
    pub(super) resolve: ImageResolution,
    pub(super) builds: &'a [Build],
    pub(super) project: Prepared,
    /// The stack files as they are written.
    pub(super) source: String,
    /// The stack's services, if they have just been listed.
    pub(super) running: Option<Vec<Value>>,
    /// Has all registries asked at once, for so long. Otherwise each is asked when its service's turn comes.
    pub(super) registry_timeout: Option<Duration>,
    pub(super) with_auth: bool,
    pub(super) quiet: bool,
    pub(super) timeout: Duration,
    /// Whether what the file does not have is removed.
    pub(super) prunes: bool,
    /// Whether the command ends when the managers have accepted the stack, before its tasks run.
    pub(super) detaches: bool,
}

/// What the client has made for a release, by ids.
#[derive(Default)]
struct Created {
    images: NewImages,
    networks: Vec<String>,
    secrets: Vec<String>,
    configs: Vec<String>,
    /// A release or an updated service may need all this.
    is_in_use: bool,
}

pub(super) async fn deploy(
    context: &Context,
    name: &str,
    stack: &mut Stack,
    options: &DeployOptions<'_>,
) -> Result<(), CliError> {
    let mut created = Created::default();
    let deployed = create_and_update(context, name, stack, options, &mut created).await;
    if deployed.is_err() && !created.is_in_use {
        created.undo(context).await;
    }
    deployed?;
    if !options.project.large_files.is_empty() {
        remove_unused_images(context, name, "10m").await;
    }
    if options.prunes {
        prune::remove_unlisted(context, name, stack).await?;
    }
    Ok(())
}

async fn create_and_update(
    context: &Context,
    name: &str,
    stack: &mut Stack,
    options: &DeployOptions<'_>,
    created: &mut Created,
) -> Result<(), CliError> {
    for build in options.builds {
        created.images.build(context, build, options.quiet).await?;
    }
    for files in &options.project.large_files {
        files.upload(context, stack).await?;
    }
    let running = match &options.running {
        Some(running) => running.clone(),
        None => list(context, "/services", &of_stack(name)).await?,
    };
    if options.release.is_some() {
        let is_built = |image: &str| created.images.has(image);
        check_new_images(context, stack, &running, options.with_auth, is_built).await?;
    } else if options.prunes {
        prune::services(context, name, stack).await?;
    }
    let digests = match options.registry_timeout {
        Some(timeout) => digests::of_images(context, stack, options.with_auth, timeout).await?,
        None => Digests::default(),
    };
    let built = created.images.activate(context, options.with_auth).await?;
    // Docker leaves what it has created, too.
    created.is_in_use = options.release.is_none();
    create_networks(context, name, stack, &mut created.networks).await?;
    // Managers that keep records also activate staged versions, and remove old ones.
    let stages = options.release.is_some() && options.project.record.is_some();
    let deployment = Deployment {
        context,
        resolve: options.resolve,
        digests,
        built: &built,
        with_auth: options.with_auth,
        quiet: options.quiet,
        timeout: options.timeout,
        secrets: files::deploy(
            context,
            "secret",
            &stack.secrets,
            stages,
            &mut created.secrets,
        )
        .await?,
        configs: files::deploy(
            context,
            "config",
            &stack.configs,
            stages,
            &mut created.configs,
        )
        .await?,
    };
    volumes::deploy(context, stack).await?;
    let mut releases = Releases::quiet(context, name);
    if let Some(release) = &options.release {
        // A rollback needs the objects that would be pruned.
        releases.detaches = options.detaches && !(release.atomic && options.prunes);
        releases.quiet = options.quiet;
        let (mut request, warnings) =
            release::request(&deployment, stack, &running, release).await?;
        request.stack = stack_request(&deployment, options, created);
        let submitted = release::submit(releases, &request).await;
        // Without a refusal, the leader may have stored it.
        created.is_in_use = !submitted
            .as_ref()
            .is_err_and(|error| matches!(error.status, Some(400..=499 | 501)));
        let mut accepted: Accepted = submitted?;
        accepted.warnings.splice(..0, warnings);
        let number = accepted.number;
        if number == 0 {
            return Ok(());
        }
        let followed = release::follow(releases, accepted).await;
        created.is_in_use = followed.is_ok() || !releases.was_undone(number).await;
        followed?;
    } else {
        if let Some(record) = &options.project.record {
            releases.post::<Accepted>("record", record).await?;
        }
        one_by_one(&deployment, stack, &running, options.detaches).await?;
    }
    if !stages {
        prune::superseded(context, &deployment).await?;
    }
    Ok(())
}

fn stack_request(
    deployment: &Deployment<'_>,
    options: &DeployOptions<'_>,
    created: &Created,
) -> Option<StackRequest> {
    let objects = deployment
        .secrets
        .values()
        .chain(deployment.configs.values());
    Some(StackRequest {
        record: options.project.record.clone()?,
        source: options.source.clone(),
        objects: objects.map(|version| version.id().to_owned()).collect(),
        created: created
            .secrets
            .iter()
            .chain(&created.configs)
            .cloned()
            .collect(),
    })
}

impl Created {
    /// After a refusal or a rollback.
    async fn undo(&mut self, context: &Context) {
        self.images.undo(context).await;
        for (kind, ids) in [
            ("secret", &self.secrets),
            ("config", &self.configs),
            ("network", &self.networks),
        ] {
            for id in ids {
                if let Err(error) = prune::remove(context, kind, id).await {
                    context.warn(&format!(
                        "WARNING: the new {kind} {id} is left: {}",
                        error.reason()
                    ));
                }
            }
        }
    }
}

/// Deploys the services as Docker's command line does.
async fn one_by_one(
    deployment: &Deployment<'_>,
    stack: &Stack,
    running: &[Value],
    detaches: bool,
) -> Result<(), CliError> {
    let deployed = deployment.services(stack, running).await?;
    if detaches {
        return Ok(());
    }
    for (id, name) in &deployed {
        if let Some(id) = id {
            wait(
                deployment.context,
                id,
                name,
                deployment.quiet,
                Rollback::IsFailure,
            )
            .await?;
        }
    }
    deployed
        .iter()
        .find(|(id, _)| id.is_none())
        .map_or(Ok(()), |(_, name)| Err(not_updated(name)))
}

pub(super) async fn manager_only(context: &Context) -> Result<(), CliError> {
    let info = context.client.get("/info").await?;
    if info["Swarm"]["ControlAvailable"] == true {
        return Ok(());
    }
    let name = program::name();
    Err(CliError::new(format!(
        "this node is not a swarm manager. Run this on a manager, or create a swarm with \"{name} swarm init\""
    )))
}

pub(super) async fn external_networks(context: &Context, stack: &Stack) -> Result<(), CliError> {
    for name in &stack.external_networks {
        let network = match context
            .client
            .get(&format!("/networks/{}", escape(name)))
            .await
        {
            Ok(network) => network,
            Err(error) if error.is_not_found() => {
                return Err(CliError::new(format!(
                    "network \"{name}\" is declared as external, but could not be found. Create it first, with the driver overlay"
                )));
            }
            Err(error) => return Err(error),
        };
        let scope = text(&network, "/Scope");
        if scope != "swarm" {
            return Err(CliError::new(format!(
                "network \"{name}\" is declared as external, but it is not in the right scope: \"{scope}\" instead of \"swarm\""
            )));
        }
    }
    Ok(())
}

async fn create_networks(
    context: &Context,
    name: &str,
    stack: &Stack,
    created: &mut Vec<String>,
) -> Result<(), CliError> {
    let known = list(context, "/networks", &of_stack(name)).await?;
    for body in &stack.networks {
        let name = text(body, "/Name");
        if known.iter().any(|network| text(network, "/Name") == name) {
            continue;
        }
        context.report(&format!("Creating network {name}"));
        let answer = context
            .client
            .post("/networks/create", body)
            .await
            .map_err(|error| {
                CliError::new(format!(
                    "failed to create network {name}: {}",
                    error.message
                ))
            })?;
        created.push(text(&answer, "/Id").to_owned());
    }
    Ok(())
}
