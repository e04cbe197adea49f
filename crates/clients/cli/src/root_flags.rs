//! The program's own flags, such as `--host`, and the context that they ask for together with the
//! environment and `config.json`.

use std::path::{Path, PathBuf};

use serde_json::Value;
use skep_client::{Client, Endpoint, Servers, TlsFiles, must_be_readable};

use crate::caller::env;
use crate::config::{ConfigFile, default_dir};
use crate::context::{Context, DEFAULT};
use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::fields;
use crate::stored_context::{StoredContext, default_host};

pub(crate) const ROOT_FLAGS: &str = "
--config string
-c, --context string
-D, --debug
-H, --host list
-l, --log-level string=info
--tls
--tlscacert string
--tlscert string
--tlskey string
--tlsverify
-v, --version
--help";

/// The directory of the user's configuration.
pub(crate) fn config_dir(root: &Matches) -> PathBuf {
    root.given_text("config")
        .map_or_else(default_dir, PathBuf::from)
}

/// The context that root flags and environment ask for.
pub(crate) fn open_context(root: &Matches) -> Result<Context, CliError> {
    let config_dir = config_dir(root);
    let file = ConfigFile::load(&config_dir);
    let hosts = root.list("host");
    if !hosts.is_empty() && root.given("context") {
        return Err(CliError::new(
            "conflicting options: cannot specify both --host and --context",
        ));
    }
    let name = context_name(root, &file);
    let failed =
        |error: CliError| CliError::new(format!("Failed to initialize: {}", error.message));
    let endpoint = endpoint(root, &config_dir, &name)
        .map_err(|error| {
            CliError::new(format!(
                "unable to resolve docker endpoint: {}",
                error.message
            ))
        })
        .and_then(Endpoint::checked)
        .map_err(failed);
    let headers = headers(&file.value)?;
    let client = Client::new(endpoint, env("DOCKER_API_VERSION"), headers);
    let tls = tls_files(root, &config_dir).ok().flatten();
    let mut context = Context::new(client, config_dir, file, name);
    context.tls = tls;
    Ok(context)
}

/// `--context`, then `$DOCKER_HOST`'s own, then `$DOCKER_CONTEXT`, then the configuration's.
fn context_name(root: &Matches, file: &ConfigFile) -> String {
    if let Some(name) = root.given_text("context") {
        return name.to_owned();
    }
    if root.given("host") || env("DOCKER_HOST").is_some() {
        return DEFAULT.to_owned();
    }
    env("DOCKER_CONTEXT")
        .or_else(|| file.text("currentContext").map(str::to_owned))
        .unwrap_or_else(|| DEFAULT.to_owned())
}

/// The daemon's address: the context's, or that of flags and environment.
fn endpoint(root: &Matches, config_dir: &Path, name: &str) -> Result<Endpoint, CliError> {
    if name != DEFAULT {
        let stored = StoredContext::load(config_dir, name)?;
        let managers = stored.servers().into_iter().filter(|it| it.is_manager);
        if let Some(managers) = Servers::managers(managers.map(|it| (it.url, it.node))) {
            return Ok(Endpoint::Servers(managers));
        }
        return Endpoint::parse(&stored.host(), stored.tls_files());
    }
    let hosts = root.list("host");
    if hosts.len() > 1 {
        return Err(CliError::new("Specify only one -H"));
    }
    let host = hosts
        .first()
        .cloned()
        .or_else(|| env("DOCKER_HOST"))
        .unwrap_or_else(default_host);
    let host = match host.contains("://") || host.starts_with('/') {
        true => host,
        // An address without a scheme means TCP.
        false => format!("tcp://{host}"),
    };
    Endpoint::parse(&host, tls_files(root, config_dir)?)
}

/// The files of TLS, where flags or variables ask for it. Those that are named must be there, and the
/// authority's in any case; a certificate and a key need not be.
fn tls_files(root: &Matches, config_dir: &Path) -> Result<Option<TlsFiles>, CliError> {
    let given = |flag: &str, variable: &str| match root.given(flag) {
        true => root.flag(flag),
        false => env(variable).is_some(),
    };
    let verify = given("tlsverify", "DOCKER_TLS_VERIFY");
    // `--tlsverify=false` also asks for TLS, without a check of the server.
    if !verify && !root.given("tlsverify") && !given("tls", "DOCKER_TLS") {
        return Ok(None);
    }
    let dir = env("DOCKER_CERT_PATH").map_or_else(|| config_dir.to_owned(), PathBuf::from);
    let file = |flag: &str, name: &str| {
        let named = root.given_text(flag).map(PathBuf::from);
        (named.is_some(), named.unwrap_or_else(|| dir.join(name)))
    };
    let ca = file("tlscacert", "ca.pem").1;
    // `--tlscacert=` says that there is none.
    if verify || !ca.as_os_str().is_empty() {
        must_be_readable(&ca)?;
    }
    let own = [("tlscert", "cert.pem"), ("tlskey", "key.pem")].map(|(flag, name)| file(flag, name));
    for (is_named, path) in &own {
        if *is_named || path.exists() {
            must_be_readable(path)?;
        }
    }
    let [(_, cert), (_, key)] = own;
    Ok(Some(TlsFiles {
        ca: verify.then_some(ca),
        cert,
        key,
        swarm: None,
    }))
}

/// `$DOCKER_CUSTOM_HEADERS` (`name=value,...`), or else `HttpHeaders` of the configuration. The user
/// agent is ours to say.
fn headers(config: &Value) -> Result<Vec<(String, String)>, CliError> {
    let mut all = Vec::new();
    if let Some(text) = env("DOCKER_CUSTOM_HEADERS") {
        for field in fields(&text)? {
            let (name, value) = field.split_once('=').filter(|(name, _)| !name.is_empty()).ok_or_else(|| {
                CliError::new(format!(
                    "failed to parse custom headers from DOCKER_CUSTOM_HEADERS environment variable: missing value in {field:?}"
                ))
            })?;
            all.push((name.to_owned(), value.to_owned()));
        }
    } else {
        let given = config["HttpHeaders"].as_object().into_iter().flatten();
        all.extend(
            given.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned()))),
        );
    }
    all.retain(|(name, _)| !name.eq_ignore_ascii_case("user-agent"));
    Ok(all)
}
