//! The digest that skep's daemon reports beside the spec of a service or a task.

use serde_json::Value;

use crate::cmd::objects::text;

/// The image of a service or a task, with the digest that it runs.
pub(crate) fn running_image(object: &Value) -> String {
    let image = spec_image(object);
    match text(object, "/ImageDigest") {
        "" => image.to_owned(),
        digest => format!("{}@{digest}", super::tagged(image)),
    }
}

/// The image to print. Under the name `docker`, that is the spec's, as with Docker's command line.
pub(super) fn shown_image(object: &Value) -> String {
    match crate::program::is_skep() {
        true => running_image(object),
        false => spec_image(object).to_owned(),
    }
}

fn spec_image(object: &Value) -> &str {
    let spec = object["Spec"]
        .get("TaskTemplate")
        .unwrap_or(&object["Spec"]);
    text(spec, "/ContainerSpec/Image")
}
