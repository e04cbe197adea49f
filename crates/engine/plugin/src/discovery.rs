//! Discovers the unmanaged plugins of this host, by files that are named after them.
//!
//! `NAME.sock` is a socket, `NAME.spec` has an address, `NAME.json` an address with its TLS settings. Each may be in
//! a directory of the same name.

use std::collections::BTreeSet;
use std::io::{self, Read as _};
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use skep_objects::api::decode::from_json;

use crate::address::{Address, TlsSettings};
use crate::error::PluginError;

const KINDS: [&str; 3] = ["sock", "spec", "json"];
/// No definition is longer.
const MAX_BYTES: u64 = 64 << 10;

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Definition {
    addr: String,
    #[serde(rename = "TLSConfig")]
    tls: Option<TlsFields>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct TlsFields {
    insecure_skip_verify: bool,
    #[serde(rename = "CAFile")]
    ca_file: PathBuf,
    cert_file: PathBuf,
    key_file: PathBuf,
}

/// Where the plugin of this name listens, by the first file that announces it.
pub(crate) fn find(directories: &[PathBuf], name: &str) -> Result<Option<Address>, PluginError> {
    if !is_name(name) {
        return Ok(None);
    }
    for directory in directories {
        for kind in KINDS {
            let file = format!("{name}.{kind}");
            for path in [directory.join(&file), directory.join(name).join(&file)] {
                let address = read(&path, kind).map_err(|reason| PluginError::Definition {
                    plugin: name.to_owned(),
                    path: path.display().to_string(),
                    reason,
                })?;
                if address.is_some() {
                    return Ok(address);
                }
            }
        }
    }
    Ok(None)
}

/// The names of all plugins that have a discovery file.
pub(crate) fn names(directories: &[PathBuf]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for directory in directories {
        for path in entries(directory) {
            names.extend(name_of(&path));
            // Only a file that is named like its directory is looked for there.
            let inside = entries(&path).filter_map(|file| name_of(&file));
            names.extend(inside.filter(|name| path.file_name().is_some_and(|dir| dir == &**name)));
        }
    }
    names
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = std::fs::read_dir(directory).into_iter().flatten();
    entries.flatten().map(|entry| entry.path())
}

fn name_of(path: &Path) -> Option<String> {
    let kind = path.extension()?.to_str()?;
    let name = path.file_stem()?.to_str()?;
    (KINDS.contains(&kind) && is_name(name)).then(|| name.to_owned())
}

/// Whether it is the name of a file, and of none that is hidden.
fn is_name(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('.') && !name.contains(['/', '\0'])
}

/// What a file tells, if it is there.
fn read(path: &Path, kind: &str) -> Result<Option<Address>, String> {
    if kind == "sock" {
        let is_socket = std::fs::metadata(path).map(|file| file.file_type().is_socket());
        return match is_socket {
            Ok(true) => Ok(Some(Address::Unix(path.to_owned()))),
            Ok(false) => Err("it is not a socket".to_owned()),
            Err(error) => missing(&error),
        };
    }
    let mut text = Vec::new();
    let file = std::fs::File::open(path);
    let file = file.and_then(|file| file.take(MAX_BYTES).read_to_end(&mut text));
    if let Err(error) = file {
        return missing(&error);
    }
    let address = match kind {
        "spec" => Address::parse(&String::from_utf8_lossy(&text), None),
        _ => definition(&text),
    };
    address.map(Some)
}

/// Reads a `.json` file.
pub(crate) fn definition(text: &[u8]) -> Result<Address, String> {
    let definition: Definition = from_json(text).map_err(|error| error.to_string())?;
    let given = |path: PathBuf| (!path.as_os_str().is_empty()).then_some(path);
    let tls = definition.tls.map(|tls| TlsSettings {
        // As with Docker, the server is verified only if a CA is specified.
        is_unverified: tls.insecure_skip_verify || tls.ca_file.as_os_str().is_empty(),
        ca: given(tls.ca_file),
        client: given(tls.cert_file).zip(given(tls.key_file)),
    });
    Address::parse(&definition.addr, tls)
}

fn missing(error: &io::Error) -> Result<Option<Address>, String> {
    match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => Ok(None),
        _ => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn the_first_file_tells_and_sockets_go_first() {
        let dir = tempfile::tempdir().unwrap();
        let [run, etc] = ["run", "etc"].map(|name| dir.path().join(name));
        std::fs::create_dir_all(run.join("own")).unwrap();
        std::fs::create_dir(&etc).unwrap();
        let sockets = [run.join("flat.sock"), run.join("own/own.sock")];
        let _listening = sockets
            .each_ref()
            .map(|path| UnixListener::bind(path).unwrap());
        std::fs::write(etc.join("flat.spec"), "tcp://h:1").unwrap();
        std::fs::write(etc.join("far.spec"), "tcp://h:2\n").unwrap();
        std::fs::write(etc.join("bad.spec"), "nothing").unwrap();
        let places = [run, etc];
        let check = |name: &str, expected: Option<Address>| {
            assert_eq!(find(&places, name).unwrap(), expected, "{name}");
        };
        let [flat, own] = sockets;
        check("flat", Some(Address::Unix(flat)));
        check("own", Some(Address::Unix(own)));
        check("far", Some(Address::parse("tcp://h:2", None).unwrap()));
        check("none", None);
        check("../etc/far", None);
        let error = find(&places, "bad").unwrap_err().to_string();
        assert!(error.starts_with("plugin \"bad\": "), "{error}");
        let names: Vec<_> = names(&places).into_iter().collect();
        assert_eq!(names, ["bad", "far", "flat", "own"]);
    }

    #[test]
    fn a_server_is_verified_only_by_an_authority_that_is_named() {
        let text = br#"{"Name":"x","Addr":"https://h:1/p","TLSConfig":{"CAFile":"/ca"}}"#;
        let Ok(Address::Tcp { host, tls }) = definition(text) else {
            panic!("it has a host");
        };
        assert_eq!(host, "h:1");
        let tls = tls.unwrap();
        assert_eq!((tls.is_unverified, tls.ca), (false, Some("/ca".into())));
        let Ok(Address::Tcp { tls, .. }) = definition(br#"{"Addr":"tcp://h:1","TLSConfig":{}}"#)
        else {
            panic!("it has a host");
        };
        assert!(tls.unwrap().is_unverified);
    }
}
