//! `POST /services/{id}/check-image`: the warnings that an update to an image would give. Nothing is changed.

use skep_api::{ApiError, Call, Response, Result, call, lookup};
use skep_objects::api::service::ServiceUpdateResponse;
use skep_objects::swarmkit::container_spec::PullOptions;

use super::lookup::{Lookup, image_request, without_pending};
use super::{pin, unresolved};

pub async fn check(call: &Call, id: &str) -> Result<Response> {
    let image = call.query.given("image").filter(|it| !it.is_empty());
    let image = image.ok_or_else(|| ApiError::invalid("the parameter image is required"))?;
    let current = lookup::service(&call.api.manager()?, id).await?;
    let mut spec = current.spec.clone().unwrap_or_default();
    let task = spec.task.get_or_insert_default();
    task.placement.get_or_insert_default().constraints =
        call.query.all("constraint").map(str::to_owned).collect();
    if let Some(container) = task.container_spec_mut() {
        (container.image, container.image_resolution) = (image.to_owned(), None);
        let registry_auth = call.header("x-registry-auth").to_owned();
        if !registry_auth.is_empty() {
            container.pull_options = Some(PullOptions { registry_auth });
        }
    }
    let lookup = Lookup::new(&call.api, image_request(call, &spec));
    let mut warnings = Vec::new();
    if let Some(current) = without_pending(&current) {
        warnings = pin::preview(&lookup, &mut spec, &current).await?;
        warnings.extend(unresolved::keep_current_image(&lookup, &mut spec, &current).await);
    }
    call::ok(&ServiceUpdateResponse {
        warnings: Some(warnings),
    })
}
