//! Converts the references of a service to secrets and configs.

use serde_json::{Value, json};

use super::Parts;
use crate::compose::long_forms::file_mode;
use crate::error::CliError;

/// Credentials of Windows containers. A config is named by its key in the file.
pub(super) fn credential_spec(spec: &Value) -> Result<Value, CliError> {
    let given = |key: &str| spec[key].as_str().unwrap_or_default();
    let all = [
        ("Config", given("config")),
        ("File", given("file")),
        ("Registry", given("registry")),
    ];
    let names: Vec<_> = all
        .iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, _)| format!("\"{name}\""))
        .collect();
    match &names[..] {
        [_] => Ok(json!({"Config": all[0].1, "File": all[1].1, "Registry": all[2].1})),
        [] => Err(CliError::new(
            "invalid credential spec: must provide either \"Config\", \"File\", or \"Registry\"",
        )),
        [one, other] => Err(CliError::new(format!(
            "invalid credential spec: cannot specify both {one} and {other}"
        ))),
        [one, other, third, ..] => Err(CliError::new(format!(
            "invalid credential spec: cannot specify both {one}, {other} and {third}"
        ))),
    }
}

/// References have names only. Their ids are filled in when the objects exist.
pub(super) fn references(
    parts: &Parts<'_>,
    service: &Value,
    container: &mut Value,
) -> Result<(), CliError> {
    for (kind, field, id, name, section) in [
        (
            "secret",
            "Secrets",
            "SecretID",
            "SecretName",
            &parts.secrets,
        ),
        (
            "config",
            "Configs",
            "ConfigID",
            "ConfigName",
            &parts.configs,
        ),
    ] {
        let mut all = Vec::new();
        for reference in service[format!("{kind}s")].as_array().into_iter().flatten() {
            let source = reference["source"].as_str().unwrap_or_default();
            let entry = section
                .get(source)
                .ok_or_else(|| CliError::new(format!("undefined {kind} \"{source}\"")))?;
            let text = |field: &str, default: &str| {
                reference[field].as_str().unwrap_or(default).to_owned()
            };
            let file = json!({
                "Name": text("target", source),
                "UID": text("uid", "0"),
                "GID": text("gid", "0"),
                "Mode": file_mode(&reference["mode"])?.unwrap_or(0o444),
            });
            all.push(json!({"File": file, id: "", name: parts.name_of(entry, source)}));
        }
        let credential = container["Privileges"]["CredentialSpec"]["Config"].as_str();
        if let Some(source) = credential.filter(|source| kind == "config" && !source.is_empty()) {
            let entry = section
                .get(source)
                .ok_or_else(|| CliError::new(format!("undefined {kind} \"{source}\"")))?;
            all.push(json!({"Runtime": {}, id: "", name: parts.name_of(entry, source)}));
        }
        if !all.is_empty() {
            all.sort_by_key(|reference| reference[name].as_str().unwrap_or_default().to_owned());
            container[field] = all.into();
        }
    }
    Ok(())
}
