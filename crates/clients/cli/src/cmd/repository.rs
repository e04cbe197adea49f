//! Requests about a backup repository, with its credentials.

use std::env;
use std::io::{IsTerminal as _, Read as _};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use futures::StreamExt as _;
use http::Method;
use serde_json::{Map, Value};
use skep_client::{json_lines, url};

use super::image::show_progress;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};
use crate::grammar::Matches;
use crate::prompt::{Echo, prompt};

pub(super) const CREDENTIALS_HEADER: &str = "x-skep-backup-credentials";
const PASSWORD: &str = "RESTIC_PASSWORD";
/// The repository's credentials, in the variables that restic and the AWS tools use.
const VARIABLES: [&str; 8] = [
    PASSWORD,
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "AWS_REGION",
    "AWS_DEFAULT_REGION",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_S3",
];

/// The repository's credentials, from the environment, a file or the terminal. The daemon supplies any that are
/// missing.
pub(super) struct Credentials {
    found: Map<String, Value>,
    /// The password was typed, and may have a typo.
    is_typed: bool,
}

impl Credentials {
    pub(super) fn read(matches: &Matches, repository: &str) -> Result<Self, CliError> {
        let mut found = Map::new();
        for name in VARIABLES {
            if let Some(value) = env::var(name).ok().filter(|value| !value.is_empty()) {
                found.insert(name.to_owned(), value.into());
            }
        }
        let file = matches.given_text("password-file").map(str::to_owned);
        if let Some(path) = file.or_else(|| env::var("RESTIC_PASSWORD_FILE").ok()) {
            found.insert(PASSWORD.to_owned(), read_password(&path)?.into());
        }
        let is_asked = !found.contains_key(PASSWORD) && !repository.is_empty();
        let is_typed = is_asked && std::io::stdin().is_terminal();
        if is_typed {
            let password = prompt("Repository password: ", Echo::Off)?;
            found.insert(PASSWORD.to_owned(), password.into());
        }
        Ok(Self { found, is_typed })
    }

    /// Asks to confirm the password of a new repository, where a typo would go unnoticed.
    pub(super) async fn confirm(
        &self,
        context: &Context,
        repository: &str,
    ) -> Result<(), CliError> {
        let is_new = self.is_typed
            && list(context, &[("from", repository)], self)
                .await
                .is_err_and(|it| it.is_not_found() && cause_of(&it) != ErrorCause::NoRoute);
        if is_new && self.found[PASSWORD] != prompt("Confirm password: ", Echo::Off)? {
            return Err(CliError::new("the passwords do not match"));
        }
        Ok(())
    }

    pub(super) fn header(&self) -> String {
        BASE64_STANDARD.encode(Value::Object(self.found.clone()).to_string())
    }
}

fn read_password(path: &str) -> Result<String, CliError> {
    let mut text = String::new();
    let read = match path {
        "-" => std::io::stdin().read_to_string(&mut text).map(drop),
        path => std::fs::read_to_string(path).map(|read| text = read),
    };
    read.map_err(|error| CliError::new(format!("read {path}: {error}")))?;
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(CliError::new(format!("password file {path} is empty"))),
        password => Ok(password.to_owned()),
    }
}

/// Sends a request about a repository, with its credentials. `may_create` has a new password confirmed.
pub(super) async fn post_with_credentials(
    context: &Context,
    matches: &Matches,
    (repository, may_create): (&str, bool),
    path: &str,
) -> Result<Value, CliError> {
    let given = Credentials::read(matches, repository)?;
    if may_create {
        given.confirm(context, repository).await?;
    }
    let credentials = given.header();
    let headers = [(CREDENTIALS_HEADER, credentials.as_str())];
    let answer = context.client.json_with(Method::POST, path, None, &headers);
    answer.await
}

/// Sends a request whose answer comes in lines, shows these, and returns the backup that the last one has.
pub(super) async fn follow(
    context: &Context,
    path: &str,
    credentials: &str,
    quiet: bool,
) -> Result<Value, CliError> {
    let headers = [(CREDENTIALS_HEADER, credentials)];
    let answer = context.client.stream(Method::POST, path, &headers, None);
    let mut backup = Value::Null;
    let lines = json_lines(answer.await?).inspect(|line| {
        if let Ok(line) = line
            && line["aux"].is_object()
        {
            backup = line["aux"].clone();
        }
    });
    show_progress(lines, quiet, true).await?;
    Ok(backup)
}

pub(super) async fn list(
    context: &Context,
    query: &[(&str, &str)],
    given: &Credentials,
) -> Result<Value, CliError> {
    let path = url("/backups", query);
    let credentials = given.header();
    let headers = [(CREDENTIALS_HEADER, credentials.as_str())];
    let answer = context.client.json_with(Method::GET, &path, None, &headers);
    answer.await
}
