//! `stack deploy`.

use std::time::Duration;

use serde_json::Value;
use skep_client::escape;
use skep_objects::ids::new_id;
use skep_objects::release::Options;

use super::builds::build_images;
use super::digests::Digests;
use super::dry_run::{DryRun, check_new_images};
use super::remove::list;
use super::services::{Deployment, ImageResolution};
use super::{
    checked_name, data_labels, digests, files, load_options, of_stack, prune, release,
    released_labels, running_dialect, volumes,
};
use crate::cmd::label_warnings;
use crate::cmd::objects::text;
use crate::cmd::releases::Releases;
use crate::cmd::service::{Rollback, not_updated, tagged, wait};
use crate::compose::{Build, Dialect, LoadOptions, Project, Stack, convert};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::program;

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let name = checked_name(matches.arg(0))?;
    let options = LoadOptions {
        stack: Some(name.to_owned()),
        builds: matches.flag("build"),
        ..load_options(matches)?
    };
    let project = Project::read(&options)?;
    // Its error is reported later, because Docker reports mistakes in the file first.
    let running = list(context, "/services", &of_stack(name)).await;
    let labelled = match &running {
        Ok(running) => released_labels::restore(context, name, running).await?,
        Err(_) => Vec::new(),
    };
    let (loaded, stack) = match (&running, options.dialect) {
        (Ok(_), None) => running_dialect::load(&project, name, &labelled)?,
        _ => project.load_and(|loaded| convert(loaded, name))?,
    };
    let quiet = matches.flag("quiet");
    loaded
        .warnings
        .iter()
        .for_each(|warning| eprintln!("{warning}"));
    let resolve = ImageResolution::from_flag(matches.text("resolve-image"))?;
    let is_dry = matches.flag("dry-run");
    if !matches.given("detach") && !quiet && !is_dry && !matches.flag("atomic") {
        eprintln!(
            "Since --detach=false was not specified, tasks will be created in the background.\nIn a future release, --detach=false will become the default."
        );
    }
    let mut stack = stack?;
    manager_only(context).await?;
    external_networks(context, &stack).await?;
    let running = running?;
    match &loaded.defect {
        Some(defect) if running.is_empty() => return Err(CliError::new(defect.clone())),
        Some(defect) => eprintln!("WARNING: {defect}"),
        None => {}
    }
    let is_project = running_dialect::is_project(loaded.dialect, &stack, &labelled);
    if is_project {
        let warnings =
            add_compose_labels(context, name, loaded.dialect, &mut stack, &labelled).await?;
        warnings.iter().for_each(|it| eprintln!("{it}"));
    } else {
        super::compose_defaults::refuse_shared_data(context, name, &stack, &labelled).await?;
    }
    for spec in &stack.services {
        crate::cmd::manager_support::check_service(context, spec).await?;
    }
    let deployed =
        check_and_deploy(context, matches, &stack, &loaded.builds, running, resolve).await;
    deployed.map_err(|mut error| {
        if !is_project && error.message.contains("bind source path does not exist") {
            error.message += "\nDocker's format neither copies nor creates mounted paths. For a Compose project, \
                remove the stack, and deploy it with --dialect compose.";
        }
        error
    })
}

async fn check_and_deploy(
    context: &Context,
    matches: &Matches,
    stack: &Stack,
    builds: &[Build],
    running: Vec<Value>,
    resolve: ImageResolution,
) -> Result<(), CliError> {
    let (name, prunes, is_atomic) = (
        matches.arg(0),
        matches.flag("prune"),
        matches.flag("atomic"),
    );
    let release = Options {
        timeout_seconds: release::timeout_seconds(matches),
        ..release_options(prunes, is_atomic)
    };
    let is_release = (program::is_skep() || is_atomic)
        && release::check(context, name, stack, &running, &release).await?;
    if prunes {
        prune::warn_of_left_data(context, stack, &running).await;
    }
    let built = build_images(context, builds, matches).await?;
    let with_auth = matches.flag("with-registry-auth");
    if matches.flag("dry-run") {
        label_warnings::check_services(stack)?;
        label_warnings::of_stack(stack)
            .iter()
            .for_each(|warning| eprintln!("{warning}"));
        if is_release {
            let is_built = |image: &str| builds.iter().any(|it| tagged(&it.image) == tagged(image));
            check_new_images(context, stack, &running, with_auth, is_built).await?;
        }
        let dry_run = DryRun {
            may_check_new_images: true,
            check_timeout: SERVICES_TIMEOUT,
            context,
            with_auth,
            prunes,
            always_resolves: resolve == ImageResolution::Always,
        };
        return dry_run.print(name, stack, SERVICES_TIMEOUT).await;
    }
    let options = DeployOptions {
        release: is_release.then_some(release),
        resolve,
        built,
        running: builds.is_empty().then_some(running),
        registry_timeout: None,
        with_auth,
        quiet: matches.flag("quiet"),
        timeout: matches
            .duration("wait-timeout")
            .and_then(|nanos| u64::try_from(nanos).ok())
            .map_or(SERVICES_TIMEOUT, Duration::from_nanos),
        prunes,
        detaches: matches.flag("detach") && (matches.given("detach") || !is_atomic),
    };
    deploy(context, name, stack, &options).await
}

pub(super) fn release_options(prune: bool, atomic: bool) -> Options {
    Options {
        request_id: new_id(),
        description: released_labels::DEPLOYMENT.to_owned(),
        prune,
        atomic,
        timeout_seconds: None,
    }
}

/// Adds the labels that only the services of a Compose project get. Returns warnings.
pub(super) async fn add_compose_labels(
    context: &Context,
    name: &str,
    dialect: Dialect,
    stack: &mut Stack,
    running: &[Value],
) -> Result<Vec<String>, CliError> {
    let mut warnings = super::compose_defaults::add(context, name, dialect, stack, running).await?;
    warnings.extend(data_labels::add(context, stack, running).await?);
    warnings.extend(running_dialect::record(name, dialect, stack, running));
    Ok(warnings)
}

/// How long to wait until a service that others depend on is ready.
pub(super) const SERVICES_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct DeployOptions {
    /// `None` updates the services one by one.
    pub(super) release: Option<Options>,
    pub(super) resolve: ImageResolution,
    pub(super) built: Digests,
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

pub(super) async fn deploy(
    context: &Context,
    name: &str,
    stack: &Stack,
    options: &DeployOptions,
) -> Result<(), CliError> {
    let running = match &options.running {
        Some(running) => running.clone(),
        None => list(context, "/services", &of_stack(name)).await?,
    };
    if options.release.is_some() {
        let is_built = |image: &str| options.built.contains_key(&tagged(image));
        check_new_images(context, stack, &running, options.with_auth, is_built).await?;
    } else if options.prunes {
        prune::services(context, name, stack).await?;
    }
    let digests = match options.registry_timeout {
        Some(timeout) => digests::of_images(context, stack, options.with_auth, timeout).await?,
        None => Digests::default(),
    };
    create_networks(context, name, stack).await?;
    let deployment = Deployment {
        context,
        resolve: options.resolve,
        digests,
        built: &options.built,
        with_auth: options.with_auth,
        quiet: options.quiet,
        timeout: options.timeout,
        secrets: files::deploy(context, "secret", &stack.secrets).await?,
        configs: files::deploy(context, "config", &stack.configs).await?,
    };
    volumes::deploy(context, stack).await?;
    match &options.release {
        Some(release) => {
            // A rollback needs the objects that would be pruned.
            let detaches = options.detaches && !(release.atomic && options.prunes);
            let releases = Releases {
                context,
                stack: name,
                quiet: options.quiet,
                detaches,
            };
            release::submit(releases, &deployment, stack, &running, release).await?;
        }
        None => one_by_one(&deployment, stack, &running, options.detaches).await?,
    }
    prune::superseded(context, &deployment).await?;
    if options.prunes {
        prune::remove_unlisted(context, name, stack).await?;
    }
    Ok(())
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

async fn create_networks(context: &Context, name: &str, stack: &Stack) -> Result<(), CliError> {
    let known = list(context, "/networks", &of_stack(name)).await?;
    for body in &stack.networks {
        let name = text(body, "/Name");
        if known.iter().any(|network| text(network, "/Name") == name) {
            continue;
        }
        context.report(&format!("Creating network {name}"));
        create_network(context, body).await.map_err(|error| {
            CliError::new(format!(
                "failed to create network {name}: {}",
                error.message
            ))
        })?;
    }
    Ok(())
}

async fn create_network(context: &Context, body: &Value) -> Result<Value, CliError> {
    let answer = context.client.post("/networks/create", body).await?;
    label_warnings::print(context, &answer);
    Ok(answer)
}
