//! Builds the images of a stack: all of them, or none.

use serde_json::Value;
use skep_client::url;

use super::digests::Digests;
use crate::cmd::objects::text;
use crate::cmd::service::tagged;
use crate::compose::Build;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::{pinned_build, service_auth_header};

pub(super) async fn build_images(
    context: &Context,
    builds: &[Build],
    matches: &Matches,
) -> Result<Digests, CliError> {
    let (mut built, mut moved_tags) = (Digests::new(), Vec::<(String, Option<Value>)>::new());
    for build in builds {
        if matches.flag("dry-run") {
            context.report(&format!("Would build image {}", build.image));
            continue;
        }
        context.report(&format!("Building image {}", build.image));
        let tag = tagged(&build.image);
        let before = match context.client.get(&format!("/images/{tag}/json")).await {
            Err(error) if error.is_not_found() => None,
            found => Some(found?),
        };
        if let Err(error) =
            crate::cmd::build::with_arguments(context, &build.arguments, matches.flag("quiet"))
                .await
        {
            for (tag, before) in moved_tags.iter().rev() {
                if let Err(error) = restore_tag(context, tag, before.as_ref()).await {
                    eprintln!(
                        "WARNING: {tag} is the new build, which the next update of its service deploys: {}",
                        error.message
                    );
                }
            }
            return Err(error);
        }
        let auth = service_auth_header(context, &build.image, matches.flag("with-registry-auth"))?;
        built.insert(
            tag.clone(),
            pinned_build(context, &build.image, &auth).await,
        );
        moved_tags.push((tag, before));
    }
    Ok(built)
}

/// Any update of a service takes its newest build, although the hooks of this one have not run.
async fn restore_tag(context: &Context, tag: &str, before: Option<&Value>) -> Result<(), CliError> {
    let Some(image) = before else {
        return context
            .client
            .delete(&format!("/images/{tag}"))
            .await
            .map(drop);
    };
    let (repo, tag) = tag.rsplit_once(':').unwrap_or((tag, ""));
    let path = url(
        &format!("/images/{}/tag", text(image, "/Id")),
        &[("repo", repo), ("tag", tag)],
    );
    context.client.post(&path, &Value::Null).await.map(drop)
}
