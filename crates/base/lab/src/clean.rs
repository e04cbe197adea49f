//! Finding and removing what a lab leaves: processes, mounts, namespaces, cgroups.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, bail};
use nix::mount::{MntFlags, umount2};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use skep_files::mountinfo;

use crate::link::{ip, outer};
use crate::wait::within;

/// How long killed processes may take to exit.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// Kills everything on a host at once, and removes its mounts and in-memory files.
pub(crate) fn lose_power(dir: &Path, exec_root: &Path, cgroup: &str) -> Result<()> {
    let cgroup = cgroup.trim_start_matches('/');
    end_processes(dir, || members(&cgroups(|name| name == cgroup)))?;
    unmount_all(dir);
    let _ = fs::remove_dir_all(exec_root);
    Ok(())
}

/// Removes everything of a lab but its directory. Failures are reported after the rest was removed.
pub(crate) fn sweep(dir: &Path, name: &str) -> Result<()> {
    let prefix = format!("{name}-");
    let cgroups = || cgroups(|cgroup| cgroup.starts_with(&prefix));
    let ended = end_processes(dir, || members(&cgroups()));
    unmount_all(dir);
    let removed = remove_all(cgroups);
    for space in namespaces(name) {
        let _ = ip(&["netns", "delete", &space]);
    }
    // It may already have been removed together with its peer on the switch.
    let _ = ip(&["link", "delete", &outer(name)]);
    ended?;
    removed?;
    let mounts = mounts(dir).into_iter().map(|at| at.display().to_string());
    let left: Vec<String> = mounts.chain(namespaces(name)).collect();
    match left.is_empty() {
        true => Ok(()),
        false => bail!("leftovers of {name}: {}", left.join(", ")),
    }
}

/// Kills everything in a cgroup, and removes it from every hierarchy.
pub fn end_cgroup(name: &str) -> Result<()> {
    let cgroups = || cgroups(|cgroup| cgroup == name);
    within(END_TIMEOUT, "the processes end", || {
        let left = members(&cgroups());
        kill_all(&left);
        left.is_empty()
            .then_some(())
            .ok_or_else(|| format!("processes {left:?}"))
    })?;
    remove_all(cgroups)
}

/// A cgroup stays busy briefly after its last process exits.
fn remove_all(cgroups: impl Fn() -> Vec<PathBuf>) -> Result<()> {
    within(END_TIMEOUT, "the cgroups go", || {
        for cgroup in cgroups().into_iter().rev() {
            let _ = fs::remove_dir(cgroup);
        }
        match cgroups().as_slice() {
            [] => Ok(()),
            left => Err(format!("{left:?}")),
        }
    })
}

fn kill_all(pids: &[u32]) {
    for pid in pids.iter().filter_map(|pid| i32::try_from(*pid).ok()) {
        // It may have exited by itself.
        let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
    }
}

/// Kills the processes that name a directory, and these members of cgroups, until there are none.
fn end_processes(dir: &Path, members: impl Fn() -> Vec<u32>) -> Result<()> {
    within(END_TIMEOUT, "the processes end", || {
        let left = processes(dir)
            .into_iter()
            .map(|(pid, _)| pid)
            .chain(members())
            .collect::<Vec<_>>();
        kill_all(&left);
        thaw_volumes(dir);
        if left.is_empty() {
            Ok(())
        } else {
            Err(format!("processes {left:?}"))
        }
    })
}

/// Thaws images that a killed daemon left frozen: not even SIGKILL ends a process that writes to one.
fn thaw_volumes(dir: &Path) {
    let mounts = mountinfo::read().unwrap_or_default().into_iter();
    let images = mounts.filter(|it| it.fs_type == "ext4" && it.source.starts_with("/dev/loop"));
    let places = images.map(|it| it.point);
    for place in places.filter(|it| it.starts_with(dir) && it.ends_with("_data")) {
        // Most are not frozen, which `fsfreeze` reports as an error.
        let _ = Command::new("fsfreeze").arg("-u").arg(place).output();
    }
}

/// The lab's network namespaces.
fn namespaces(name: &str) -> Vec<String> {
    let spaces = fs::read_dir("/var/run/netns")
        .into_iter()
        .flatten()
        .flatten();
    spaces
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|space| space.starts_with(&format!("{name}-")))
        .collect()
}

/// Processes whose command line names the lab's directory.
pub(crate) fn processes(dir: &Path) -> Vec<(u32, String)> {
    let needle = dir.to_string_lossy().into_owned();
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries
        .filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok())
        .filter(|pid| *pid != std::process::id())
        .filter_map(|pid| {
            let line = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
            let line = String::from_utf8_lossy(&line).replace('\0', " ");
            line.contains(&needle).then_some((pid, line))
        })
        .collect()
}

/// Unmounts the mounts at a directory and below.
pub fn unmount_all(dir: &Path) {
    for mount in mounts(dir).into_iter().rev() {
        let _ = umount2(&mount, MntFlags::MNT_DETACH);
    }
}

/// Mounts at a directory and below, outermost first.
pub(crate) fn mounts(dir: &Path) -> Vec<PathBuf> {
    let mounts = mountinfo::read().unwrap_or_default();
    let points = mounts.into_iter().map(|it| it.point);
    points.filter(|path| path.starts_with(dir)).collect()
}

/// Cgroups of these names with those below them, in every hierarchy, outermost first.
pub(crate) fn cgroups(is_meant: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let mut roots = vec![PathBuf::from("/sys/fs/cgroup")];
    roots.extend(
        fs::read_dir("/sys/fs/cgroup")
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path()),
    );
    let mut found = Vec::new();
    for root in roots {
        for entry in fs::read_dir(root).into_iter().flatten().flatten() {
            if is_meant(&entry.file_name().to_string_lossy()) {
                below(&entry.path(), &mut found);
            }
        }
    }
    found
}

fn below(dir: &Path, found: &mut Vec<PathBuf>) {
    found.push(dir.to_owned());
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        if entry.path().is_dir() {
            below(&entry.path(), found);
        }
    }
}

fn members(cgroups: &[PathBuf]) -> Vec<u32> {
    cgroups
        .iter()
        .filter_map(|cgroup| fs::read_to_string(cgroup.join("cgroup.procs")).ok())
        .flat_map(|text| {
            text.lines()
                .filter_map(|line| line.parse().ok())
                .collect::<Vec<_>>()
        })
        .collect()
}
