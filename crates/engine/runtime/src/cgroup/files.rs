//! Files and directories of the cgroup tree.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use skep_files::FileError;

use super::CgroupError;

pub(super) fn write(path: &Path, value: &str) -> Result<(), CgroupError> {
    write_each(path, [value])
}

/// One write is one command to the kernel.
pub(super) fn write_each<'a>(
    path: &Path,
    values: impl IntoIterator<Item = &'a str>,
) -> Result<(), CgroupError> {
    let attempt = || {
        use std::io::Write;
        let mut file = fs::OpenOptions::new().write(true).open(path)?;
        let mut values = values.into_iter();
        values.try_for_each(|value| file.write_all(value.as_bytes()))
    };
    Ok(attempt().map_err(FileError::on("write", path))?)
}

pub(super) fn read(path: &Path) -> Result<String, CgroupError> {
    let text = fs::read_to_string(path).map_err(FileError::on("read", path))?;
    Ok(text.trim_end().to_owned())
}

pub(super) fn collect_pids(dir: &Path, pids: &mut Vec<i32>) -> io::Result<()> {
    let text = match fs::read_to_string(dir.join("cgroup.procs")) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other?,
    };
    pids.extend(
        text.lines()
            .filter_map(|line| line.parse::<i32>().ok())
            .filter(|pid| *pid > 0),
    );
    for child in subdirectories(dir)? {
        collect_pids(&child, pids)?;
    }
    Ok(())
}

pub(super) fn subdirectories(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            found.push(entry.path());
        }
    }
    Ok(found)
}

/// Children first: the container may have made cgroups of its own.
pub(super) fn remove_tree(dir: &Path) -> io::Result<()> {
    match fs::remove_dir(dir) {
        Ok(()) => return Ok(()),
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(_) => {}
    }
    for child in subdirectories(dir)? {
        remove_tree(&child)?;
    }
    fs::remove_dir(dir)
}
