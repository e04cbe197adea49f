//! Authorisation plugins: `AuthZPlugin`. Each is shown a request to the Engine API, and its answer.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::capability::Capability;
use crate::error::PluginError;
use crate::registry::Plugins;

/// The timeout for a plugin's decision, and for it to start listening.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A request to the Engine API, with its answer once there is one. Bodies are in base64, and empty where they are no
/// text.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Exchange {
    /// Common name of the client's certificate.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub user: String,
    /// `TLS`, where there is a user.
    #[serde(rename = "UserAuthNMethod", skip_serializing_if = "String::is_empty")]
    pub user_method: String,
    pub request_method: String,
    /// Path and query, with the API's version.
    pub request_uri: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub request_body: String,
    pub request_headers: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response_status_code: Option<u16>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub response_body: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub response_headers: BTreeMap<String, String>,
}

/// Why a request is not allowed; the texts are Docker's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denial {
    #[error("authorization denied by plugin {plugin}: {message}")]
    Denied { plugin: String, message: String },
    /// The plugin failed, so the request is not allowed.
    #[error("plugin {plugin} failed with error: {reason}")]
    Failed { plugin: String, reason: String },
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Verdict {
    allow: bool,
    msg: String,
}

/// Shows an exchange to plugins, one after the other. The first that does not allow it decides.
///
/// # Errors
/// One denied it, or could not be asked.
pub async fn ask(plugins: &Plugins, names: &[String], exchange: &Exchange) -> Result<(), Denial> {
    let method = match exchange.response_status_code {
        None => "AuthZPlugin.AuthZReq",
        Some(_) => "AuthZPlugin.AuthZRes",
    };
    for name in names {
        let asked = async {
            let plugin = plugins.get(name, Capability::Authorization).await?;
            plugin.call(method, exchange, TIMEOUT).await
        };
        let verdict: Verdict = asked.await.map_err(|error| Denial::Failed {
            plugin: name.clone(),
            reason: match error {
                PluginError::Call { method, reason, .. } => format!("{method}: {reason}"),
                other => other.to_string(),
            },
        })?;
        if !verdict.allow {
            return Err(Denial::Denied {
                plugin: name.clone(),
                message: verdict.msg,
            });
        }
    }
    Ok(())
}
