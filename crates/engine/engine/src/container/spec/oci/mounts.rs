//! What is mounted in a container.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::SpecInputs;
use crate::error::{EngineError, Result};
use crate::paths;
use crate::record::{MountRecord, Record};

/// A file or directory of the host that skep itself puts in.
#[derive(Debug, Clone)]
pub(crate) struct BindFile {
    pub source: PathBuf,
    pub target: String,
    pub read_only: bool,
}

pub(super) fn list(inputs: &SpecInputs<'_>) -> Result<Vec<Value>> {
    let record = inputs.record;
    let mut list = basic(inputs);
    let taken = |target: &str| {
        record
            .mounts
            .iter()
            .any(|mount| mount.point.destination == target)
    };
    list.retain(|mount| !mount["destination"].as_str().is_some_and(taken));
    let mut own: Vec<(String, Value)> = Vec::new();
    if taken("/dev") {
        // Matches moby: the user's /dev brings its own pts, mqueue and shm, unless shared memory is shared with
        // another container.
        let shm = list.iter().find(|mount| mount["destination"] == "/dev/shm");
        let shared =
            shm.filter(|_| inputs.joined.shm.is_some() && record.host_config.ipc_mode != "host");
        own.extend(shared.map(|mount| ("/dev/shm".to_owned(), mount.clone())));
        list.retain(|mount| !is_below_dev(mount));
    }
    for file in &inputs.files {
        if !taken(&file.target) {
            let access = if file.read_only { "ro" } else { "rw" };
            let mount = json!({"destination": file.target, "type": "bind", "source": file.source, "options": ["rbind", "rprivate", access]});
            own.push((file.target.clone(), mount));
        }
    }
    for mount in &record.mounts {
        own.push((
            mount.point.destination.clone(),
            user_mount(mount, inputs.is_external)?,
        ));
    }
    // The mounts are sorted by depth, because the mount at /a must exist before the one at /a/b.
    own.sort_by_key(|(target, _)| Path::new(target).components().count());
    list.extend(own.into_iter().map(|(_, mount)| mount));
    Ok(list)
}

fn is_below_dev(mount: &Value) -> bool {
    let target = mount["destination"].as_str();
    target.is_some_and(|target| target.starts_with("/dev/"))
}

fn basic(inputs: &SpecInputs<'_>) -> Vec<Value> {
    let host = &inputs.record.host_config;
    let mount = |target: &str, kind: &str, source: &str, options: &[&str]| json!({"destination": target, "type": kind, "source": source, "options": options});
    let sys = if host.privileged { "rw" } else { "ro" };
    let writable =
        super::SecurityOptions::parse(host).is_ok_and(|options| options.writable_cgroups);
    let cgroup = if writable { "rw" } else { sys };
    let mut list = vec![
        mount("/proc", "proc", "proc", &["nosuid", "noexec", "nodev"]),
        mount(
            "/dev",
            "tmpfs",
            "tmpfs",
            &["nosuid", "strictatime", "mode=755", "size=65536k"],
        ),
        mount(
            "/dev/pts",
            "devpts",
            "devpts",
            &[
                "nosuid",
                "noexec",
                "newinstance",
                "ptmxmode=0666",
                "mode=0620",
                "gid=5",
            ],
        ),
        mount(
            "/sys",
            "sysfs",
            "sysfs",
            &["nosuid", "noexec", "nodev", sys],
        ),
        mount(
            "/sys/fs/cgroup",
            "cgroup",
            "cgroup",
            &[cgroup, "nosuid", "noexec", "nodev"],
        ),
        mount(
            "/dev/mqueue",
            "mqueue",
            "mqueue",
            &["nosuid", "noexec", "nodev"],
        ),
    ];
    if host.ipc_mode == "host" && Path::new("/dev/mqueue").exists() {
        list.pop();
        list.push(mount(
            "/dev/mqueue",
            "bind",
            "/dev/mqueue",
            &["rbind", "nosuid", "noexec", "nodev"],
        ));
    }
    let shm = match (host.ipc_mode.as_str(), &inputs.joined.shm) {
        ("none", _) => None,
        ("host", _) => Some(mount(
            "/dev/shm",
            "bind",
            "/dev/shm",
            &["rbind", "rprivate"],
        )),
        (_, Some(path)) => Some(
            json!({"destination": "/dev/shm", "type": "bind", "source": path, "options": ["rbind", "rprivate"]}),
        ),
        _ => {
            let size = format!("size={}", host.shm_size);
            Some(mount(
                "/dev/shm",
                "tmpfs",
                "shm",
                &["nosuid", "noexec", "nodev", "mode=1777", &size],
            ))
        }
    };
    list.extend(shm);
    list
}

/// The mount behind one that a user asked for.
fn user_mount(mount: &MountRecord, is_external: bool) -> Result<Value> {
    let target = &mount.point.destination;
    match mount.point.kind.as_str() {
        "tmpfs" => {
            let mut options = mount.options.clone();
            if !mount.point.rw && !options.iter().any(|option| option == "ro") {
                options.push("ro".to_owned());
            }
            Ok(
                json!({"destination": target, "type": "tmpfs", "source": "tmpfs", "options": options}),
            )
        }
        "image" => image_mount(mount, is_external),
        "volume" => {
            let (source, option) = part_of(&mount.source, &mount.subpath, is_external)?;
            Ok(bind_mount(mount, &source, option))
        }
        _ => Ok(bind_mount(mount, &mount.source, None)),
    }
}

fn bind_mount(mount: &MountRecord, source: &Path, part: Option<String>) -> Value {
    let bind = if mount.non_recursive { "bind" } else { "rbind" };
    let access = match (mount.point.rw, mount.recursive_read_only) {
        (true, _) => "rw",
        (false, true) => "rro",
        (false, false) => "ro",
    };
    let propagation = if mount.point.propagation.is_empty() {
        "rprivate"
    } else {
        &mount.point.propagation
    };
    let mut options = vec![bind.to_owned(), propagation.to_owned(), access.to_owned()];
    options.extend(mount.options.iter().cloned());
    options.extend(part);
    json!({"destination": &mount.point.destination, "type": "bind", "source": source, "options": options})
}

/// Layers are never written to: what is written to their mount goes to another directory, and only builds
/// give one.
fn image_mount(mount: &MountRecord, is_external: bool) -> Result<Value> {
    let target = &mount.point.destination;
    // A single layer needs no overlay; overlayfs refuses one lower directory without an upper.
    if let [one] = &mount.lower[..]
        && mount.options.is_empty()
    {
        let (source, part) = part_of(one, &mount.subpath, is_external)?;
        // Older runtimes do not know the recursive word; a layer has no mounts below it in any case.
        let access = if is_external { "ro" } else { "rro" };
        let mut options = vec!["rbind".to_owned(), "rprivate".to_owned(), access.to_owned()];
        options.extend(mount.options.iter().cloned());
        options.extend(part);
        return Ok(
            json!({"destination": target, "type": "bind", "source": source, "options": options}),
        );
    }
    let lower: Vec<String> = mount
        .lower
        .iter()
        .map(|dir| dir.display().to_string())
        .collect();
    let mut options = vec![format!("lowerdir={}", lower.join(":"))];
    options.extend(mount.options.iter().cloned());
    options.extend(skep_files::in_user_namespace().then(|| "userxattr".to_owned()));
    if mount.options.is_empty() {
        options.push("ro".to_owned());
    }
    if !mount.subpath.is_empty() {
        if is_external {
            return Err(EngineError::NotSupported(
                "a subpath of a multi-layer image with another runtime".to_owned(),
            ));
        }
        paths::check_layers(&mount.lower, &mount.subpath)?;
        options.push(paths::option(&mount.subpath));
    }
    Ok(json!({"destination": target, "type": "overlay", "source": "overlay", "options": options}))
}

/// Returns the source and the option for a bind mount of a subpath of `whole`. Skep's own runtime
/// resolves the subpath itself, so that the checked directory is the mounted one. Other runtimes get a
/// path.
fn part_of(whole: &Path, part: &str, is_external: bool) -> Result<(PathBuf, Option<String>)> {
    if part.is_empty() {
        return Ok((whole.to_owned(), None));
    }
    let found = paths::resolve(whole, part)?;
    Ok(match is_external {
        true => (found, None),
        false => (whole.to_owned(), Some(paths::option(part))),
    })
}

/// The propagation of the container's root. Shared mounts need a root that permits propagation. Where nothing
/// is set, mounts in memory keep what they were given.
pub(super) fn rootfs_propagation(record: &Record) -> Option<&'static str> {
    let any = |suffix: &str| {
        record
            .mounts
            .iter()
            .any(|mount| mount.point.propagation.ends_with(suffix))
    };
    let needs = [("shared", "rshared"), ("slave", "rslave")];
    let needed = needs.into_iter().find(|(suffix, _)| any(suffix));
    needed.map(|(_, propagation)| propagation)
}
