//! Tells a digest that Docker's command line has added to a name from one that its user wrote.
//!
//! Both arrive as `NAME@DIGEST`. But just before, on the same connection, the command line asks `/distribution` for the
//! image as the user wrote it.

use std::sync::Arc;

use parking_lot::Mutex;
use skep_api::Call;
use skep_objects::reference::Reference;
use skep_objects::service_image::RESOLVE_IMAGE_HEADER;

/// What a connection has looked up last. It is an extension of each of its requests.
#[derive(Debug, Clone, Default)]
pub struct LastLookup(Arc<Mutex<Option<Reference>>>);

fn of(call: &Call) -> Option<&LastLookup> {
    // Other programs look a digest up because they want to keep it.
    let is_command_line = call.header("user-agent").starts_with("Docker-Client/");
    call.request.extensions().get().filter(|_| is_command_line)
}

pub fn note(call: &Call, name: &Reference) {
    if let Some(last) = of(call) {
        *last.0.lock() = Some(name.clone().or_latest());
    }
}

/// Whether the user wrote this image without a digest, if the client has looked it up for this request.
pub fn was_by_name(call: &Call, image: &Reference) -> Option<bool> {
    let last = of(call).and_then(|last| last.0.lock().take());
    let last =
        last.filter(|it| it.canonical_name() == image.canonical_name() && it.tag() == image.tag());
    let said = call.header(RESOLVE_IMAGE_HEADER).parse().ok();
    said.or(last.map(|it| it.digest().is_none()))
}
