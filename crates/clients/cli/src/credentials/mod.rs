//! Credentials of registries: in `config.json`, or with a helper program that keeps them
//! (`docker-credential-NAME get|store|erase|list`).

mod helper_program;

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use serde_json::{Value, json};

use self::helper_program::{TOKEN_USER, from_helper, helper, run_helper};
use crate::config::ConfigFile;
use crate::context::Context;
use crate::error::CliError;

/// The key under which credentials of Docker Hub are kept.
pub(crate) const DOCKER_HUB: &str = "https://index.docker.io/v1/";

/// The helpers' error for an unknown registry.
const NOT_FOUND: &str = "credentials not found in native keychain";

#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Credentials {
    pub(crate) user: String,
    pub(crate) password: String,
    /// A token that the registry gave out in place of a password.
    pub(crate) token: String,
    /// A token that is sent to the registry unchanged.
    pub(crate) registry_token: String,
    pub(crate) email: String,
    pub(crate) server: String,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials")
            .field("user", &self.user)
            .field("server", &self.server)
            .finish_non_exhaustive()
    }
}

impl Credentials {
    pub(crate) fn is_empty(&self) -> bool {
        let secrets = [
            &self.user,
            &self.password,
            &self.token,
            &self.registry_token,
        ];
        secrets.into_iter().all(String::is_empty)
    }

    /// The form of the daemon's API, without empty fields.
    pub(crate) fn to_json(&self) -> Value {
        let mut value = json!({});
        for (field, text) in [
            ("username", &self.user),
            ("password", &self.password),
            ("email", &self.email),
            ("serveraddress", &self.server),
            ("identitytoken", &self.token),
            ("registrytoken", &self.registry_token),
        ] {
            if !text.is_empty() {
                value[field] = text.as_str().into();
            }
        }
        value
    }

    /// The header `X-Registry-Auth`.
    pub(crate) fn header(&self) -> String {
        match self.is_empty() {
            true => URL_SAFE.encode("{}"),
            false => URL_SAFE.encode(self.to_json().to_string()),
        }
    }
}

/// The key of a registry's credentials: its address without scheme and path.
pub(crate) fn host_of(server: &str) -> &str {
    let rest = server
        .strip_prefix("https://")
        .or_else(|| server.strip_prefix("http://"))
        .unwrap_or(server);
    rest.split('/').next().unwrap_or(rest)
}

/// The credentials for a registry. If a helper fails, those in the file are used.
pub(crate) fn get(context: &Context, key: &str) -> Credentials {
    find(context, key).0
}

/// Like `get`, but a failing helper is an error.
pub(crate) fn get_or_fail(context: &Context, key: &str) -> Result<Credentials, CliError> {
    match find(context, key) {
        (found, None) => Ok(found),
        (_, Some(why)) => Err(CliError::new(format!("error getting credentials - {why}"))),
    }
}

/// Also returns the error of the helper, if it failed.
fn find(context: &Context, key: &str) -> (Credentials, Option<String>) {
    if let Some(found) = from_environment(key) {
        return (found, None);
    }
    let in_file = find_in_config(&context.config, key).unwrap_or_default();
    let Some(name) = helper(&context.config, key) else {
        return (in_file, None);
    };
    match run_helper(name, "get", key) {
        Ok(answer) => (from_helper(&answer, key, in_file), None),
        Err(why) if why.contains(NOT_FOUND) => (from_helper(b"{}", key, in_file), None),
        Err(why) => (in_file, Some(why)),
    }
}

/// Finds a registry in `auths`, by its key or its address.
fn find_in_config(config: &Value, key: &str) -> Option<Credentials> {
    let auths = config["auths"].as_object()?;
    let known = |(other, _): &(&String, &Value)| host_of(other) == host_of(key);
    let found = auths.get_key_value(key);
    let (name, entry) = found.or_else(|| auths.iter().find(known))?;
    Some(from_file(entry, name))
}

/// `$DOCKER_AUTH_CONFIG` comes before all other credentials.
fn from_environment(key: &str) -> Option<Credentials> {
    let text = crate::caller::env("DOCKER_AUTH_CONFIG")?;
    let config: Value = serde_json::from_str(&text).ok()?;
    find_in_config(&config, key)
}

/// All credentials, by registry: for the header `X-Registry-Config`.
pub(crate) fn all(context: &Context) -> BTreeMap<String, Credentials> {
    let mut keys: Vec<String> = Vec::new();
    let names = |field: &str| context.config[field].as_object().into_iter().flatten();
    keys.extend(names("auths").map(|(key, _)| key.clone()));
    keys.extend(names("credHelpers").map(|(key, _)| key.clone()));
    if let Some(name) = context.config["credsStore"].as_str()
        && let Ok(list) = run_helper(name, "list", "")
        && let Ok(Value::Object(list)) = serde_json::from_slice(&list)
    {
        keys.extend(list.into_iter().map(|(key, _)| key));
    }
    keys.into_iter()
        .map(|key| (key.clone(), get(context, &key)))
        .filter(|(_, found)| !found.is_empty())
        .collect()
}

/// Stores credentials. Returns true if they are new in the file, where they are not encrypted.
pub(crate) fn store(config: &mut ConfigFile, found: &Credentials) -> Result<bool, CliError> {
    let key = found.server.clone();
    let mut entry = json!({});
    let in_file = match helper(&config.value, &key).map(str::to_owned) {
        Some(name) => {
            let (user, secret) = match found.token.is_empty() {
                true => (found.user.as_str(), &found.password),
                false => (TOKEN_USER, &found.token),
            };
            let body = json!({"ServerURL": key, "Username": user, "Secret": secret});
            run_helper(&name, "store", &format!("{body}\n")).map_err(|why| {
                CliError::new(format!(
                    "Error saving credentials: error storing credentials - {why}"
                ))
            })?;
            false
        }
        None => {
            let password = if found.token.is_empty() {
                &found.password
            } else {
                ""
            };
            entry["auth"] = STANDARD.encode(format!("{}:{password}", found.user)).into();
            for (field, text) in [("identitytoken", &found.token), ("email", &found.email)] {
                if !text.is_empty() {
                    entry[field] = text.as_str().into();
                }
            }
            true
        }
    };
    let mut auths = config.value["auths"]
        .as_object()
        .cloned()
        .unwrap_or_default();
    let is_new = auths.get(&key) != Some(&entry);
    if !is_new {
        return Ok(false);
    }
    auths.insert(key, entry);
    config.set("auths", Some(Value::Object(auths)));
    config.save()?;
    Ok(in_file)
}

pub(crate) fn erase(config: &mut ConfigFile, key: &str) -> Result<(), CliError> {
    if let Some(name) = helper(&config.value, key).map(str::to_owned) {
        run_helper(&name, "erase", key)
            .map_err(|why| CliError::new(format!("error erasing credentials - {why}")))?;
    }
    let mut auths = config.value["auths"]
        .as_object()
        .cloned()
        .unwrap_or_default();
    if auths.shift_remove(key).is_some() {
        config.set("auths", Some(Value::Object(auths)));
        config.save()?;
    }
    Ok(())
}

fn from_file(entry: &Value, key: &str) -> Credentials {
    let text = |field: &str| entry[field].as_str().unwrap_or_default().to_owned();
    let pair = STANDARD
        .decode(text("auth"))
        .ok()
        .and_then(|pair| String::from_utf8(pair).ok());
    let (user, password) = match pair.as_deref().and_then(|pair| pair.split_once(':')) {
        Some((user, password)) => (user.to_owned(), password.trim_matches('\0').to_owned()),
        None => (text("username"), text("password")),
    };
    let found = Credentials {
        user,
        password,
        token: text("identitytoken"),
        registry_token: text("registrytoken"),
        email: text("email"),
        server: key.to_owned(),
    };
    if found.is_empty() {
        Credentials::default()
    } else {
        found
    }
}
