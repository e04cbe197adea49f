//! Secret providers: `SecretProvider`. Managers ask them for the content of a secret, for one task at a time.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};

use crate::capability::Capability;
use crate::error::PluginError;
use crate::registry::Plugins;

const TIMEOUT: Duration = Duration::from_secs(30);
/// The content of any secret is shorter than this.
const MAX_BYTES: usize = 500 << 10;

/// Which secret is wanted, and for whom.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct SecretRequest {
    pub secret_name: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub secret_labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub service_hostname: String,
    pub service_name: String,
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub service_labels: BTreeMap<String, String>,
    #[serde(rename = "TaskID")]
    pub task_id: String,
    pub task_name: String,
    pub task_image: String,
}

/// It has no `Debug`, because it holds the secret.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Provided {
    value: String,
}

/// The content of a secret.
///
/// # Errors
/// There is no such plugin, or it does not give the secret.
pub async fn get(
    plugins: &Plugins,
    driver: &str,
    request: &SecretRequest,
) -> Result<Vec<u8>, PluginError> {
    let plugin = plugins.get(driver, Capability::Secret).await?;
    let method = "SecretProvider.GetSecret";
    let provided: Provided = plugin.call(method, request, TIMEOUT).await?;
    let value = BASE64_STANDARD.decode(provided.value);
    let value = value.map_err(|_| plugin.nonsense(method, "the value is not in base64"))?;
    match value.len() {
        1..MAX_BYTES => Ok(value),
        bytes => {
            let why = format!(
                "the value has {bytes} bytes, and must have 1 to {}",
                MAX_BYTES - 1
            );
            Err(plugin.nonsense(method, &why))
        }
    }
}
