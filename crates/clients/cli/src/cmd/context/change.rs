//! Commands that change contexts: create, update, use and rm.

use serde_json::{Value, json};
use skep_client::{Endpoint, TlsFiles};

use crate::caller::env;
use crate::context::{Context, DEFAULT};
use crate::error::{CliError, join};
use crate::grammar::Matches;
use crate::opts::fields;
use crate::stored_context::{StoredContext, TLS_FILES, check_name};

type TlsContents = Vec<(&'static str, Vec<u8>)>;

pub(super) async fn create(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let name = matches.arg(0);
    check_name(name)?;
    let mut stored = StoredContext::new(&context.config_dir, name);
    if stored.exists() {
        return Err(CliError::new(format!("context {name:?} already exists")));
    }
    let from = matches.given_text("from");
    let mut files = TlsContents::new();
    if matches.given("docker") && from.is_none() {
        let (endpoint, given) = endpoint(context, matches)?;
        stored.meta["Endpoints"]["docker"] = endpoint;
        files = given;
    } else {
        // The one that is named, or else the current one.
        let other = StoredContext::find(context, from.unwrap_or(&context.name))?;
        stored.meta["Metadata"] = other.meta["Metadata"].clone();
        stored.meta["Endpoints"] = other.meta["Endpoints"].clone();
        files.extend(tls_files(&other)?);
        if matches.given("docker") {
            let (endpoint, given) = endpoint(context, matches)?;
            stored.meta["Endpoints"]["docker"] = endpoint;
            files = given;
        }
    }
    set_description(&mut stored, matches);
    stored.save(&files)?;
    println!("{name}");
    eprintln!("Successfully created context {name:?}");
    Ok(())
}

pub(super) async fn update(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let name = matches.arg(0);
    check_name(name)?;
    let mut stored = StoredContext::load(&context.config_dir, name)?;
    let mut files = TlsContents::new();
    if matches.given("docker") {
        let (endpoint, given) = endpoint(context, matches)?;
        stored.meta["Endpoints"]["docker"] = endpoint;
        stored.forget_tls()?;
        files = given;
    }
    set_description(&mut stored, matches);
    stored.save(&files)?;
    println!("{name}");
    eprintln!("Successfully updated context {name:?}");
    Ok(())
}

fn set_description(stored: &mut StoredContext, matches: &Matches) {
    if let Some(description) = matches.given_text("description") {
        stored.meta["Metadata"]["Description"] = description.into();
    }
}

/// `--docker host=,ca=,cert=,key=,skip-tls-verify=,from=`.
fn endpoint(context: &Context, matches: &Matches) -> Result<(Value, TlsContents), CliError> {
    let bad =
        |why: String| CliError::new(format!("unable to create docker endpoint config: {why}"));
    let mut endpoint = json!({"Host": "", "SkipTLSVerify": false});
    let mut files = TlsContents::new();
    for list in matches.list("docker") {
        for field in fields(list)? {
            let (key, value) = field.split_once('=').unwrap_or((&field, ""));
            match key {
                "host" => {
                    Endpoint::parse(value, None).map_err(|error| {
                        bad(format!(
                            "unable to apply docker endpoint options: {}",
                            error.message
                        ))
                    })?;
                    endpoint["Host"] = value.into();
                }
                "ca" | "cert" | "key" => {
                    let bytes = std::fs::read(value).map_err(|error| {
                        bad(format!("open {value}: {}", crate::error::io_text(&error)))
                    })?;
                    let name = TLS_FILES
                        .iter()
                        .find(|name| name.split('.').next() == Some(key));
                    files.extend(name.map(|name| (*name, bytes)));
                }
                "skip-tls-verify" => {
                    let skip = match value {
                        "true" | "1" | "t" => true,
                        "false" | "0" | "f" | "" => false,
                        _ => {
                            return Err(bad(format!(
                                "skip-tls-verify: strconv.ParseBool: parsing {value:?}: invalid syntax"
                            )));
                        }
                    };
                    endpoint["SkipTLSVerify"] = skip.into();
                }
                "from" => {
                    let other = StoredContext::find(context, value)?;
                    endpoint = other.meta["Endpoints"]["docker"].clone();
                    files = tls_files(&other)?;
                }
                other => return Err(bad(format!("unrecognized config key: {other}"))),
            }
        }
    }
    Ok((endpoint, files))
}

/// The content of a context's TLS files.
fn tls_files(stored: &StoredContext) -> Result<TlsContents, CliError> {
    let Some(TlsFiles { ca, cert, key, .. }) = stored.tls_files() else {
        return Ok(TlsContents::new());
    };
    let paths = [
        ("ca.pem", ca),
        ("cert.pem", Some(cert)),
        ("key.pem", Some(key)),
    ];
    let mut files = TlsContents::new();
    for (name, path) in paths {
        if let Some(path) = path.filter(|path| path.exists()) {
            files.push((name, std::fs::read(path)?));
        }
    }
    Ok(files)
}

pub(super) async fn choose(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let name = matches.arg(0);
    if name != DEFAULT {
        check_name(name)?;
        StoredContext::load(&context.config_dir, name)?;
    }
    set_current(context, Some(name).filter(|name| *name != DEFAULT))?;
    println!("{name}");
    eprintln!("Current context is now {name:?}");
    if name != DEFAULT && env("DOCKER_HOST").is_some() {
        eprintln!(
            "Warning: DOCKER_HOST is set, so the context {name:?} has no effect. Unset it, or pass --context."
        );
    }
    Ok(())
}

fn set_current(context: &Context, name: Option<&str>) -> Result<(), CliError> {
    let mut config = context.config_file();
    if config.text("currentContext") == name {
        return Ok(());
    }
    config.set("currentContext", name.map(Value::from));
    config.save()
}

pub(super) async fn rm(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let force = matches.flag("force");
    let mut errors = Vec::new();
    for name in matches.args() {
        match remove(context, name, force) {
            Ok(()) => println!("{name}"),
            Err(error) => errors.push(error),
        }
    }
    join(errors)
}

fn remove(context: &Context, name: &str, force: bool) -> Result<(), CliError> {
    if name == DEFAULT {
        return Err(CliError::new("context \"default\" cannot be removed"));
    }
    if context.name == name || context.setting("currentContext") == Some(name) {
        if !force {
            return Err(CliError::new(format!(
                "context {name:?} is in use, set -f flag to force remove"
            )));
        }
        set_current(context, None)?;
    }
    match StoredContext::load(&context.config_dir, name) {
        Ok(stored) => stored.remove(),
        Err(_) if force => Ok(()),
        Err(_) => Err(CliError::new(format!("context {name:?} does not exist"))),
    }
}
