//! Shows warnings about `skep.*` labels.

use serde_json::Value;
use skep_objects::labels::{self, Kind};

use crate::compose::Stack;
use crate::context::Context;

/// Prints those that skep's daemon has added to the answer that creates an object.
pub(super) fn print(context: &Context, answer: &Value) {
    for warning in answer["Warnings"].as_array().into_iter().flatten() {
        context.warn(&format!(
            "WARNING: {}",
            warning.as_str().unwrap_or_default()
        ));
    }
}

/// Those that deploying the stack would give. Its services have the labels of its volumes.
pub(super) fn of_stack(stack: &Stack) -> Vec<String> {
    let kinds = [
        (Kind::Network, &stack.networks),
        (Kind::Secret, &stack.secrets),
        (Kind::Config, &stack.configs),
        (Kind::Service, &stack.services),
    ];
    let mut all = Vec::new();
    for (kind, specs) in kinds {
        for spec in specs {
            let name = spec["Name"].as_str().unwrap_or_default();
            all.extend(
                labels::warnings(kind, spec)
                    .iter()
                    .map(|it| format!("{name}: {it}")),
            );
        }
    }
    all
}
