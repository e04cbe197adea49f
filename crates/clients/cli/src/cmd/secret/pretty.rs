//! `secret inspect --pretty` and `config inspect --pretty`, in Docker's two layouts.

use base64::Engine as _;
use serde_json::Value;

use super::ObjectKind;
use crate::cmd::objects::text;

/// Docker's two layouts: with tabs for configs, with spaces for secrets.
pub(super) fn pretty(object: &Value, kind: &ObjectKind) -> String {
    let is_config = kind.name == "config";
    let gap = |head: &str| {
        if is_config && head.len() < 6 {
            format!("{head}\t\t\t")
        } else if is_config {
            format!("{head:<23}\t")
        } else if head.len() < 10 {
            format!(
                "{head}{}",
                " ".repeat(if head == "Driver:" { 12 } else { 14 })
            )
        } else {
            format!("{head:<19}")
        }
    };
    let time =
        |field: &str| text(object, field).trim_end_matches('Z').replace('T', " ") + " +0000 utc\n";
    let mut shown = format!(
        "{}{}\n{}{}\n",
        gap("ID:"),
        text(object, "/ID"),
        gap("Name:"),
        text(object, "/Spec/Name")
    );
    if let Some(labels) = object["Spec"]["Labels"]
        .as_object()
        .filter(|labels| !labels.is_empty())
    {
        shown.push_str("Labels:\n");
        for (key, value) in labels {
            shown.push_str(&format!(
                " - {key}={}\n",
                value.as_str().unwrap_or_default()
            ));
        }
    }
    if !is_config {
        let driver = text(object, "/Spec/Driver/Name");
        shown.push_str(&format!("{}{driver}\n", gap("Driver:")));
    }
    shown.push_str(&format!("{}{}", gap("Created at:"), time("/CreatedAt")));
    shown.push_str(&format!("{}{}", gap("Updated at:"), time("/UpdatedAt")));
    if let Some(data) = object["Spec"]["Data"].as_str() {
        let data = base64::engine::general_purpose::STANDARD
            .decode(data)
            .unwrap_or_default();
        shown.push_str(&format!("Data:\n{}\n", String::from_utf8_lossy(&data)));
    }
    shown
}
