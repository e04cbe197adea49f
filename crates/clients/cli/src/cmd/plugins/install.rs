//! Installs plugins from a registry: `plugin install` and `plugin upgrade`.
//!
//! The daemon reports the privileges that a plugin requests, and installs it with exactly those that the client sends back.

use http::Method;
use serde_json::Value;
use skep_client::{escape, full, json_lines, url};
use skep_objects::reference::Reference;

use super::change;
use crate::cmd::image::show_progress;
use crate::cmd::objects::{confirm, text};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::pull_auth_header;

fn parsed(name: &str) -> Result<Reference, CliError> {
    Reference::parse(name).map_err(|error| CliError::new(error.to_string()))
}

pub(super) async fn install(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (asked, alias) = (matches.arg(0), matches.text("alias"));
    let local = match alias {
        "" => String::new(),
        alias => match parsed(alias)? {
            named if named.digest().is_some() => {
                return Err(CliError::new(format!("invalid name: {alias}")));
            }
            named => named.or_latest().familiar(),
        },
    };
    let remote = parsed(asked)?;
    let privileges = granted(context, matches, asked, &remote).await?;
    let remote_text = remote.to_string();
    let query = [("name", local.as_str()), ("remote", remote_text.as_str())];
    let name = fetch(context, &url("/plugins/pull", &query), &remote, &privileges).await?;
    if let Err(error) = set_up(context, matches, &name).await {
        // As it was before: the user tries again with other settings.
        let path = format!("/plugins/{}", escape(&name));
        let _ = context.client.delete(&path).await;
        return Err(error);
    }
    println!("Installed plugin {asked}");
    Ok(())
}

async fn set_up(context: &Context, matches: &Matches, name: &str) -> Result<(), CliError> {
    let settings = &matches.args()[1..];
    if !settings.is_empty() {
        change(context, name, settings).await?;
    }
    if matches.flag("disable") {
        return Ok(());
    }
    let path = format!("/plugins/{}/enable?timeout=0", escape(name));
    context.client.post_empty(&path).await.map(drop)
}

/// What the plugin asks for, once the user has agreed.
async fn granted(
    context: &Context,
    matches: &Matches,
    asked: &str,
    remote: &Reference,
) -> Result<Value, CliError> {
    let auth = pull_auth_header(context, &remote.familiar());
    let headers = [("x-registry-auth", auth.as_str())];
    let path = url("/plugins/privileges", &[("remote", &remote.to_string())]);
    let privileges = context
        .client
        .json_with(Method::GET, &path, None, &headers)
        .await?;
    let list = privileges.as_array().map_or(&[][..], Vec::as_slice);
    if list.is_empty() || matches.flag("grant-all-permissions") {
        return Ok(privileges);
    }
    println!("Plugin {asked:?} is requesting the following privileges:");
    for privilege in list {
        let values = privilege["Value"].as_array().into_iter().flatten();
        let values: Vec<&str> = values.filter_map(Value::as_str).collect();
        println!(" - {}: [{}]", text(privilege, "/Name"), values.join(" "));
    }
    match confirm("Do you grant the above permissions?")? {
        true => Ok(privileges),
        false => Err(CliError::new(format!(
            "permission denied while installing plugin {remote}"
        ))),
    }
}

/// Lets the daemon fetch a plugin, and shows how it goes; gives the name that the plugin has there.
async fn fetch(
    context: &Context,
    path: &str,
    remote: &Reference,
    privileges: &Value,
) -> Result<String, CliError> {
    let auth = pull_auth_header(context, &remote.familiar());
    let headers = [
        ("content-type", "application/json"),
        ("x-registry-auth", auth.as_str()),
    ];
    let body = full(privileges.to_string());
    let answer = context
        .client
        .send(Method::POST, path, &headers, body)
        .await?;
    let name = answer.headers().get("docker-plugin-name");
    let name = name.and_then(|name| name.to_str().ok()).unwrap_or_default();
    let name = name.to_owned();
    let lines = json_lines(skep_client::data(answer.into_body()));
    show_progress(lines, false, false).await?;
    Ok(name)
}

pub(super) async fn upgrade(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let path = format!("/plugins/{}/json", escape(matches.arg(0)));
    let plugin = context.client.get(&path).await;
    let plugin = plugin
        .map_err(|error| CliError::new(format!("error reading plugin data: {}", error.message)))?;
    if plugin["Enabled"] == true {
        let why = "the plugin must be disabled before upgrading";
        return Err(CliError::new(why));
    }
    let (name, old) = (text(&plugin, "/Name"), text(&plugin, "/PluginReference"));
    let asked = match matches.arg(1) {
        "" => old,
        remote => remote,
    };
    let (old, remote) = (parsed(old)?.or_latest(), parsed(asked)?.or_latest());
    let (from, to) = (old.familiar(), remote.familiar());
    println!("Upgrading plugin {name} from {from} to {to}");
    if !matches.flag("skip-remote-check")
        && old != remote
        && !confirm("Plugin images do not match, are you sure?")?
    {
        return Err(CliError::new("plugin upgrade has been cancelled"));
    }
    let privileges = granted(context, matches, asked, &remote).await?;
    let path = format!("/plugins/{}/upgrade", escape(name));
    let path = url(&path, &[("remote", &remote.to_string())]);
    fetch(context, &path, &remote, &privileges).await?;
    println!("Upgraded plugin {name} to {asked}");
    Ok(())
}
