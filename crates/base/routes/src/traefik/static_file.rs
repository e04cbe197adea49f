//! Reads the static configuration of a Traefik in the swarm: arguments, environment variables and file. A file that may
//! exist but cannot be read is an error.

use super::file::{flatten, get, parse};
use super::tree::Keys;
use crate::ServiceInfo;
use crate::builder::{HTTP, HTTPS};

/// Where Traefik looks for its file if no argument says it, in its order.
const FOLDERS: [&str; 3] = ["/etc/traefik", "/root/.config", ""];
const EXTENSIONS: [&str; 3] = ["toml", "yaml", "yml"];
/// Files beside the dynamic configuration that are not part of it.
const OTHER_EXTENSIONS: [&str; 7] = ["cer", "crt", "htpasswd", "json", "key", "log", "pem"];
/// Variables of other sections are harmless or the user's own, as `TRAEFIK_DOMAIN` is.
const VARIABLES: [&str; 6] = [
    "core.defaultrulesyntax",
    "serverstransport.",
    "certificatesresolvers.",
    "configfile",
    "entrypoints.",
    "providers.",
];

/// Whether a service is the proxy itself, and not a companion such as `traefik-forward-auth`.
pub(super) fn is_proxy(service: &ServiceInfo) -> bool {
    let name = service.image.rsplit('/').next().unwrap_or_default();
    let has_file = |path: String| paths(service).any(|has| has == path);
    let names_file = |argument: &String| super::below(argument, "--configfile").is_some();
    let is_set_up_as_one = has_web_port(service)
        || variables(service).next().is_some()
        || service.arguments.iter().any(names_file)
        || default_paths().any(has_file);
    name.split([':', '@']).next() == Some("traefik")
        || crate::is_traefik("", &service.arguments)
        || crate::is_traefik(&service.image, &[]) && is_set_up_as_one
}

pub(super) fn has_web_port(service: &ServiceInfo) -> bool {
    service
        .published
        .values()
        .any(|port| [HTTP, HTTPS].contains(port))
}

/// `--entrypoints.web.address=:80`, and `TRAEFIK_ENTRYPOINTS_WEB_ADDRESS=:80`, with keys in lower case. As in Traefik,
/// the file goes before arguments, and those before variables.
pub(super) fn given(service: &ServiceInfo) -> Result<Keys, String> {
    let mut given: Keys = variables(service).collect();
    given.extend(arguments(&service.arguments)?);
    let is_there = |path: &String| paths(service).any(|has| is_within(path, &has));
    let named = given.get("configfile").map(|path| absolute(path));
    if let Some(path) = named.or_else(|| default_paths().find(is_there)) {
        let file = parse(read(service, &path)?).map_err(|error| format!("file {path}: {error}"))?;
        // `redis: {}` turns a provider on, and has no key below it.
        let providers = get(&file, "providers").and_then(|it| it.as_object());
        for name in providers.into_iter().flat_map(|it| it.keys()) {
            given.insert(
                format!("providers.{}", name.to_ascii_lowercase()),
                "true".to_owned(),
            );
        }
        flatten(&file, "", &mut given);
        let resolvers = get(&file, "certificatesresolvers").and_then(|it| it.as_object());
        for (name, resolver) in resolvers.into_iter().flatten() {
            // Here, names may have dots, or differ only in case, so they are percent-encoded in keys.
            let key: String = name
                .bytes()
                .map(|it| format!("%{it:02x}"))
                .collect::<Vec<_>>()
                .concat();
            given.retain(|it, _| {
                !it.starts_with(&format!(
                    "certificatesresolvers.{}.",
                    name.to_ascii_lowercase()
                ))
            });
            flatten(
                resolver,
                &format!("certificatesresolvers.{key}"),
                &mut given,
            );
            given.insert(resolver_name_key(&key), name.clone());
        }
        // `tls: {}` has no key below it either.
        let points = get(&file, "entrypoints")
            .and_then(|it| it.as_object())
            .into_iter()
            .flatten();
        for (name, _) in
            points.filter(|(_, it)| get(it, "http").and_then(|it| get(it, "tls")).is_some())
        {
            given
                .entry(format!(
                    "entrypoints.{}.http.tls",
                    name.to_ascii_lowercase()
                ))
                .or_insert_with(|| "true".to_owned());
        }
    }
    match given.is_empty() {
        true => Err("its configuration is not in its arguments, variables or configs".to_owned()),
        false => Ok(given),
    }
}

/// The texts of its file provider.
pub(super) fn dynamic_files(service: &ServiceInfo, given: &Keys) -> Result<Vec<String>, String> {
    let file = given.get("providers.file.filename");
    let mut meant: Vec<String> = file.map(|path| absolute(path)).into_iter().collect();
    if let Some(folder) = given.get("providers.file.directory").map(|it| absolute(it)) {
        let is_other = |path: &String| {
            let extension = path.rsplit_once('.').map(|(_, extension)| extension);
            extension.is_some_and(|it| OTHER_EXTENSIONS.contains(&it))
        };
        let inside = paths(service).filter(|path| is_within(path, &folder) && !is_other(path));
        let inside: Vec<String> = inside.collect();
        // Without configs, its files are in the image.
        if inside.is_empty()
            || service
                .mounts
                .iter()
                .any(|it| is_within(&folder, &absolute(it)))
        {
            return Err(format!(
                "directory {folder} is not made of configs, and cannot be read"
            ));
        }
        meant.extend(inside);
    }
    meant
        .iter()
        .map(|path| read(service, path).map(str::to_owned))
        .collect()
}

fn read<'a>(service: &'a ServiceInfo, path: &str) -> Result<&'a str, String> {
    if path.ends_with(".toml") && paths(service).any(|has| has == path) {
        return Err(format!("file {path} is TOML, and only YAML is supported"));
    }
    if let Some((_, text)) = service.files.iter().find(|(at, _)| absolute(at) == path) {
        return Ok(text);
    }
    let mount = service
        .mounts
        .iter()
        .find(|it| is_within(path, &absolute(it)));
    Err(match mount {
        Some(mount) => format!("{mount} is mounted and not a config, and cannot be read"),
        None => format!("file {path} is not a config, and cannot be read"),
    })
}

/// `--key=value`, `--key value` and `--key`. The values of a repeated key add up to a list.
fn arguments(arguments: &[String]) -> Result<Keys, String> {
    let is_program = |argument: &&String| {
        let name = argument.rsplit('/').next().unwrap_or_default();
        !argument.starts_with('-') && ["traefik", "entrypoint.sh"].contains(&name)
    };
    let mut keys = Keys::new();
    let mut spelled = std::collections::BTreeSet::new();
    let mut rest = arguments.iter().skip_while(is_program).peekable();
    while let Some(argument) = rest.next() {
        if !argument.starts_with('-') {
            return Err("its command is not Traefik with flags, and cannot be read".to_owned());
        }
        let argument = argument.trim_start_matches('-');
        let (key, value) = argument.split_once('=').unwrap_or_else(|| {
            let value = rest.next_if(|next| !next.starts_with('-'));
            (argument, value.map_or("true", String::as_str))
        });
        spelled.insert(key);
        let (key, value) = (key.to_ascii_lowercase(), value.trim_matches(['"', '\'']));
        match key.as_str() {
            "entrypoints" => keys.extend(entry_point_of_version_1(value)),
            "c" => drop(keys.insert("configfile".to_owned(), value.to_owned())),
            list if list.ends_with(".middlewares") || list.ends_with(".trustedips") => {
                keys.entry(key).or_default().push_str(&format!("{value},"));
            }
            _ => drop(keys.insert(key, value.to_owned())),
        }
    }
    // Of several spellings of a resolver's name, Traefik takes that of the flag that sorts first.
    for (name, _) in spelled
        .into_iter()
        .filter_map(|it| super::below(it, "certificatesresolvers.")?.split_once('.'))
    {
        keys.entry(resolver_name_key(name))
            .or_insert_with(|| name.to_owned());
    }
    Ok(keys)
}

/// An extra key with a resolver's name as it is spelled, because references to it are case-sensitive.
fn resolver_name_key(name: &str) -> String {
    format!("certificatesresolvers.{}.name", name.to_ascii_lowercase())
}

/// `Name:https Address::443 TLS`
fn entry_point_of_version_1(text: &str) -> Keys {
    let words = text.split_whitespace().map(|word| {
        let (key, value) = word.split_once(':').unwrap_or((word, "true"));
        (key.to_ascii_lowercase(), value.to_owned())
    });
    let mut words: Keys = words.collect();
    let name = words
        .remove("name")
        .unwrap_or_default()
        .to_ascii_lowercase();
    let words = words.into_iter();
    words
        .map(|(key, value)| (format!("entrypoints.{name}.{key}"), value))
        .collect()
}

fn variables(service: &ServiceInfo) -> impl Iterator<Item = (String, String)> {
    let variables = service.environment.iter().filter_map(|variable| {
        let (key, value) = variable.strip_prefix("TRAEFIK_")?.split_once('=')?;
        Some((key.to_ascii_lowercase().replace('_', "."), value.to_owned()))
    });
    variables.filter(|(key, _)| VARIABLES.iter().any(|start| key.starts_with(start)))
}

fn default_paths() -> impl Iterator<Item = String> {
    let files = |folder: &str| EXTENSIONS.map(|extension| format!("{folder}/traefik.{extension}"));
    FOLDERS.into_iter().flat_map(files)
}

/// Where the container has something that is not of its image.
fn paths(service: &ServiceInfo) -> impl Iterator<Item = String> {
    service
        .files
        .keys()
        .chain(&service.mounts)
        .map(|path| absolute(path))
}

/// The image's working directory is the root.
pub(super) fn absolute(path: &str) -> String {
    let names = path.split('/').filter(|name| !["", "."].contains(name));
    format!("/{}", names.collect::<Vec<_>>().join("/"))
}

fn is_within(path: &str, folder: &str) -> bool {
    std::path::Path::new(path).starts_with(folder)
}
