//! Shows the daemon's warnings, and finds mistakes in the `skep.*` labels of a stack before it is deployed.

use std::collections::BTreeMap;

use serde_json::Value;
use skep_objects::autoscale::Autoscale;
use skep_objects::extras::Extras;
use skep_objects::labels::{self, Kind, routes};
use skep_objects::{HTTP_LABEL, STRATEGY_LABEL, TLS_LABEL, TLS_PASSTHROUGH_LABEL};

use crate::compose::Stack;
use crate::context::Context;
use crate::error::CliError;

/// Prints the warnings that skep's daemon has added to an answer.
pub(super) fn print(context: &Context, answer: &Value) {
    for warning in answer["Warnings"].as_array().into_iter().flatten() {
        context.warn(&format!(
            "WARNING: {}",
            warning.as_str().unwrap_or_default()
        ));
    }
}

/// The mistakes in a stack's labels. Its services have the labels of its volumes.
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
                labels::mistakes::of_spec(kind, spec)
                    .iter()
                    .map(|it| format!("{name}: {it}")),
            );
        }
    }
    all
}

/// Fails if the managers would refuse a service because of its labels.
pub(super) fn check_services(stack: &Stack) -> Result<(), CliError> {
    stack.services.iter().try_for_each(|spec| {
        check_service(spec).map_err(|error| {
            let name = spec["Name"].as_str().unwrap_or_default();
            CliError::new(format!("service {name} would be refused: {error}"))
        })
    })
}

fn check_service(spec: &Value) -> Result<(), String> {
    let labels_of = |object: &Value| -> BTreeMap<String, String> {
        serde_json::from_value(object["Labels"].clone()).unwrap_or_default()
    };
    let labels = labels_of(spec);
    let container = labels_of(&spec["TaskTemplate"]["ContainerSpec"]);
    Extras::read(&container, Some(&labels)).map_err(|error| error.to_string())?;
    Autoscale::read(&labels).map_err(|error| error.to_string())?;
    skep_routes::check_options(&labels, &container)?;
    let mut set = labels.iter().filter(|(_, value)| !value.is_empty());
    set.try_for_each(|(name, value)| {
        let checked = match name.as_str() {
            HTTP_LABEL => routes::parse_http(value).map(drop),
            TLS_LABEL | TLS_PASSTHROUGH_LABEL => routes::parse_tcp(value).map(drop),
            STRATEGY_LABEL => labels::find(name).map_or(Ok(()), |it| it.check(value)),
            _ => Ok(()),
        };
        checked.map_err(|error| format!("label {name}: {error}"))
    })
}
