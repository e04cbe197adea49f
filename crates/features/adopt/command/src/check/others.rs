//! Finds the objects that other programs have changed through an engine's API. Their differences are not the migration's.

use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use futures::StreamExt as _;
use serde_json::Value;
use skep_client::{data, full, json_lines};

use crate::fact::Subject;
use crate::host::Api;
use crate::json::text;

/// By the engine's recent events. Empty if it does not tell them.
pub(super) fn changed_since(engine: &Api, since: SystemTime) -> BTreeSet<Subject> {
    let [since, until] = [since, SystemTime::now()].map(|time| {
        let time = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        format!("{}.{:09}", time.as_secs(), time.subsec_nanos())
    });
    let path = format!("/events?since={since}&until={until}");
    let events: Vec<Value> = engine.wait(async {
        let Ok(answer) = engine
            .client()
            .send(http::Method::GET, &path, &[], full(""))
            .await
        else {
            return Vec::new();
        };
        let lines = json_lines(data(answer.into_body()));
        lines.filter_map(|line| async { line.ok() }).collect().await
    });
    events.iter().filter_map(changed_by_request).collect()
}

/// An engine does none of this by itself.
fn changed_by_request(event: &Value) -> Option<Subject> {
    let attributes = &event["Actor"]["Attributes"];
    let attribute = |key| text(attributes, key).trim_start_matches('/').to_owned();
    match (text(event, "Type"), text(event, "Action")) {
        ("container", "kill" | "stop" | "destroy" | "update") => {
            Some(Subject::Container(attribute("name")))
        }
        ("container", "rename") => Some(Subject::Container(attribute("oldName"))),
        ("network", "destroy" | "remove") => Some(Subject::Network(attribute("name"))),
        ("volume", "destroy") => Some(Subject::Volume(text(&event["Actor"], "ID").to_owned())),
        ("image", "tag" | "untag" | "pull") => Some(Subject::Image(attribute("name"))),
        _ => None,
    }
}
