//! Flags of services that Docker's services do not have.

use serde_json::Value;
use skep_objects::extras::Extra;
use skep_objects::{HTTP_LABEL, STRATEGY_LABEL, Strategy};

use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::{
    extra_parts, security_of, set_devices, set_extra, set_gpus, set_ipc, set_pid, set_security,
};

pub(super) fn create(spec: &mut Value, matches: &Matches) -> Result<(), CliError> {
    let container = &mut spec["TaskTemplate"]["ContainerSpec"];
    if matches.given("device") {
        set_devices(container, matches.list("device"))?;
    }
    if matches.given("security-opt") {
        set_security(container, matches.list("security-opt"))?;
    }
    set_single_values(container, matches)?;
    apply_labels(spec, matches)
}

pub(super) fn update(spec: &mut Value, matches: &Matches) -> Result<(), CliError> {
    let container = &mut spec["TaskTemplate"]["ContainerSpec"];
    if matches.given("device-add") || matches.given("device-rm") {
        let mut devices = extra_parts(container, Extra::Device);
        change_list(&mut devices, matches, "device", |known, removed| {
            known == removed || known.split(':').next() == Some(removed)
        });
        set_devices(container, &devices)?;
    }
    if matches.given("security-opt-add") || matches.given("security-opt-rm") {
        let mut options = security_of(container);
        change_list(&mut options, matches, "security-opt", |known, removed| {
            known == removed || known.split(['=', ':']).next() == Some(removed)
        });
        set_security(container, &options)?;
    }
    set_single_values(container, matches)?;
    apply_labels(spec, matches)
}

fn change_list(
    list: &mut Vec<String>,
    matches: &Matches,
    flag: &str,
    names: impl Fn(&str, &str) -> bool,
) {
    for removed in matches.list(&format!("{flag}-rm")) {
        list.retain(|known| !names(known, removed));
    }
    for new in matches.list(&format!("{flag}-add")) {
        if !list.contains(new) {
            list.push(new.clone());
        }
    }
}

/// Flags that `create` and `update` have in common. An empty value removes the setting.
fn set_single_values(container: &mut Value, matches: &Matches) -> Result<(), CliError> {
    if matches.given("privileged") {
        let value = if matches.flag("privileged") {
            "true"
        } else {
            ""
        };
        set_extra(container, Extra::Privileged, value);
    }
    if let Some(gpus) = matches.given_text("gpus") {
        set_gpus(container, gpus)?;
    }
    if let Some(mode) = matches.given_text("pid") {
        set_pid(container, mode)?;
    }
    if let Some(mode) = matches.given_text("ipc") {
        set_ipc(container, mode)?;
    }
    if let Some(bytes) = matches.bytes("shm-size") {
        let value = match bytes {
            0 => String::new(),
            bytes => bytes.to_string(),
        };
        set_extra(container, Extra::ShmSize, &value);
    }
    Ok(())
}

/// Writes a service's domains into its labels. The managers validate them.
fn set_names(labels: &mut Value, names: &str) {
    if !names.is_empty() {
        labels[HTTP_LABEL] = names.into();
    } else if let Some(labels) = labels.as_object_mut() {
        labels.shift_remove(HTTP_LABEL);
    }
}

fn apply_labels(spec: &mut Value, matches: &Matches) -> Result<(), CliError> {
    if let Some(names) = matches.given_text("http") {
        set_names(&mut spec["Labels"], names);
    }
    if let Some(name) = matches.given_text("placement-strategy") {
        set_strategy(&mut spec["Labels"], name)?;
    }
    Ok(())
}

/// Writes the placement strategy into the labels of a service or of the swarm. An empty name removes it.
pub(crate) fn set_strategy(labels: &mut Value, name: &str) -> Result<(), CliError> {
    if name.is_empty() {
        if let Some(labels) = labels.as_object_mut() {
            labels.shift_remove(STRATEGY_LABEL);
        }
        return Ok(());
    }
    if !Strategy::ALL.map(Strategy::name).contains(&name) {
        return Err(CliError::new(format!(
            "unknown placement strategy: {name} (must be {})",
            Strategy::names()
        )));
    }
    labels[STRATEGY_LABEL] = name.into();
    Ok(())
}
