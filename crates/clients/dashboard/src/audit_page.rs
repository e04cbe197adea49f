//! `/audit`: merges the latest entries of every manager's audit log.

use std::time::Duration;

use axum::response::{IntoResponse as _, Response};
use serde_json::{Value, json};
use skep_client::{Client, filters, url};

use crate::responses::{self, data};

/// A manager that takes longer is left out, and named.
const MANAGER_TIMEOUT: Duration = Duration::from_secs(4);
/// The page shows no more entries.
const MAX_ENTRIES: usize = 1000;

/// The last entries of all managers, the newest first, and the names of those that do not answer.
pub(crate) async fn of_all_managers(client: &Client) -> Response {
    let managers = async {
        let filter = filters(&["role=manager".to_owned()])?;
        client.get(&url("/nodes", &[("filters", &filter)])).await
    };
    let managers = match managers.await {
        Ok(managers) => managers,
        Err(error) => return responses::failure(&error),
    };
    let managers = managers.as_array().into_iter().flatten();
    let asked = managers.map(async |manager| {
        let id = manager["ID"].as_str().unwrap_or_default();
        let path = format!("/nodes/{id}/engine/system/audit");
        let answer = tokio::time::timeout(MANAGER_TIMEOUT, client.get(&path)).await;
        (name(manager), answer.ok().and_then(Result::ok))
    });
    let (mut entries, mut missing) = (Vec::new(), Vec::new());
    for (manager, answer) in futures::future::join_all(asked).await {
        let Some(Value::Array(answer)) = answer else {
            missing.push(manager);
            continue;
        };
        entries.extend(answer.into_iter().map(|mut entry| {
            entry["manager"] = manager.clone().into();
            entry
        }));
    }
    // The order of one manager stays where the seconds are the same.
    entries.sort_by_key(|entry| std::cmp::Reverse(entry["time"].as_u64()));
    entries.truncate(MAX_ENTRIES);
    data(axum::Json(json!({ "entries": entries, "missing": missing })).into_response())
}

fn name(manager: &Value) -> String {
    let name = manager["Description"]["Hostname"].as_str();
    name.unwrap_or_default().to_owned()
}
