//! Adds registry credentials to requests. The page never receives them: it only names the image.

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

/// The local user's credentials for an image's registry. For a team, the managers add the credentials.
pub(crate) async fn header(
    config: &CallerConfig,
    client: &Client,
    image: &str,
) -> Option<HeaderValue> {
    let config = config.clone()?;
    let (client, image) = (client.another(), image.to_owned());
    // A credential helper may block while it prompts the user.
    let found =
        skep_async::spawn_blocking(move || skep_cli::registry_auth(client, &config, &image));
    let found = found.await.ok().flatten()?;
    let mut value = HeaderValue::from_bytes(found.as_bytes()).ok()?;
    value.set_sensitive(true);
    Some(value)
}
