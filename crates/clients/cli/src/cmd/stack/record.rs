//! Reads the record of a stack, and `stack inspect`.

use serde_json::json;
use skep_client::escape;
use skep_objects::api::node::Node;
use skep_objects::stack::{Files, Stack, Survey, SurveyRequest, shown};

use super::checked_name;
use crate::cmd::releases::{Releases, is_blocked, is_unsupported};
use crate::cmd::typed::get;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

/// `None` also if the managers keep no records.
pub(super) async fn stored(context: &Context, stack: &str) -> Result<Option<Stack>, CliError> {
    match get(
        &context.client,
        &format!("/stacks/{}/record", escape(stack)),
    )
    .await
    {
        Err(error) if error.is_not_found() || is_unsupported(&error) => Ok(None),
        found => found.map(Some),
    }
}

/// Lets the leader decide where the stack's files are. `None` if the managers keep no records.
pub(super) async fn survey(
    context: &Context,
    stack: &str,
    request: &SurveyRequest,
) -> Result<Option<Survey>, CliError> {
    match Releases::quiet(context, stack)
        .post("survey", request)
        .await
    {
        Ok(survey) => Ok(Some(survey)),
        Err(error) if !is_unsupported(&error) => Err(crate::cmd::releases::without_prefix(error)),
        // The managers may have the data of these paths in volumes, which the services would no longer mount.
        Err(error)
            if is_blocked(&error) && request.dialect.is_project() && !request.mounts.is_empty() =>
        {
            Err(CliError::new(format!(
                "cannot tell where the files of stack {stack} are: {}",
                error.reason()
            )))
        }
        Err(error) if request.files == Some(Files::Copy) => Err(CliError::new(format!(
            "--files copy needs skep on all nodes: {}",
            error.reason()
        ))),
        Err(_) => Ok(None),
    }
}

pub(super) async fn inspect(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let name = checked_name(matches.arg(0))?;
    let path = |part: &str| format!("/stacks/{}/{part}", escape(name));
    if matches.flag("source") {
        print!("{}", get::<String>(&context.client, &path("source")).await?);
        return Ok(());
    }
    let stack: Stack = get(&context.client, &path("record")).await?;
    match matches.text("format") {
        "" => print_record(&stack, &get::<Vec<Node>>(&context.client, "/nodes").await?),
        "json" => println!("{}", json!(stack)),
        other => return Err(CliError::bad_flag(other, "--format", "must be json")),
    }
    Ok(())
}

fn print_record(stack: &Stack, nodes: &[Node]) {
    let hostname = |id: &String| {
        let node = nodes.iter().find(|node| node.id == *id);
        node.map_or_else(
            || format!("{id} (removed)"),
            |node| node.description.hostname.clone(),
        )
    };
    println!("Name:     {}\nDialect:  {}", stack.name, stack.dialect);
    match stack.release {
        0 => println!("Release:  none"),
        number => println!("Release:  {number}"),
    }
    if let Some(home) = &stack.home {
        println!("Home:     {}", hostname(home));
    }
    if let Some(directory) = &stack.directory {
        match directory.files {
            Files::InPlace => println!("Files:    in place, in {}", directory.path.display()),
            Files::Copy => println!("Files:    copy"),
        }
        for (path, place) in &directory.written {
            let kind = if directory.files == Files::Copy {
                "the volume "
            } else {
                ""
            };
            println!("Writable: {} is {kind}{place}", shown(path));
        }
    }
    for (path, holders) in &stack.host_paths {
        let hosts = Vec::from_iter(holders.iter().map(hostname));
        println!("Path:     {path} is on {}", hosts.join(", "));
    }
}
