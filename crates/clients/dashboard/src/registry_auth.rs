//! Credentials for registries, which the page never gets: it only says which image a request is about.

use http::{HeaderMap, HeaderValue};
use skep_client::Client;

use crate::stack::CallerConfig;

/// The header in which the page names the image.
const IMAGE: &str = "x-skep-image";
pub(crate) const AUTH: &str = "x-registry-auth";

/// Adds the credentials for the registry of the image that the page names.
pub(crate) async fn add(config: &CallerConfig, client: &Client, headers: &mut HeaderMap) {
    let image = headers.remove(IMAGE);
    let Some(image) = image.as_ref().and_then(|image| image.to_str().ok()) else {
        return;
    };
    if let Some(value) = header(config, client, image).await {
        headers.insert(AUTH, value);
    }
}

/// The credentials that the person who started the page has for an image's registry. A team's are known to the
/// managers themselves.
pub(crate) async fn header(
    config: &CallerConfig,
    client: &Client,
    image: &str,
) -> Option<HeaderValue> {
    let config = config.clone()?;
    let (client, image) = (client.another(), image.to_owned());
    // A program may keep the credentials, and ask its owner first.
    let found =
        tokio::task::spawn_blocking(move || skep_cli::registry_auth(client, &config, &image));
    let found = found.await.ok().flatten()?;
    let mut value = HeaderValue::from_str(&found).ok()?;
    value.set_sensitive(true);
    Some(value)
}
