//! `runtimes` of the settings: programs that run containers in the place of skep's own runtime.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;
use skep_engine::{OWN_RUNTIME, Runtime};
use skep_objects::api::decode;

use super::ConfigError;
use super::value::wrong;

/// An entry that says more than a path.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Entry {
    path: String,
    runtime_args: Vec<String>,
    /// A shim of containerd's.
    runtime_type: String,
    options: BTreeMap<String, Value>,
}

/// A path, or the entry of a `daemon.json` that says more than that.
pub(super) fn runtime(name: &str, text: &str) -> Result<Runtime, ConfigError> {
    if !text.starts_with('{') {
        return Ok(Runtime {
            path: text.into(),
            args: Vec::new(),
        });
    }
    let refuse = |why: String| wrong("add-runtime", format!("runtime {name}: {why}"));
    let entry: Entry =
        decode::from_json(text.as_bytes()).map_err(|error| refuse(error.to_string()))?;
    if entry.runtime_type.is_empty() {
        return Ok(Runtime {
            path: entry.path.into(),
            args: entry.runtime_args,
        });
    }
    if !entry.path.is_empty() || !entry.runtime_args.is_empty() {
        let why = "path and runtimeArgs cannot be used with a runtimeType";
        return Err(refuse(why.to_owned()));
    }
    if !OWN_RUNTIME.contains(&entry.runtime_type.as_str()) {
        let why = "needs a containerd shim, which skep does not use";
        return Err(refuse(format!("runtimeType {} {why}", entry.runtime_type)));
    }
    let mut runtime = Runtime::default();
    for (option, value) in entry.options {
        match (option.as_str(), value.as_str()) {
            ("BinaryName", Some(path)) => runtime.path = path.into(),
            // What `exec-opts` says holds for all containers.
            ("SystemdCgroup", _) => {}
            _ => return Err(refuse(format!("option {option} is not supported"))),
        }
    }
    Ok(runtime)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shims_of_containerd_are_taken_for_the_program_that_they_run() {
        let path = |text: &str| {
            let runtime = runtime("r", text).map_err(|error| error.to_string());
            runtime.map(|runtime| runtime.path.display().to_string())
        };
        let runc = r#""runtimeType":"io.containerd.runc.v2""#;
        let crun = format!(r#"{{{runc},"options":{{"BinaryName":"/bin/crun"}}}}"#);
        assert_eq!(path(&crun).unwrap(), "/bin/crun");
        assert_eq!(path(&format!("{{{runc}}}")).unwrap(), "", "skep's own");
        for (entry, expect) in [
            (
                r#"{"runtimeType":"io.containerd.kata.v2"}"#.to_owned(),
                "runtime r: runtimeType io.containerd.kata.v2 needs a containerd shim",
            ),
            (format!(r#"{{{runc},"path":"/x"}}"#), "cannot be used with"),
            (
                format!(r#"{{{runc},"options":{{"Root":"/x"}}}}"#),
                "option Root is not supported",
            ),
        ] {
            let error = path(&entry).unwrap_err();
            assert!(error.contains(expect), "{error}");
        }
    }
}
