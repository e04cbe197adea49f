//! Stores the dashboard's users.
//!
//! A user is a swarm config marked with [`KIND_LABEL`]. The record is in a second label, because a config's labels can
//! be updated and its data cannot. So every manager has all users, a dockerd can store them, and backups include them.
//! skep's engine hides these configs from `/configs` and serves them at `/dashboard/configs`.

use std::time::{SystemTime, UNIX_EPOCH};

use ring::digest;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use skep_client::{CliError, Client, filters};
pub use skep_objects::DASHBOARD_LABEL as KIND_LABEL;
pub(crate) use skep_objects::DASHBOARD_RECORD_LABEL as RECORD_LABEL;

use skep_objects::api::role::Role;

pub use crate::ended_sessions::EndedSessions;

/// What names of the dashboard's objects begin with.
pub(crate) const NAME_PREFIX: &str = "skep-dashboard-";
const OWN_ROUTE: &str = "/dashboard/configs";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub name: String,
    pub role: Role,
    /// The argon2 hash of the password. `None` for users who only use single sign-on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// The hash of an API key. Such a user has no password and cannot log in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The stack of a key with the role `deployer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack: Option<String>,
    #[serde(default, skip_serializing_if = "EndedSessions::is_empty")]
    pub ended_sessions: EndedSessions,
}

/// A user, with the config that stores the record.
#[derive(Debug, Clone)]
struct Stored {
    /// Where the API has the object.
    path: String,
    version: String,
    user: User,
}

/// Whether an object of the swarm is the dashboard's own.
pub(crate) fn is_own(object: &Value) -> bool {
    object
        .pointer("/Spec/Labels")
        .is_some_and(|labels| labels.get(KIND_LABEL).is_some())
}

/// Whether a config with this spec would be taken for one of the dashboard's own, or would change one.
/// Keys are case-insensitive, as in the engine.
pub(crate) fn is_own_spec(spec: &Value) -> bool {
    let is_named = |name: &Value| {
        name.as_str()
            .is_some_and(|name| name.starts_with(NAME_PREFIX))
    };
    let has_label =
        |labels: &Value| labels.get(KIND_LABEL).is_some() || labels.get(RECORD_LABEL).is_some();
    spec.as_object().into_iter().flatten().any(|(key, value)| {
        (key.eq_ignore_ascii_case("name") && is_named(value))
            || (key.eq_ignore_ascii_case("labels") && has_label(value))
    })
}

/// The route at which the engine has the dashboard's objects, and those of a kind.
pub(crate) async fn objects(
    client: &Client,
    kind: &str,
) -> Result<(&'static str, Vec<Value>), CliError> {
    let filter = filters(&[format!("label={KIND_LABEL}={kind}")])?;
    let list = async |route| {
        client
            .get(&skep_client::url(route, &[("filters", &filter)]))
            .await
    };
    let (route, answer) = match list(OWN_ROUTE).await {
        // A dockerd, or an older skep.
        Err(error) if error.status == Some(404) => ("/configs", list("/configs").await?),
        answer => (OWN_ROUTE, answer?),
    };
    match answer {
        Value::Array(objects) => Ok((route, objects)),
        _ => Err(CliError::new(format!(
            "the response to GET {route} is not a list"
        ))),
    }
}

/// Hashes the user name, which may not be a valid config name.
fn object_name(user: &str) -> String {
    let hash = digest::digest(&digest::SHA256, user.to_lowercase().as_bytes());
    format!("{NAME_PREFIX}person-{}", hex::encode(&hash.as_ref()[..12]))
}

fn decode(object: &Value) -> Option<User> {
    serde_json::from_str(object["Spec"]["Labels"][RECORD_LABEL].as_str()?).ok()
}

/// Why the labels of a config are those of a user whose record cannot be decoded.
#[must_use]
pub fn decoding_error(labels: &std::collections::BTreeMap<String, String>) -> Option<String> {
    labels.get(KIND_LABEL).filter(|kind| *kind == "person")?;
    let record = labels.get(RECORD_LABEL).map_or("", String::as_str);
    // The decoder's own message may quote the password hash.
    let error = serde_json::from_str::<User>(record).err()?;
    Some(format!(
        "invalid user record at column {}; remove it with `skep dashboard user rm` and this name",
        error.column()
    ))
}

fn path_of(route: &str, object: &Value) -> String {
    format!("{route}/{}", object["ID"].as_str().unwrap_or_default())
}

/// The names and paths of objects whose record cannot be decoded. They grant no access, and do not affect other users.
pub(crate) async fn unreadable(client: &Client) -> Result<Vec<(String, String)>, CliError> {
    let (route, objects) = objects(client, "person").await?;
    let unreadable = objects.iter().filter(|object| decode(object).is_none());
    let named = |object: &Value| {
        let name = object["Spec"]["Name"].as_str().unwrap_or_default();
        (name.to_owned(), path_of(route, object))
    };
    Ok(unreadable.map(named).collect())
}

async fn stored(client: &Client) -> Result<Vec<Stored>, CliError> {
    let (route, objects) = objects(client, "person").await?;
    let stored = |object: &Value| {
        Some(Stored {
            path: path_of(route, object),
            version: object["Version"]["Index"].to_string(),
            user: decode(object)?,
        })
    };
    let mut all: Vec<Stored> = objects.iter().filter_map(stored).collect();
    all.sort_by(|a, b| a.user.name.cmp(&b.user.name));
    Ok(all)
}

/// All users whose record can be decoded, sorted by name.
pub async fn list(client: &Client) -> Result<Vec<User>, CliError> {
    Ok(stored(client).await?.into_iter().map(|s| s.user).collect())
}

async fn find(client: &Client, name: &str) -> Result<Stored, CliError> {
    let all = stored(client).await?;
    all.into_iter()
        .find(|stored| stored.user.name.eq_ignore_ascii_case(name))
        .ok_or_else(|| CliError::new(format!("no such user: {name}")))
}

pub(crate) fn spec(name: &str, kind: &str, record: &str) -> Value {
    json!({
        "Name": name,
        "Labels": {KIND_LABEL: kind, RECORD_LABEL: record},
        // Contents cannot be changed: what can is in the labels.
        "Data": "c2tlcA==",
    })
}

/// Adds a user, whose password is already hashed.
pub async fn add(client: &Client, user: &User) -> Result<(), CliError> {
    let name = user.name.trim();
    if name.is_empty() || name.len() > 200 || name.chars().any(char::is_control) {
        return Err(CliError::new(format!("invalid user name {name:?}")));
    }
    let record = encode(user)?;
    let body = spec(&object_name(name), "person", &record);
    let (route, _) = objects(client, "person").await?;
    match client.post(&format!("{route}/create"), &body).await {
        Ok(_) => Ok(()),
        Err(error) if error.status == Some(409) => {
            let hint = match find(client, name).await {
                Ok(_) => "",
                Err(_) => ", but its record cannot be decoded: remove the user first",
            };
            Err(CliError::new(format!("user {name} already exists{hint}")))
        }
        Err(error) => Err(error),
    }
}

pub async fn change(
    client: &Client,
    name: &str,
    change: impl FnOnce(&mut User),
) -> Result<(), CliError> {
    let mut stored = find(client, name).await?;
    change(&mut stored.user);
    let record = encode(&stored.user)?;
    let body = spec(&object_name(&stored.user.name), "person", &record);
    let path = format!("{}/update?version={}", stored.path, stored.version);
    client.post(&path, &body).await.map(drop)
}

/// Removes a user, which ends their sessions. An unreadable record is removed by the user's name or that of its config.
pub async fn remove(client: &Client, name: &str) -> Result<(), CliError> {
    let mut unreadable = unreadable(client).await?.into_iter();
    let path = match unreadable.find(|(object, _)| object == name || *object == object_name(name)) {
        Some((_, path)) => path,
        None => find(client, name).await?.path,
    };
    client.delete(&path).await?;
    Ok(())
}

fn encode(user: &User) -> Result<String, CliError> {
    match (user.role == Role::Deployer, &user.stack) {
        (true, _) if user.key.is_none() => {
            return Err(CliError::new("the deployer role is only for API keys"));
        }
        (true, None) => return Err(CliError::new("the deployer role needs --stack")),
        (false, Some(_)) => {
            return Err(CliError::new(
                "a key for one stack must have the deployer role, because any other applies to the whole swarm",
            ));
        }
        _ => {}
    }
    serde_json::to_string(user).map_err(|error| CliError::new(error.to_string()))
}

pub(crate) fn unix_seconds() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dashboard_configs_are_recognised_by_name_and_label() {
        for spec in [
            spec(&object_name("Ann"), "person", "{}"),
            json!({"Name": "x", "Labels": {KIND_LABEL: "person"}}),
            json!({"name": "x", "labels": {RECORD_LABEL: "{}"}}),
            json!({"Name": "skep-dashboard-key"}),
        ] {
            assert!(is_own_spec(&spec), "{spec}");
        }
        let file =
            json!({"Name": "web_skep-dashboard-x", "Labels": {"skep.dashboard.stack": "web"}});
        assert!(!is_own_spec(&file) && !is_own_spec(&json!("x")));
    }
}
