//! The images that a deployment makes. They have temporary tags until it is submitted, and lose their names if it is undone.

use skep_client::url;
use skep_objects::automation::BUILD_TITLE;
use skep_objects::ids::new_id;
use skep_objects::service_image::BUILT_IMAGE;

use super::digests::Digests;
use crate::cmd::objects::text;
use crate::cmd::service::tagged;
use crate::compose::Build;
use crate::context::Context;
use crate::error::CliError;
use crate::opts::{pinned_build, pinned_image, service_auth_header};

#[derive(Default)]
pub(super) struct NewImages {
    staged: Vec<Staged>,
    /// The names that were moved, with the id that each had before.
    moved: Vec<(String, Option<String>)>,
}

struct Staged {
    temporary: String,
    /// The first is the one that services have.
    names: Vec<String>,
    is_only_base: bool,
}

impl NewImages {
    pub(super) async fn build(
        &mut self,
        context: &Context,
        build: &Build,
        quiet: bool,
    ) -> Result<(), CliError> {
        context.report(&format!("{BUILD_TITLE}{}", build.image));
        // The builder keeps the cache of each repository apart.
        let image = tagged(&build.image);
        let repository = image.rsplit_once(':').map_or(&*image, |(name, _)| name);
        let temporary = format!("{repository}:building-{}", new_id());
        let mut arguments = vec![format!("--tag={temporary}")];
        // An image may be built `FROM` an earlier one of the same file.
        for earlier in &self.staged {
            for name in &earlier.names {
                let name = name.strip_suffix(":latest").unwrap_or(name);
                arguments.push(format!(
                    "--build-context={name}=docker-image://{}",
                    earlier.temporary
                ));
            }
        }
        arguments.extend_from_slice(&build.arguments);
        crate::cmd::build::with_arguments(context, &arguments, build.secrets.clone(), quiet)
            .await?;
        let names = [&build.image].into_iter().chain(&build.tags);
        let names = names.map(|name| tagged(name)).collect();
        self.staged.push(Staged {
            temporary,
            names,
            is_only_base: build.is_only_base,
        });
        Ok(())
    }

    pub(super) fn has(&self, image: &str) -> bool {
        let image = tagged(image);
        self.staged
            .iter()
            .any(|staged| !staged.is_only_base && staged.names.contains(&image))
    }

    /// Gives the images their names. Returns their digests.
    pub(super) async fn activate(
        &mut self,
        context: &Context,
        with_auth: bool,
    ) -> Result<Digests, CliError> {
        let mut digests = Digests::new();
        for staged in self.staged.iter().filter(|staged| !staged.is_only_base) {
            for name in &staged.names {
                let before = match context.client.get(&format!("/images/{name}/json")).await {
                    Err(error) if error.is_not_found() => None,
                    found => Some(text(&found?, "/Id").to_owned()),
                };
                self.moved.push((name.clone(), before));
                tag(context, &staged.temporary, name).await?;
                let auth = service_auth_header(context, name, with_auth)?;
                digests.insert(name.clone(), pinned_build(context, name, &auth).await);
            }
        }
        self.remove_temporary_tags(context).await;
        Ok(digests)
    }

    /// Any update of a service takes its newest build, although the hooks of this one have not succeeded.
    pub(super) async fn undo(&mut self, context: &Context) {
        while let Some((name, before)) = self.moved.pop() {
            let restored = match before {
                Some(id) => tag(context, &id, &name).await,
                // Stopped tasks may still have the image.
                None => context
                    .client
                    .delete(&format!("/images/{name}?force=1"))
                    .await
                    .map(drop),
            };
            if let Err(error) = restored {
                context.warn(&format!(
                    "WARNING: {name} is the new build, which the next update of its service deploys: {}",
                    error.message
                ));
            }
        }
        self.remove_temporary_tags(context).await;
    }

    async fn remove_temporary_tags(&mut self, context: &Context) {
        for staged in self.staged.drain(..) {
            // A tag that is left does no harm.
            let _ = context
                .client
                .delete(&format!("/images/{}", staged.temporary))
                .await;
        }
    }
}

async fn tag(context: &Context, image: &str, name: &str) -> Result<(), CliError> {
    let (repo, tag) = name.rsplit_once(':').unwrap_or((name, ""));
    let path = url(
        &format!("/images/{image}/tag"),
        &[("repo", repo), ("tag", tag)],
    );
    let tagged = context
        .client
        .json_with(http::Method::POST, &path, None, &[BUILT_IMAGE]);
    tagged.await.map(drop)
}

/// Without `--build`, a service that names no image gets its last build.
pub(super) async fn require_last_build(context: &Context, image: &str) -> Result<(), CliError> {
    match pinned_image(context, image, "").await {
        Some(_) => Ok(()),
        None => Err(CliError::new(format!(
            "the image {image} has not been built yet: add --build"
        ))),
    }
}
