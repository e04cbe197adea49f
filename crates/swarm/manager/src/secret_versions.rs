//! Finds secrets that labels and settings refer to by name.

use skep_objects::swarmkit::Secret;
use skep_objects::{VERSION_LABEL, VERSION_OF_LABEL};
use skep_store::{StoreObject as _, View};

/// The newest version of a secret. `skep secret update` replaces `app` with `app.v2`.
pub fn newest_secret<'a>(view: &'a View, name: &str) -> Option<&'a Secret> {
    let all = view.secrets().map(|it| &**it);
    let versions = all.filter(|it| it.name() == name || label(it, VERSION_OF_LABEL) == Some(name));
    versions.max_by_key(|it| label(it, VERSION_LABEL)?.parse::<u64>().ok())
}

fn label<'a>(secret: &'a Secret, label: &str) -> Option<&'a str> {
    let annotations = secret.spec.as_ref()?.annotations.as_ref()?;
    annotations.labels.get(label).map(String::as_str)
}
