//! How wrong values are refused.

use serde_json::json;

use super::super::check;
use super::{base, outcome, over};
use crate::compose::dialect::Dialect;
use crate::compose::source::parse;

#[test]
fn wrong_values_are_named() {
    let dir = tempfile::tempdir().unwrap();
    for (part, expected) in [
        (
            "{deploy: {replicas: -1}}",
            "services.a.deploy.replicas must be at least 0",
        ),
        (
            "{deploy: {replicas: x}}",
            "services.a.deploy.replicas must be a integer",
        ),
        (
            "{deploy: {update_config: {max_failure_ratio: x}}}",
            "max_failure_ratio must be a number",
        ),
        (
            "{deploy: {update_config: {order: x}}}",
            "must be one of the following: \"start-first\", \"stop-first\"",
        ),
        (
            "{ulimits: {nofile: x}}",
            "services.a.ulimits.nofile must be a integer",
        ),
        (
            "{ulimits: {nofile: {sof: 1}}}",
            "Additional property sof is not allowed",
        ),
        (
            "{secrets: [{source: s, mode: \"999\"}]}",
            "invalid mode \"999\"",
        ),
        (
            "{scale: 2, deploy: {replicas: 3}}",
            "can't set distinct values on 'scale' and 'deploy.replicas'",
        ),
        (
            "{network_mode: \"service:b\"}",
            "network_mode: service \"b\" is not defined",
        ),
        (
            "{network_mode: \"container:b\"}",
            "network_mode: a service cannot have the mode",
        ),
    ] {
        let part = parse(part.as_bytes()).unwrap().file;
        let file = over(base(), json!({"services": {"a": part}}));
        // `network_mode` stands for networks.
        let mut file = file;
        if !file["services"]["a"]["network_mode"].is_null() {
            crate::compose::ignored_keys::remove(&mut file, "services.a.networks");
        }
        let error = outcome(dir.path(), &file).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    let file = json!({"services": {"a": {"image": "x"}}, "networks": {"n": {"external": true, "driver": "x"}}});
    let error = outcome(dir.path(), &file).unwrap_err();
    let expected = "conflicting parameters \"external\" and \"driver\" specified for network \"n\"";
    assert_eq!(error, expected);
}

/// The error for a negative number uses the names of Docker's own structures.
#[test]
fn a_number_below_zero_is_reported_by_its_place_in_the_service() {
    for (name, part, place) in [
        ("a", "deploy: {replicas: -1}", "Deploy.Replicas"),
        ("a.", "deploy: {replicas: -1}", "Deploy.Replicas"),
        ("..", "healthcheck: {retries: -1}", "HealthCheck.Retries"),
        ("ä.b", "ports: [{target: -1}]", "Ports[0].Target"),
        (
            "1.5",
            "deploy: {placement: {max_replicas_per_node: -1}}",
            "Deploy.Placement.max_replicas_per_node",
        ),
    ] {
        let text = format!("{{version: \"3.8\", services: {{\"{name}\": {{image: x, {part}}}}}}}");
        let file = parse(text.as_bytes()).unwrap().file;
        let error = check(&file, Dialect::Docker { exact: false }).unwrap_err();
        let expected = format!("\n\ncannot parse '{place}', -1 overflows uint");
        assert!(
            error.message.ends_with(&expected),
            "{name}: {}",
            error.message
        );
    }
}

#[test]
fn a_base_that_is_not_there_is_reported_with_who_asks_for_it() {
    let dir = tempfile::tempdir().unwrap();
    let other = dir.path().join("other.yml");
    std::fs::write(&other, "services: {c: {image: x}}").unwrap();
    for (extends, place) in [
        (json!("b"), String::new()),
        (
            json!({"service": "b", "file": "other.yml"}),
            format!(" in {}", other.display()),
        ),
    ] {
        let file = json!({"services": {"a": {"image": "x", "extends": extends}}});
        let error = outcome(dir.path(), &file).unwrap_err();
        let expected = format!("cannot extend service \"a\"{place}: service \"b\" not found");
        assert_eq!(error, expected);
    }
}
