//! Adds a secret for each file or directory that is mounted from the project. A config would show private keys to viewers.

use std::collections::BTreeSet;
use std::fs::{self, Metadata};
use std::io::{self, Read as _};
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use base64::Engine as _;
use serde_json::{Value, json};
use skep_objects::local_data::kind::is_system_path;
use skep_objects::project_files::{
    Entry, MAX_BYTES, MAX_DEPTH, MAX_ENTRIES, PREFIX, READ_ONLY_MODE, WRITABLE,
};

use super::{current, is_enabled, short_hash};
use crate::cmd::objects::text;
use crate::cmd::stack::data_labels::{items, mounts};
use crate::compose::{Dialect, NAMESPACE_LABEL, Stack};
use crate::error::{CliError, io_text};

const SECRETS: &str = "/TaskTemplate/ContainerSpec/Secrets";

/// What has been read of one source.
#[derive(Default)]
struct Reader {
    entries: usize,
    bytes: u64,
}

impl Reader {
    fn read(&mut self, path: &Path, meta: &Metadata, depth: usize) -> io::Result<Entry> {
        self.entries += 1;
        self.bytes += if meta.is_dir() { 0 } else { meta.len() };
        if self.entries > MAX_ENTRIES || self.bytes > MAX_BYTES || depth > MAX_DEPTH {
            let size = MAX_BYTES >> 20;
            return Err(io::Error::other(format!(
                "it exceeds {size} MiB, {MAX_ENTRIES} files or {MAX_DEPTH} levels"
            )));
        }
        let unsupported = |it: &Path| {
            io::Error::other(format!("{} has an unsupported type or name", it.display()))
        };
        // Without the setuid and setgid bits.
        let mut entry = Entry {
            mode: meta.mode() & !0o6000,
            uid: meta.uid(),
            gid: meta.gid(),
            ..Entry::default()
        };
        if meta.is_file() {
            entry.data = fs::read(path)?;
        } else if meta.is_symlink() {
            entry.data = fs::read_link(path)?.into_os_string().into_vec();
        } else if meta.is_dir() {
            for child in fs::read_dir(path)? {
                let child = child?;
                let name = child
                    .file_name()
                    .into_string()
                    .map_err(|_| unsupported(&child.path()))?;
                entry.children.insert(
                    name,
                    self.read(&child.path(), &child.metadata()?, depth + 1)?,
                );
            }
        } else {
            return Err(unsupported(path));
        }
        Ok(entry)
    }
}

/// Returns warnings. `local` has the services that run on this machine.
pub(super) fn add(
    name: &str,
    dialect: Dialect,
    stack: &mut Stack,
    running: &[Value],
    nodes: usize,
    local: &BTreeSet<String>,
) -> Result<Vec<String>, CliError> {
    let Some(dir) = &stack.project_dir else {
        return Ok(Vec::new());
    };
    let mut warnings = Vec::new();
    let all = stack.services.iter().flat_map(mounts);
    let written: BTreeSet<String> = all
        .filter(|it| it["ReadOnly"] != true)
        .filter_map(|it| stack.project_paths.get(text(it, "/Source")).cloned())
        .collect();
    for source in &stack.project_paths {
        let path = Path::new(source);
        let is_written = written.iter().any(|it| path.starts_with(it));
        let has_data = written.iter().any(|it| Path::new(it).starts_with(path));
        let may_be_data = (is_written || has_data && nodes == 1) && !is_text_file(path);
        let is_user = |spec: &Value| {
            let has_original = may_be_data && local.contains(text(spec, "/Name"));
            is_enabled(spec) && !has_original && !targets(spec, source).is_empty()
        };
        if source.contains("{{") || !stack.services.iter().any(is_user) {
            continue;
        }
        if !source.starts_with('/') || is_system_path(source) {
            warnings.extend(system_path_warning(path));
            continue;
        }
        let relative = path.strip_prefix(dir).unwrap_or(path).display();
        let secret = format!(
            "{name:.36}_files-{}",
            short_hash(&format!("{name}/{relative}"))
        );
        // A second copy of the data could be mistaken for the real one.
        let packed = match has_data && !is_written && nodes > 1 {
            true => Err(io::Error::other(
                "it contains a path that is mounted writable",
            )),
            false => pack(path),
        };
        match packed {
            Ok(Some(data)) => {
                let data = base64::engine::general_purpose::STANDARD.encode(data);
                stack
                    .secrets
                    .push(json!({"Name": secret, "Labels": {NAMESPACE_LABEL: name}, "Data": data}));
                for spec in stack.services.iter_mut().filter(|it| is_user(it)) {
                    add_references(spec, source, &secret, is_written || has_data);
                }
            }
            Ok(None) => {}
            Err(error) => {
                let problem = format!(
                    "{source} cannot be copied to the nodes: {}",
                    io_text(&error)
                );
                let needs_it = |spec: &Value| is_user(spec) && needs_copy(spec, source, running);
                // Docker accepts its own format, whose paths may be on shared storage.
                let may_refuse = dialect == Dialect::Compose && nodes > 1;
                if may_refuse && !is_written && !has_data && stack.services.iter().any(needs_it) {
                    return Err(CliError::new(format!(
                        "{problem}. Build it into the image, or copy it to the nodes and mount it by an absolute path outside the project"
                    )));
                }
                warnings.push(format!(
                    "WARNING: {problem}. Tasks get what their node has at that path, which may be nothing: copy it there."
                ));
            }
        }
    }
    Ok(warnings)
}

/// A socket or a device needs none.
fn system_path_warning(path: &Path) -> Option<String> {
    (path.is_file() || path.is_dir()).then(|| format!(
        "WARNING: {} is under a system path, so it is not copied to the nodes, and a change does not roll out. Move the project.",
        path.display()
    ))
}

/// Configuration files are often mounted without `:ro`.
pub(super) fn is_text_file(path: &Path) -> bool {
    let mut start = Vec::new();
    path.is_file()
        && fs::File::open(path)
            .and_then(|it| it.take(4096).read_to_end(&mut start))
            .is_ok()
        && !start.contains(&0)
}

/// `None` if there is nothing to copy, as for a data directory that the first task creates.
fn pack(path: &Path) -> io::Result<Option<Vec<u8>>> {
    if !path.try_exists()? {
        return Ok(None);
    }
    let entry = Reader::default().read(path, &path.metadata()?, 0)?;
    entry.pack().map(Some)
}

/// The targets that references to the secret of this source have.
fn targets(spec: &Value, source: &str) -> Vec<String> {
    mounts(spec)
        .filter(|it| it["Type"] == "bind" && it["Source"] == source)
        .map(|it| format!("{PREFIX}{}", text(it, "/Target")))
        .collect()
}

/// False if the service may be constrained to nodes that have the source, or already runs without a copy.
fn needs_copy(spec: &Value, source: &str, running: &[Value]) -> bool {
    let has_copy = |old: &Value| {
        targets(old, source)
            .iter()
            .all(|target| items(old, SECRETS).any(|it| it["File"]["Name"] == *target))
    };
    spec["TaskTemplate"]["Placement"]["Constraints"].is_null()
        && current(spec, running).is_none_or(has_copy)
}

/// The mode tells the node whether any service of the stack can write to the source.
fn add_references(spec: &mut Value, source: &str, secret: &str, is_written: bool) {
    let mode = READ_ONLY_MODE | if is_written { WRITABLE } else { 0 };
    let mut all = Vec::from_iter(items(spec, SECRETS).cloned());
    for target in targets(spec, source) {
        let file = json!({"Name": target, "UID": "0", "GID": "0", "Mode": mode});
        all.push(json!({"File": file, "SecretID": "", "SecretName": secret}));
    }
    spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = all.into();
}
