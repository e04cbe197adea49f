//! Parses Linux's mount table, `/proc/PID/mountinfo` (see proc_pid_mountinfo(5)).

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use crate::FileError;

/// A line of the mount table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Mount {
    pub id: u32,
    pub parent: u32,
    /// `major:minor`.
    pub device: String,
    /// The directory of the file system that is mounted.
    pub root: PathBuf,
    pub point: PathBuf,
    pub is_shared: bool,
    pub is_slave: bool,
    pub fs_type: String,
    pub source: String,
    /// The superblock's options, separated by commas.
    pub super_options: String,
}

/// The mounts of this process, in the kernel's order.
pub fn read() -> Result<Vec<Mount>, FileError> {
    let path = "/proc/self/mountinfo";
    let table = std::fs::read(path).map_err(FileError::on("read", path))?;
    Ok(parse(&table))
}

/// Takes bytes, because paths need not be UTF-8.
pub fn parse(table: &[u8]) -> Vec<Mount> {
    let lines = table.split(|byte| *byte == b'\n');
    lines.filter_map(parse_line).collect()
}

fn parse_line(line: &[u8]) -> Option<Mount> {
    let text = |field: &[u8]| String::from_utf8_lossy(field).into_owned();
    let path = |field: &[u8]| PathBuf::from(OsString::from_vec(unescape(field)));
    let mut fields = line.split(|byte| *byte == b' ');
    let mut mount = Mount {
        id: text(fields.next()?).parse().ok()?,
        parent: text(fields.next()?).parse().ok()?,
        device: text(fields.next()?),
        root: path(fields.next()?),
        point: path(fields.next()?),
        ..Mount::default()
    };
    // The mount options are followed by optional fields, up to a hyphen.
    for field in fields.by_ref().skip(1).take_while(|it| *it != b"-") {
        mount.is_shared |= field.starts_with(b"shared:");
        mount.is_slave |= field.starts_with(b"master:");
    }
    mount.fs_type = text(fields.next().unwrap_or_default());
    mount.source = text(&unescape(fields.next().unwrap_or_default()));
    mount.super_options = text(fields.next().unwrap_or_default());
    Some(mount)
}

/// The kernel writes spaces, tabs, line ends and backslashes as a backslash with three octal digits.
fn unescape(mut escaped: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(escaped.len());
    while let Some((&first, rest)) = escaped.split_first() {
        let digits = rest.get(..3).and_then(|it| std::str::from_utf8(it).ok());
        let code = digits.and_then(|it| u8::from_str_radix(it, 8).ok());
        match (first, code) {
            (b'\\', Some(code)) => {
                bytes.push(code);
                escaped = &rest[3..];
            }
            _ => {
                bytes.push(first);
                escaped = rest;
            }
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn mountinfo_lines_are_read() {
        let line = b"36 35 98:0 /a\\040b /mnt/x\\134y rw,noatime master:1 shared:7 - cgroup cgroup rw,cpu,cpuacct";
        let expected = Mount {
            id: 36,
            parent: 35,
            device: "98:0".into(),
            root: "/a b".into(),
            point: "/mnt/x\\y".into(),
            is_shared: true,
            is_slave: true,
            fs_type: "cgroup".into(),
            source: "cgroup".into(),
            super_options: "rw,cpu,cpuacct".into(),
        };
        assert_eq!(parse(line), [expected]);
    }

    #[test]
    fn mount_points_are_unescaped() {
        let table = b"22 1 254:0 / / rw - ext4 /dev/vda rw\n\
                      30 22 0:5 / /srv/a\\040b\\134c rw shared:7 - tmpfs tmpfs rw\n";
        let points: Vec<PathBuf> = parse(table).into_iter().map(|it| it.point).collect();
        assert_eq!(points, [Path::new("/"), Path::new("/srv/a b\\c")]);
    }

    #[test]
    fn a_path_may_be_invalid_utf8_and_a_source_empty() {
        let mount = parse_line(b"30 22 0:5 / /\xff rw - tmpfs  rw").unwrap();
        assert_eq!(mount.point.as_os_str().as_encoded_bytes(), b"/\xff");
        assert_eq!(mount.super_options, "rw");
    }
}
