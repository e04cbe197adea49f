//! `image tag` and `image rm`.

use serde_json::Value;
use skep_client::url;
use skep_objects::reference::Reference;

use super::list::path_of;
use super::pull::tagged;
use crate::cmd::objects::each;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::platform_json;

pub(super) async fn tag(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let target = Reference::parse(matches.arg(1))
        .map_err(|error| {
            CliError::new(format!(
                "Error parsing reference: {:?} is not a valid repository/tag: {error}",
                matches.arg(1)
            ))
        })?
        .or_latest();
    if target.digest().is_some() {
        return Err(CliError::new(
            "refusing to create a tag with a digest reference",
        ));
    }
    let query = [
        ("repo", target.canonical_name()),
        ("tag", target.tag().unwrap_or_default().to_owned()),
    ];
    let query = query
        .each_ref()
        .map(|(name, value)| (*name, value.as_str()));
    let path = format!("/images/{}/tag", path_of(matches.arg(0)));
    context
        .client
        .post_empty(&url(&path, &query))
        .await
        .map(drop)
}

pub(super) async fn rm(context: &Context, matches: &Matches) -> Result<(), CliError> {
    if matches.flag("swarm") {
        return super::swarm::rm(context, matches).await;
    }
    let switch = |flag: &str| if matches.flag(flag) { "1" } else { "" };
    let (force, no_prune) = (switch("force"), switch("no-prune"));
    let platforms: Vec<String> = matches
        .list("platform")
        .iter()
        .map(|platform| platform_json(platform))
        .collect::<Result<_, _>>()?;
    let platforms = &platforms;
    each(matches.args(), |name| async move {
        let mut query = vec![("force", force), ("noprune", no_prune)];
        query.extend(
            platforms
                .iter()
                .map(|platform| ("platforms", platform.as_str())),
        );
        let path = url(&format!("/images/{}", path_of(name)), &query);
        let answer = context.client.delete(&path).await;
        match answer {
            Err(error) if !force.is_empty() && error.is_not_found() => {
                eprintln!("{}", error.message)
            }
            answer => print_deleted(&answer?),
        }
        Ok(())
    })
    .await
}

pub(super) fn print_deleted(answer: &Value) {
    for gone in answer.as_array().into_iter().flatten() {
        for (field, what) in [("Untagged", "Untagged"), ("Deleted", "Deleted")] {
            if let Some(name) = gone[field].as_str() {
                println!(
                    "{what}: {}",
                    if what == "Untagged" {
                        untagged(name)
                    } else {
                        name.to_owned()
                    }
                );
            }
        }
    }
}

/// Adds the tag `latest` to a name without tag or digest.
pub(super) fn untagged(name: &str) -> String {
    if name.contains('@') {
        name.to_owned()
    } else {
        tagged(name)
    }
}
