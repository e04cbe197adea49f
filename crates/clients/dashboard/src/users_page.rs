//! `/people`: lets admins manage users and API keys.

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use http::{Method, Request, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use skep_client::CliError;
use skep_objects::api::role::Role;

use crate::access::Access;
use crate::api_keys;
use crate::page_request::PageRequest;
use crate::responses::{self, body, data};
use crate::users::{self, User};

/// The body of a request that creates, updates or removes a user.
#[derive(Deserialize)]
struct Change {
    name: String,
    role: Option<Role>,
    password: Option<String>,
    #[serde(default)]
    is_new: bool,
    /// Creates an API key, which is returned only once.
    #[serde(default)]
    is_machine: bool,
    /// For a new key with the role `deployer`.
    stack: Option<String>,
}

pub(crate) async fn route(page_request: &PageRequest, request: Request<Body>) -> Response {
    let method = request.method().clone();
    let client = &page_request.dashboard.0.client;
    if method == Method::GET {
        return match users::list(client).await {
            Ok(all) => data(axum::Json(all.iter().map(shown).collect::<Vec<_>>()).into_response()),
            Err(error) => responses::failure(&error),
        };
    }
    let asked: Change = match body(request).await {
        Ok(asked) => asked,
        Err(refusal) => return refusal.into_response(),
    };
    let audit_event = audit_event(&method, &asked);
    let done = match method {
        Method::POST => change(page_request, asked).await,
        Method::DELETE => remove(page_request, &asked.name).await,
        _ => return responses::refusal(StatusCode::NOT_FOUND, "page not found"),
    };
    if let Access::Team(team) = &page_request.dashboard.0.access {
        team.forget();
    }
    match done {
        Ok(answer) => {
            page_request.audit(&audit_event, "done");
            data(axum::Json(answer).into_response())
        }
        Err(error) => {
            page_request.audit(&audit_event, &format!("failed: {}", error.message));
            let status = error.status.and_then(|s| StatusCode::from_u16(s).ok());
            responses::refusal(status.unwrap_or(StatusCode::BAD_REQUEST), &error.message)
        }
    }
}

fn shown(user: &User) -> Value {
    json!({
        "name": user.name,
        "role": user.role,
        "password": user.password.is_some(),
        "machine": user.key.is_some(),
        "stack": user.stack,
    })
}

/// What is done, for the audit log.
fn audit_event(method: &Method, asked: &Change) -> String {
    let name = &asked.name;
    if method == Method::DELETE {
        return format!("removed the user {name}");
    }
    let role = asked.role.map(|role| role.to_string());
    let role = role.map_or_else(String::new, |role| format!(" with role {role}"));
    match (asked.is_new, asked.is_machine, &asked.password) {
        (true, true, _) => format!("created the API key {name}{role}"),
        (true, false, _) => format!("created the user {name}{role}"),
        (false, _, Some(_)) => format!("changed the password of the user {name}{role}"),
        (false, _, None) => format!("updated the user {name}{role}"),
    }
}

async fn change(page_request: &PageRequest, asked: Change) -> Result<Value, CliError> {
    let client = &page_request.dashboard.0.client;
    let password = match asked.password {
        Some(password) => Some(page_request.dashboard.0.login.hash(password).await?),
        None => None,
    };
    if asked.is_new {
        let key = match asked.is_machine {
            true => Some(api_keys::create(client).await?),
            false => None,
        };
        let user = User {
            name: asked.name.trim().to_owned(),
            ended_sessions: users::EndedSessions::default(),
            role: asked.role.unwrap_or(Role::Viewer),
            password,
            key: key.as_deref().map(api_keys::hash),
            stack: asked.stack.filter(|stack| !stack.is_empty()),
        };
        users::add(client, &user).await?;
        return Ok(json!({ "key": key }));
    }
    if asked.role.is_some_and(|role| role < Role::Admin) {
        keep_an_administrator(page_request, &asked.name).await?;
    }
    users::change(client, &asked.name, |user| {
        user.role = asked.role.unwrap_or(user.role);
        if password.is_some() {
            user.password = password;
        }
    })
    .await?;
    Ok(json!({}))
}

async fn remove(page_request: &PageRequest, name: &str) -> Result<Value, CliError> {
    keep_an_administrator(page_request, name).await?;
    users::remove(&page_request.dashboard.0.client, name).await?;
    Ok(json!({}))
}

/// Refuses to remove or demote `name` if no other admin would be left to manage users.
async fn keep_an_administrator(page_request: &PageRequest, name: &str) -> Result<(), CliError> {
    let users = users::list(&page_request.dashboard.0.client).await?;
    match is_last_administrator(&users, name) {
        false => Ok(()),
        true => Err(CliError::new(format!(
            "{name} is the last admin: make another user an admin first, or use 'skep dashboard user' \
             on a manager"
        ))),
    }
}

fn is_last_administrator(users: &[User], name: &str) -> bool {
    let mut administrators = users
        .iter()
        .filter(|user| user.role == Role::Admin && user.key.is_none())
        .map(|user| user.name.eq_ignore_ascii_case(name));
    administrators.next() == Some(true) && administrators.next().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_api_key_does_not_count_as_a_remaining_admin() {
        let user = |name: &str, role, key: Option<&str>| User {
            name: name.into(),
            ended_sessions: users::EndedSessions::default(),
            role,
            password: None,
            key: key.map(str::to_owned),
            stack: None,
        };
        let mut users = vec![
            user("Ann", Role::Admin, None),
            user("bob", Role::Operator, None),
            user("ci", Role::Admin, Some("x")),
        ];
        assert!(is_last_administrator(&users, "ann"));
        assert!(!is_last_administrator(&users, "bob"));
        users.push(user("eve", Role::Admin, None));
        assert!(!is_last_administrator(&users, "ann"));
    }
}
