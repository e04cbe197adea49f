//! Cluster volumes: the flags of `volume create`, and the status in lists.

use serde_json::{Value, json};

use crate::cmd::objects::text;
use crate::grammar::Matches;
use crate::opts::pairs_to_object;

/// `None` if no flag asks for a cluster volume.
pub(super) fn cluster_spec(matches: &Matches) -> Option<Value> {
    const FLAGS: [&str; 7] = [
        "group",
        "scope",
        "sharing",
        "availability",
        "type",
        "limit-bytes",
        "required-bytes",
    ];
    if !FLAGS.iter().any(|flag| matches.given(flag)) {
        return None;
    }
    let mut mode = json!({"Scope": matches.text("scope"), "Sharing": matches.text("sharing")});
    match matches.text("type") {
        "mount" => mode["MountVolume"] = json!({}),
        "block" => mode["BlockVolume"] = json!({}),
        _ => {}
    }
    let mut spec = json!({
        "AccessMode": mode, "Availability": matches.text("availability"),
        "CapacityRange": {
            "RequiredBytes": matches.bytes("required-bytes").unwrap_or(0),
            "LimitBytes": matches.bytes("limit-bytes").unwrap_or(0),
        },
        "AccessibilityRequirements": {},
    });
    if matches.given("group") {
        spec["Group"] = matches.text("group").into();
    }
    let mut secrets: Vec<Value> = pairs_to_object(matches.list("secret"))
        .into_iter()
        .map(|(key, secret)| json!({"Key": key, "Secret": secret}))
        .collect();
    secrets.sort_by(|a, b| text(a, "/Key").cmp(text(b, "/Key")));
    if !secrets.is_empty() {
        spec["Secrets"] = secrets.into();
    }
    for (flag, field) in [
        ("topology-required", "Requisite"),
        ("topology-preferred", "Preferred"),
    ] {
        let topologies: Vec<Value> = matches
            .list(flag)
            .iter()
            .map(|list| {
                let segments: Vec<String> = list.split(',').map(str::to_owned).collect();
                json!({"Segments": pairs_to_object(&segments)})
            })
            .collect();
        if !topologies.is_empty() {
            spec["AccessibilityRequirements"][field] = topologies.into();
        }
    }
    Some(spec)
}

pub(super) fn cluster_status(volume: &Value) -> String {
    let Some(cluster) = volume
        .get("ClusterVolume")
        .filter(|cluster| cluster.is_object())
    else {
        return "N/A".to_owned();
    };
    if text(cluster, "/Info/VolumeID").is_empty() {
        return "pending creation".to_owned();
    }
    let published = cluster["PublishStatus"].as_array().into_iter().flatten();
    let (mut here, mut pending) = (0, 0);
    for status in published {
        match text(status, "/State") {
            "published" => here += 1,
            _ => pending += 1,
        }
    }
    match (here, pending) {
        (0, 0) => "created".to_owned(),
        (here, 0) => format!("in use ({here} node{})", if here == 1 { "" } else { "s" }),
        _ => format!("in use ({here}/{})", here + pending),
    }
}
