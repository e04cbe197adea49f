//! `/session`: the current user, password login, password change and logout. `/oidc`: single sign-on.

use std::net::IpAddr;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use http::request::Parts;
use http::{HeaderValue, Method, Request, StatusCode, header};
use serde::Deserialize;
use serde_json::json;
use skep_client::CliError;

use crate::access::Access;
use crate::dashboard::Dashboard;
use crate::identity::cookie;
use crate::login::{Login, LoginError};
use crate::responses::{self, body, data};
use crate::team::{SESSION_COOKIE, SESSION_LIFETIME, Team};
use crate::users::{self, User};

#[derive(Deserialize)]
struct Credentials {
    name: String,
    password: String,
}

#[derive(Deserialize)]
struct PasswordChange {
    password: String,
    new_password: String,
}

/// The cookie that holds the state of a single sign-on until the callback.
const PROVIDER_COOKIE: &str = "skep-oidc";
/// How long that may take, in seconds.
const PROVIDER_COOKIE_SECONDS: u64 = 600;

pub(crate) async fn route(dashboard: Dashboard, from: IpAddr, request: Request<Body>) -> Response {
    let (parts, content) = request.into_parts();
    let response = match (&parts.method, parts.uri.path(), &dashboard.0.access) {
        (&Method::GET, "/session", _) => session_info(&dashboard, &parts).await,
        (&Method::POST, "/session", Access::Team(team)) => {
            match body(Request::new(content)).await {
                Ok(credentials) => log_in_with_password(&dashboard, team, from, credentials).await,
                Err(refusal) => refusal.into_response(),
            }
        }
        (&Method::POST, "/session/password", Access::Team(team)) => {
            match body(Request::new(content)).await {
                Ok(change) => change_password(&dashboard, team, from, &parts, change).await,
                Err(refusal) => refusal.into_response(),
            }
        }
        (&Method::DELETE, "/session", _) => log_out(&dashboard, from, &parts).await,
        (&Method::GET, "/oidc/begin", Access::Team(_)) => {
            begin_at_provider(&dashboard, &parts).await
        }
        (&Method::GET, "/oidc/end", Access::Team(team)) => {
            end_at_provider(&dashboard, team, from, &parts).await
        }
        _ => responses::refusal(StatusCode::NOT_FOUND, "page not found"),
    };
    data(response)
}

async fn session_info(dashboard: &Dashboard, request: &Parts) -> Response {
    let is_team = matches!(dashboard.0.access, Access::Team(_));
    let identity = dashboard.0.access.identity(&request.headers).await;
    let status = match identity {
        Some(_) => StatusCode::OK,
        None => StatusCode::UNAUTHORIZED,
    };
    let has_users = match &dashboard.0.access {
        Access::Team(team) => team.users().await.map_or(true, |users| !users.is_empty()),
        Access::Link(_) => true,
    };
    let user = match (&dashboard.0.access, &identity) {
        (Access::Team(team), Some(identity)) => team.user(&identity.name).await,
        _ => None,
    };
    let said = json!({
        "name": identity.as_ref().map(|identity| &identity.name),
        "role": identity.as_ref().map(|identity| identity.role),
        "password": user.is_some_and(|user| user.password.is_some()),
        "team": is_team,
        "people": has_users,
        "provider": dashboard.0.login.provider.is_some(),
        "engine": identity.is_some().then(|| dashboard.0.client.endpoint().map_or_else(|error| error.message, ToString::to_string)),
    });
    (status, axum::Json(said)).into_response()
}

async fn log_in_with_password(
    dashboard: &Dashboard,
    team: &Team,
    from: IpAddr,
    credentials: Credentials,
) -> Response {
    let login = &dashboard.0.login;
    let name = credentials.name.trim().to_lowercase();
    let known = login.user(team, from, &name, credentials.password);
    let user = match known.await {
        Ok(user) => user,
        Err(error) => {
            dashboard.audit(&name, from, "tried to log in", &error.to_string());
            return login_refusal(&error);
        }
    };
    dashboard.audit(&user.name, from, "logged in", "done");
    match session(dashboard, team, &user).await {
        Ok(cookie) => ([(header::SET_COOKIE, cookie)], axum::Json(json!({}))).into_response(),
        Err(error) => responses::failure(&error),
    }
}

fn login_refusal(error: &LoginError) -> Response {
    match error {
        LoginError::TooManyTries(_) => {
            responses::refusal(StatusCode::TOO_MANY_REQUESTS, &error.to_string())
        }
        LoginError::WrongPassword => {
            responses::refusal(StatusCode::UNAUTHORIZED, &error.to_string())
        }
        LoginError::Managers(error) => responses::failure(error),
    }
}

/// Checks the current password like a login, so that a session alone can neither replace nor guess it.
async fn change_password(
    dashboard: &Dashboard,
    team: &Team,
    from: IpAddr,
    request: &Parts,
    change: PasswordChange,
) -> Response {
    let Some(identity) = team.identity(&request.headers).await else {
        return responses::refusal(StatusCode::UNAUTHORIZED, "sign in first");
    };
    let (login, name) = (&dashboard.0.login, &identity.name);
    let audit = |result: &str| dashboard.audit(name, from, "changed their password", result);
    if let Err(error) = login
        .user(team, from, &name.to_lowercase(), change.password)
        .await
    {
        audit(&format!("failed: {error}"));
        return login_refusal(&error);
    }
    let hash = match login.hash(change.new_password).await {
        Ok(hash) => hash,
        Err(error) => return responses::refusal(StatusCode::BAD_REQUEST, &error.message),
    };
    if let Err(error) = users::change(&team.client, name, |user| user.password = Some(hash)).await {
        audit(&format!("failed: {}", error.message));
        return responses::failure(&error);
    }
    team.forget();
    audit("done");
    clear_cookie(dashboard)
}

async fn session(dashboard: &Dashboard, team: &Team, user: &User) -> Result<HeaderValue, CliError> {
    let value = team.sign(user).await?;
    let login = &dashboard.0.login;
    Ok(login.cookie(SESSION_COOKIE, &value, SESSION_LIFETIME.as_secs(), "Strict"))
}

/// If the managers cannot store that, the cookie stays: the user sees the error, and can try again.
async fn log_out(dashboard: &Dashboard, from: IpAddr, request: &Parts) -> Response {
    if let Access::Team(team) = &dashboard.0.access {
        match team.end_session(&request.headers).await {
            Ok(Some(name)) => dashboard.audit(&name, from, "logged out", "done"),
            Ok(None) => {}
            Err(error) => return responses::failure(&error),
        }
    }
    clear_cookie(dashboard)
}

fn clear_cookie(dashboard: &Dashboard) -> Response {
    let cookie = dashboard.0.login.cookie(SESSION_COOKIE, "", 0, "Strict");
    ([(header::SET_COOKIE, cookie)], StatusCode::NO_CONTENT).into_response()
}

/// Sends the browser to the provider.
async fn begin_at_provider(dashboard: &Dashboard, request: &Parts) -> Response {
    let login = &dashboard.0.login;
    let Some(provider) = &login.provider else {
        return responses::refusal(StatusCode::NOT_FOUND, "no OpenID provider is configured");
    };
    match provider.begin(&return_address(login, request)).await {
        Ok((address, kept)) => {
            let Ok(address) = HeaderValue::from_bytes(address.as_bytes()) else {
                return responses::refusal(
                    StatusCode::BAD_GATEWAY,
                    "invalid authorization URL from the OpenID provider",
                );
            };
            // The redirect back starts at the provider's site, so strict cookies would not be sent.
            let cookie = login.cookie(PROVIDER_COOKIE, &kept, PROVIDER_COOKIE_SECONDS, "Lax");
            let headers = [(header::LOCATION, address), (header::SET_COOKIE, cookie)];
            (StatusCode::SEE_OTHER, headers).into_response()
        }
        Err(error) => failed_login(request, StatusCode::BAD_GATEWAY, &error.to_string()),
    }
}

/// Where the provider sends the browser back to.
fn return_address(login: &Login, request: &Parts) -> String {
    let scheme = if login.is_secure { "https" } else { "http" };
    let host = request.headers.get(header::HOST);
    let host = host.and_then(|host| host.to_str().ok()).unwrap_or_default();
    format!("{scheme}://{host}/oidc/end")
}

/// The callback: logs in a user whom the provider has authenticated and who exists here.
async fn end_at_provider(
    dashboard: &Dashboard,
    team: &Team,
    from: IpAddr,
    request: &Parts,
) -> Response {
    let login = &dashboard.0.login;
    let Some(provider) = &login.provider else {
        return responses::refusal(StatusCode::NOT_FOUND, "no OpenID provider is configured");
    };
    let kept = cookie(&request.headers, PROVIDER_COOKIE).unwrap_or_default();
    let query = request.uri.query().unwrap_or_default();
    let names = match provider
        .end(query, kept, &return_address(login, request))
        .await
    {
        Ok(names) => names,
        Err(error) => {
            dashboard.audit(
                "",
                from,
                "tried to log in with single sign-on",
                &error.to_string(),
            );
            return failed_login(request, StatusCode::UNAUTHORIZED, &error.to_string());
        }
    };
    for name in &names {
        // An API key's user cannot log in.
        let user = team.user(name).await;
        if let Some(user) = user.filter(|user| user.key.is_none()) {
            dashboard.audit(&user.name, from, "logged in with single sign-on", "done");
            return match session(dashboard, team, &user).await {
                // Refresh from our own page: a strict cookie is not sent with a redirect that began on another site.
                Ok(cookie) => {
                    let headers = [
                        (header::SET_COOKIE, cookie),
                        (header::REFRESH, HeaderValue::from_static("0; url=/")),
                    ];
                    (headers, "Logged in.").into_response()
                }
                Err(error) => responses::failure(&error),
            };
        }
    }
    let name = names.first().map_or("", String::as_str);
    dashboard.audit(
        name,
        from,
        "tried to log in with single sign-on",
        "unknown user",
    );
    let mut message = format!("unknown user {name}: ask an admin to add you");
    // The subject is the only name.
    if names.len() == 1 {
        message.push_str(". The provider has sent no verified email address");
    }
    failed_login(request, StatusCode::FORBIDDEN, &message)
}

/// A browser shows the response itself, so it gets plain text.
fn failed_login(request: &Parts, status: StatusCode, message: &str) -> Response {
    let accept = request.headers.get(header::ACCEPT);
    match accept.and_then(|it| it.to_str().ok()) {
        Some(accept) if accept.contains("text/html") => {
            (status, format!("Login failed: {message}\n")).into_response()
        }
        _ => responses::refusal(status, message),
    }
}
