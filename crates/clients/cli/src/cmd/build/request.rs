//! Flags as attributes of a build, by the names that BuildKit's front end has for them.

use std::collections::BTreeMap;

use skep_buildkit::control::{CacheOptions, CacheOptionsEntry, SolveRequest};
use skep_buildkit::names;
use skep_objects::ids::new_hex_id;

use super::output::Outputs;
use super::source::BuildSource;
use crate::caller::env;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::fields;

/// Flags that only the classic builder had, and what to use instead.
const UNSUPPORTED_FLAGS: [(&str, &str); 10] = [
    ("squash", "add a final FROM scratch stage and copy into it"),
    ("security-opt", "use RUN --security=insecure with --allow"),
    (
        "memory",
        "set the limit on the cgroup given by --cgroup-parent",
    ),
    (
        "memory-swap",
        "set the limit on the cgroup given by --cgroup-parent",
    ),
    (
        "cpu-period",
        "set the limit on the cgroup given by --cgroup-parent",
    ),
    (
        "cpu-quota",
        "set the limit on the cgroup given by --cgroup-parent",
    ),
    (
        "cpu-shares",
        "set the limit on the cgroup given by --cgroup-parent",
    ),
    (
        "cpuset-cpus",
        "set the limit on the cgroup given by --cgroup-parent",
    ),
    (
        "cpuset-mems",
        "set the limit on the cgroup given by --cgroup-parent",
    ),
    ("isolation", "Linux has only one isolation mode"),
];

pub(super) fn solve_request(
    context: &Context,
    matches: &Matches,
    source: &BuildSource,
    outputs: &Outputs,
) -> Result<SolveRequest, CliError> {
    let refused = UNSUPPORTED_FLAGS.iter().find(|(name, _)| {
        matches.given(name) && !(*name == "isolation" && matches.text(name) == "default")
    });
    if let Some((name, instead)) = refused {
        let why = format!("--{name} is not supported in builds: {instead}");
        return Err(CliError::new(why));
    }
    let mut entitlements = matches.list("allow").to_vec();
    if matches.text("network") == "host" {
        entitlements.push("network.host".to_owned());
    }
    Ok(SolveRequest {
        r#ref: new_hex_id(),
        session: new_hex_id(),
        frontend: names::DOCKERFILE.to_owned(),
        frontend_attrs: attributes(context, matches, source)?,
        exporters: outputs.exporters.clone(),
        // For daemons before BuildKit 0.13.
        exporter: outputs
            .exporters
            .first()
            .map(|it| it.r#type.clone())
            .unwrap_or_default(),
        exporter_attrs: outputs
            .exporters
            .first()
            .map(|it| it.attrs.clone())
            .unwrap_or_default(),
        entitlements,
        cache: Some(CacheOptions {
            imports: caches(matches.list("cache-from"))?,
            exports: caches(matches.list("cache-to"))?,
            ..CacheOptions::default()
        }),
        ..SolveRequest::default()
    })
}

fn attributes(
    context: &Context,
    matches: &Matches,
    source: &BuildSource,
) -> Result<BTreeMap<String, String>, CliError> {
    let mut all = source.attributes.clone();
    let mut set = |name: &str, value: &str| {
        if !value.is_empty() {
            all.insert(name.to_owned(), value.to_owned());
        }
    };
    set("target", matches.text("target"));
    set("cgroup-parent", matches.text("cgroup-parent"));
    set("platform", &matches.list("platform").join(","));
    set("ulimit", &matches.list("ulimit").join(","));
    let hosts = matches
        .list("add-host")
        .iter()
        .map(|host| match host.contains('=') {
            true => host.clone(),
            false => host.replacen(':', "=", 1),
        });
    set("add-hosts", &hosts.collect::<Vec<_>>().join(","));
    let pulls = if matches.flag("pull") {
        "pull"
    } else {
        "local"
    };
    set("image-resolve-mode", pulls);
    set("force-network-mode", matches.text("network"));
    if let Some(bytes) = matches.bytes("shm-size") {
        set("shm-size", &bytes.to_string());
    }
    for kind in ["provenance", "sbom"] {
        set(&format!("attest:{kind}"), matches.text(kind));
    }
    for attestation in matches.list("attest") {
        let parts = fields(attestation)?;
        let kind = parts.iter().find_map(|part| part.strip_prefix("type="));
        let kind = kind.ok_or_else(|| CliError::new("attestation type not specified"))?;
        set(&format!("attest:{kind}"), attestation);
    }
    let uncached = matches.list("no-cache-filter").join(",");
    if matches.flag("no-cache") {
        all.insert("no-cache".to_owned(), String::new());
    } else if !uncached.is_empty() {
        all.insert("no-cache".to_owned(), uncached);
    }
    let epoch = env("SOURCE_DATE_EPOCH").map(|value| ("SOURCE_DATE_EPOCH".to_owned(), value));
    let given = context.proxies().into_iter().chain(epoch);
    all.extend(given.map(|(name, value)| (format!("build-arg:{name}"), value)));
    for argument in matches.list("build-arg") {
        // Without a value, it gets that of the caller's environment.
        let (name, value) = match argument.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (argument.as_str(), env(argument)),
        };
        all.extend(value.map(|value| (format!("build-arg:{name}"), value)));
    }
    for label in matches.list("label") {
        let (name, value) = label.split_once('=').unwrap_or((label, ""));
        all.insert(format!("label:{name}"), value.to_owned());
    }
    Ok(all)
}

/// `type=registry,ref=NAME`, or a name alone.
fn caches(given: &[String]) -> Result<Vec<CacheOptionsEntry>, CliError> {
    let cache = |text: &String| {
        let parts = fields(text)?;
        let mut attrs: BTreeMap<String, String> = BTreeMap::new();
        for part in &parts {
            match part.split_once('=') {
                Some((name, value)) => attrs.insert(name.to_lowercase(), value.to_owned()),
                None => attrs.insert("ref".to_owned(), part.clone()),
            };
        }
        let r#type = attrs
            .remove("type")
            .unwrap_or_else(|| "registry".to_owned());
        if r#type == "local" {
            return Err(CliError::new(
                "a local cache directory is not supported by this command: use docker buildx, or type=registry",
            ));
        }
        Ok(CacheOptionsEntry { r#type, attrs })
    };
    given.iter().map(cache).collect()
}
