//! Asks the registries for the digests of all images of a stack at once.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use serde_json::Value;

use crate::cmd::objects::text;
use crate::compose::{IMAGE_LABEL, Stack};
use crate::context::Context;
use crate::error::CliError;
use crate::opts::{pinned_image, service_auth_header};

/// An image with its digest, and the platforms that it is for. `None` if its registry did not answer.
pub(super) type Pinned = Option<(String, Vec<Value>)>;

/// What registries answered, by the names of images in the stack file.
pub(super) type Digests = BTreeMap<String, Pinned>;

pub(super) async fn of_images(
    context: &Context,
    stack: &Stack,
    with_auth: bool,
    timeout: Duration,
) -> Result<Digests, CliError> {
    context.report("Resolving image digests");
    resolve(context, stack.services.iter(), with_auth, timeout).await
}

/// The same for a dry run: only of images that a service of the stack already has. Others are a change anyway.
pub(super) async fn of_deployed_images(
    context: &Context,
    name: &str,
    stack: &Stack,
    with_auth: bool,
    timeout: Duration,
) -> Result<Digests, CliError> {
    let deployed = super::remove::list(context, "/services", &super::of_stack(name)).await?;
    let is_deployed = |spec: &&Value| {
        let image = &spec["TaskTemplate"]["ContainerSpec"]["Image"];
        deployed
            .iter()
            .any(|it| it["Spec"]["Labels"][IMAGE_LABEL] == *image)
    };
    let specs: Vec<&Value> = stack.services.iter().filter(is_deployed).collect();
    resolve(context, specs.into_iter(), with_auth, timeout).await
}

async fn resolve(
    context: &Context,
    specs: impl Iterator<Item = &Value>,
    with_auth: bool,
    timeout: Duration,
) -> Result<Digests, CliError> {
    let mut images = BTreeMap::new();
    for spec in specs {
        let image = text(spec, "/TaskTemplate/ContainerSpec/Image");
        images.insert(image, service_auth_header(context, image, with_auth)?);
    }
    let asked = images.into_iter().map(|(image, auth)| async move {
        let answer = tokio::time::timeout(timeout, pinned_image(context, image, &auth)).await;
        (image.to_owned(), answer.unwrap_or_default())
    });
    Ok(join_all(asked).await.into_iter().collect())
}
