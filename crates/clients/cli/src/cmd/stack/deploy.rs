//! `stack deploy`.

use std::time::Duration;

use serde_json::Value;
use skep_objects::automation::WARNING_PREFIX;
use skep_objects::ids::new_id;
use skep_objects::release::Options;
use skep_objects::stack::Files;
use skep_sops::Keys;

use super::build_inputs::needed_builds;
use super::builds::require_last_build;
use super::deployment::{DeployOptions, SERVICES_TIMEOUT, deploy, external_networks, manager_only};
use super::dry_run::{DryRun, check_new_images};
use super::git_deployment::{self, GitDeployment};
use super::project::{self, Prepared};
use super::remove::list;
use super::services::ImageResolution;
use super::{
    checked_name, git, load_options, of_stack, prune, record, release, released_labels,
    running_dialect, sops,
};
use crate::cmd::releases::Releases;
use crate::cmd::service::tagged;
use crate::cmd::{label_warnings, origin};
use crate::compose::{Build, LoadOptions, Project, Stack, convert};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::program;

/// Under the name `docker`, only these make a release.
const RELEASE_FLAGS: [&str; 5] = ["atomic", "expires", "message", "notify", "queue"];

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    if matches.given("git") {
        return git::connect(context, matches).await;
    }
    match ["git-secret", "git-host-key"]
        .iter()
        .find(|flag| matches.given(flag))
    {
        Some(flag) => Err(CliError::new(format!("--{flag} needs --git"))),
        None => deploy_files(context, matches, None).await,
    }
}

/// `git` is set if the leader deploys a commit.
pub(super) async fn deploy_files(
    context: &Context,
    matches: &Matches,
    git: Option<&GitDeployment>,
) -> Result<(), CliError> {
    let name = checked_name(matches.arg(0))?;
    let mut files = files_flag(matches.text("files"))?;
    let sops_keys = match git {
        Some(git) => Some(
            Keys::parse(&git.age_key)
                .map_err(|error| CliError::new(format!("the stack's key is damaged: {error}")))?,
        ),
        None => matches.flag("sops").then(sops::users_keys).transpose()?,
    };
    let options = LoadOptions {
        stack: Some(name.to_owned()),
        builds: matches.flag("build"),
        sops_keys,
        ..load_options(matches)?
    };
    let project = Project::read(&options)?;
    let is_dry = matches.flag("dry-run");
    if matches.flag("queue") && !is_dry {
        Releases::quiet(context, name).await_turn().await?;
    }
    // Its error is reported later, because Docker reports mistakes in the file first.
    let running = list(context, "/services", &of_stack(name)).await;
    let (mut labelled, mut recorded) = (Vec::new(), None);
    if let Ok(running) = &running {
        if program::is_skep() && !running.is_empty() {
            // The record of a removed stack says nothing about services that another client has created since.
            let record = record::stored(context, name).await?;
            recorded = record
                .filter(|record| record.release > 0)
                .map(|record| record.dialect);
        }
        labelled = released_labels::restore(context, name, running).await?;
        running_dialect::restore_label(&mut labelled, recorded);
    }
    let (loaded, stack) = match (&running, options.dialect) {
        (Ok(_), None) => running_dialect::load(&project, name, &labelled, recorded)?,
        _ => project.load_and(|loaded| convert(loaded, name))?,
    };
    for warning in &loaded.warnings {
        // The leader stores the lines with this prefix.
        let needs_prefix = git.is_some() && !warning.starts_with(WARNING_PREFIX);
        eprintln!(
            "{}{warning}",
            if needs_prefix { WARNING_PREFIX } else { "" }
        );
    }
    let resolve = match git {
        Some(_) => ImageResolution::KeepUnchanged,
        None => ImageResolution::from_flag(matches.text("resolve-image"))?,
    };
    if detaches(matches) && !matches.given("detach") && !matches.flag("quiet") && !is_dry {
        eprintln!(
            "Since --detach=false was not specified, tasks will be created in the background."
        );
        eprintln!("In a future release, --detach=false will become the default.");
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
    let dialect = running_dialect::of_stack(loaded.dialect, &stack, &labelled);
    let notice = running_dialect::record(name, dialect, &mut stack, &labelled);
    if options.sops_keys.is_none() && !matches.given("sops") {
        sops::refuse_ciphertext(&stack)?;
    }
    sops::warnings(&stack)
        .iter()
        .for_each(|warning| eprintln!("{warning}"));
    let mut builds = loaded.builds;
    if let Some(git) = git {
        git_deployment::check(&stack, dialect)?;
        files = dialect.is_project().then_some(Files::Copy);
        builds = needed_builds(&builds, &mut stack, &running, git)?;
        if !git.source.prune {
            git_deployment::left_services(&stack, &running)
                .iter()
                .for_each(|warning| eprintln!("{warning}"));
        }
    }
    let source = project.text();
    let first_file = options.files.first().filter(|file| *file != "-");
    let request = project::Request {
        name,
        dialect,
        running: &labelled,
        files,
        stack_file: first_file.and_then(|file| std::path::absolute(file).ok()),
        source: &source,
        // Under the name `docker`, only a stack that is or was a Compose project has a record to keep.
        surveys: dialect.is_project()
            || makes_release(matches)
            || running_dialect::has_any_label(&labelled),
    };
    let prepared = project::prepare(context, request, &mut stack).await?;
    prepared
        .warnings
        .iter()
        .chain(&notice)
        .for_each(|line| eprintln!("{line}"));
    prepared
        .notices
        .iter()
        .for_each(|line| context.report(line));
    for spec in &stack.services {
        crate::cmd::manager_support::check_service(context, spec).await?;
    }
    let loaded = Loaded {
        stack,
        builds: &builds,
        git,
        source,
        project: prepared,
    };
    let deployed = check_and_deploy(context, matches, loaded, running, resolve).await;
    deployed.map_err(|mut error| {
        if !dialect.is_project() && error.message.contains("bind source path does not exist") {
            error.message += "\nDocker's format neither copies nor creates mounted paths. For a Compose project, \
                remove the stack, and deploy it with --dialect compose.";
        }
        error
    })
}

struct Loaded<'a> {
    stack: Stack,
    builds: &'a [Build],
    git: Option<&'a GitDeployment>,
    source: String,
    project: Prepared,
}

fn files_flag(text: &str) -> Result<Option<Files>, CliError> {
    match text {
        "" => Ok(None),
        "in-place" => Ok(Some(Files::InPlace)),
        "copy" => Ok(Some(Files::Copy)),
        other => Err(CliError::bad_flag(
            other,
            "--files",
            "must be in-place or copy",
        )),
    }
}

/// Only under the name `docker` does the command return early by default.
fn detaches(matches: &Matches) -> bool {
    if matches.given("detach") {
        return matches.flag("detach");
    }
    !program::is_skep() && !matches.flag("atomic")
}

fn makes_release(matches: &Matches) -> bool {
    program::is_skep() || RELEASE_FLAGS.iter().any(|flag| matches.given(flag))
}

async fn check_and_deploy(
    context: &Context,
    matches: &Matches,
    mut loaded: Loaded<'_>,
    running: Vec<Value>,
    resolve: ImageResolution,
) -> Result<(), CliError> {
    let (name, stack, builds) = (matches.arg(0), &loaded.stack, loaded.builds);
    let mut release = Options {
        expires_seconds: release::expires_seconds(matches)?,
        timeout_seconds: release::timeout_seconds(matches),
        origin: origin::of_caller(stack.project_dir.as_deref(), matches.text("message")),
        queue: matches.flag("queue"),
        notify: matches.flag("notify"),
        ..release_options(matches.flag("prune"), matches.flag("atomic"))
    };
    if let Some(git) = loaded.git {
        git.describe(&mut release);
    }
    if release.expires_seconds.is_some() && !stack.volumes.is_empty() {
        return Err(CliError::new(
            "--expires cannot be used with cluster volumes, which it would not remove",
        ));
    }
    let is_release = makes_release(matches)
        && release::check(context, name, stack, &running, &release, &loaded.project).await?;
    if release.prune {
        prune::warn_of_left_data(context, stack, &running).await;
    }
    for image in stack.built_images.iter().filter(|_| !matches.flag("build")) {
        require_last_build(context, image).await?;
    }
    let with_auth = matches.flag("with-registry-auth");
    if matches.flag("dry-run") {
        for build in builds {
            context.report(&format!("Would build image {}", build.image));
        }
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
            prunes: release.prune,
            always_resolves: resolve == ImageResolution::Always,
        };
        return dry_run.print(name, stack, SERVICES_TIMEOUT).await;
    }
    let options = DeployOptions {
        prunes: release.prune,
        detaches: detaches(matches),
        release: is_release.then_some(release),
        resolve,
        builds,
        project: loaded.project,
        source: loaded.source,
        running: builds.is_empty().then_some(running),
        registry_timeout: None,
        with_auth,
        quiet: matches.flag("quiet"),
        timeout: matches
            .duration("wait-timeout")
            .and_then(|nanos| u64::try_from(nanos).ok())
            .map_or(SERVICES_TIMEOUT, Duration::from_nanos),
    };
    deploy(context, name, &mut loaded.stack, &options).await
}

pub(super) fn release_options(prune: bool, atomic: bool) -> Options {
    Options {
        request_id: new_id(),
        description: released_labels::DEPLOYMENT.to_owned(),
        prune,
        atomic,
        ..Options::default()
    }
}
