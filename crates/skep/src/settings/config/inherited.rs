//! The settings that skep takes over from a migrated dockerd. They apply where its own flags and file say nothing.

use std::path::Path;

use serde_json::json;
use skep_adopt::settings::{DockerdSettings, Inheritance};

use crate::settings::file::{FileError, merge_text};
use crate::settings::flags::{Effect, FLAGS, FlagValues};

/// They concern dockerd's own files, log and process.
const DOCKERDS_OWN: [&str; 10] = [
    "config-file",
    "data-root",
    "debug",
    "exec-root",
    "feature",
    "live-restore",
    "log-format",
    "log-level",
    "pidfile",
    "storage-driver",
];
const VARIABLES: [(&str, &str); 4] = [
    ("HTTP_PROXY", "http-proxy"),
    ("HTTPS_PROXY", "https-proxy"),
    ("NO_PROXY", "no-proxy"),
    ("DOCKER_MIN_API_VERSION", "min-api-version"),
];

/// Reads the file that `skep adopt` has written, if there is one.
pub(super) fn read(path: &Path) -> Result<FlagValues, FileError> {
    let path = path.to_owned();
    let text = match std::fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
        Err(source) => return Err(FileError::Read { path, source }),
    };
    let lines = text
        .lines()
        .map(str::trim)
        .filter(|it| !it.is_empty() && !it.starts_with('#'));
    let flags = FlagValues::parse(&lines.map(str::to_owned).collect::<Vec<_>>());
    flags.map_err(|why| FileError::Parse {
        path,
        reason: why.to_string(),
    })
}

/// Decides which of dockerd's settings can be added to `own`. `check` says why the daemon would not start with them.
pub(super) fn decide(
    mut own: FlagValues,
    dockerd: &DockerdSettings,
    check: impl Fn(&FlagValues) -> Option<String>,
) -> Inheritance {
    let mut result = Inheritance::default();
    let theirs = gather(dockerd, &mut result);
    for name in theirs
        .names()
        .filter(|it| *it != "host" && !DOCKERDS_OWN.contains(it))
    {
        let values = theirs.list(name);
        if values == own.list(name)
            || FLAGS
                .iter()
                .any(|it| it.name == name && it.effect == Effect::Ignored)
        {
            continue;
        }
        let mut tried = own.clone();
        tried.set(name, values.clone());
        let why_not = match name {
            _ if own.names().any(|it| it == name) => Some("skep has its own value".to_owned()),
            "userns-remap" => Some("containers will run without user namespaces".to_owned()),
            _ if values.iter().any(|it| it.contains('\n')) => {
                Some("it has a line break".to_owned())
            }
            _ => check(&tried),
        };
        match why_not {
            Some(why) => drop(result.lost.insert(name.to_owned(), why)),
            None => {
                result
                    .flags
                    .extend(values.iter().map(|it| format!("--{name}={it}")));
                own = tried;
            }
        }
    }
    add_sockets(&own, &theirs, &mut result);
    result
}

/// Parses each setting alone, so that an unknown one does not hide the others.
fn gather(dockerd: &DockerdSettings, result: &mut Inheritance) -> FlagValues {
    let is_flag = |word: &str| {
        word.strip_prefix('-')
            .is_some_and(|it| it.parse::<u32>().is_err())
    };
    let flags = dockerd.arguments.chunk_by(|_, next| !is_flag(next));
    let flags = flags.map(|words| {
        (
            words[0].split('=').next().unwrap_or_default(),
            FlagValues::parse(words).ok(),
        )
    });
    let keys = dockerd
        .file
        .as_object()
        .into_iter()
        .flatten()
        .map(|(key, value)| {
            let parsed = merge_text(
                &FlagValues::default(),
                Path::new(""),
                &json!({key: value}).to_string(),
            );
            (
                key.as_str(),
                parsed
                    .ok()
                    .filter(|it| it.ignored.is_empty())
                    .map(|it| it.given),
            )
        });
    let mut all = FlagValues::default();
    for (written, parsed) in flags.chain(keys) {
        let Some(parsed) = parsed else {
            result
                .lost
                .insert(written.to_owned(), "skep does not have it".to_owned());
            continue;
        };
        for name in parsed.names() {
            all.set(name, [all.list(name), parsed.list(name)].concat());
        }
    }
    for (variable, name) in VARIABLES {
        let value = dockerd
            .environment
            .get(variable)
            .or_else(|| dockerd.environment.get(&variable.to_lowercase()));
        if let Some(value) = value.filter(|it| !it.is_empty() && all.value(name).is_none()) {
            all.set(name, vec![value.clone()]);
        }
    }
    all
}

/// A TCP socket is taken over only with dockerd's TLS settings, or without any if all are on loopback addresses.
fn add_sockets(own: &FlagValues, theirs: &FlagValues, result: &mut Inheritance) {
    let is_tcp = |host: &str| !host.starts_with("unix://") && !host.starts_with("fd://");
    let is_loopback = |host: &str| {
        ["127.0.0.1:", "[::1]:", "localhost:"]
            .iter()
            .any(|it| host.trim_start_matches("tcp://").starts_with(it))
    };
    let all = [own.list("host"), theirs.list("host")].concat();
    let is_tls_set = own.flag("tls").or(own.flag("tlsverify")).is_some();
    let why_not = if own
        .names()
        .chain(theirs.names())
        .any(|it| it.starts_with("tls") && own.value(it) != theirs.value(it))
    {
        Some("skep has other TLS settings")
    } else if !is_tls_set && all.iter().any(|it| is_tcp(it) && !is_loopback(it)) {
        Some("without TLS, skep serves it only with \"tls\": false")
    } else {
        None
    };
    for host in std::collections::BTreeSet::from_iter(theirs.list("host")) {
        match why_not.filter(|_| is_tcp(&host)) {
            Some(why) => drop(result.lost.insert(format!("host {host}"), why.to_owned())),
            None if host.starts_with("fd://") || own.list("host").contains(&host) => {}
            None => result.flags.push(format!("--host={host}")),
        }
    }
    if why_not.is_none() && !is_tls_set && all.iter().any(|it| is_tcp(it)) {
        result.flags.push("--tls=false".to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_setting_is_taken_or_named() {
        let words = |line: &str| {
            line.split_whitespace()
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };
        for (own, theirs, taken, lost) in [
            ("", "-H fd:// --containerd=/c --data-root /d", "", ""),
            (
                "",
                "--oom-score-adjust -500 --dns 192.0.2.1 --odd=1",
                "--dns=192.0.2.1 --oom-score-adjust=-500",
                "--odd",
            ),
            (
                "--mtu=1400 --icc=false",
                "--mtu 1300 --icc=false --userns-remap=default",
                "",
                "mtu userns-remap",
            ),
            (
                "",
                "-Htcp://127.0.0.1:2375",
                "--host=tcp://127.0.0.1:2375 --tls=false",
                "",
            ),
            ("", "-H tcp://0.0.0.0:2375", "", "host tcp://0.0.0.0:2375"),
            (
                "",
                "-H tcp://0.0.0.0:2376 --tlsverify",
                "--tlsverify=true --host=tcp://0.0.0.0:2376",
                "",
            ),
            (
                "--tlsverify=false",
                "-H tcp://0.0.0.0:2376 --tlsverify",
                "",
                "host tcp://0.0.0.0:2376 tlsverify",
            ),
        ] {
            let dockerd = DockerdSettings {
                arguments: words(theirs),
                ..DockerdSettings::default()
            };
            let found = decide(FlagValues::parse(&words(own)).unwrap(), &dockerd, |_| None);
            assert_eq!(found.flags.join(" "), taken);
            assert_eq!(Vec::from_iter(found.lost.into_keys()).join(" "), lost);
        }
    }
}
