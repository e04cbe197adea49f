//! Dockerfiles with their contexts, and what dockerd made of them. A file has several:
//!
//! ```text
//! #### NAME target=STAGE ARGUMENT=value   what it is called, and how it is built
//! FROM …                                  the Dockerfile
//! --- a/b 755                             a file of the context with its mode; then its text
//! --- c d/e f/                            several, whose text is their name; an empty directory
//! --- link -> a/b                         a symbolic link
//! --- x.tar.gz < a d                      an archive of files of the context, packed as its name says
//! ===                                     what comes of it, as `listing` has it
//! ```
//!
//! `␍` at the end of a line of the Dockerfile stands for a carriage return.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use rustix::fs::{AtFlags, CWD, Timespec, Timestamps};

/// When every file of a context was changed.
pub const CONTEXT_TIME: i64 = 1_111_111_111;

#[derive(Debug, Clone, Default)]
pub struct Case {
    pub name: String,
    /// `target` and build arguments.
    pub options: Vec<(String, String)>,
    pub dockerfile: String,
    /// What stands after `---`, and the text below.
    pub files: Vec<(String, String)>,
    /// What stands below `===`.
    pub expected: Vec<String>,
}

/// Reads all cases of a file.
pub fn read(text: &str) -> Vec<Case> {
    let mut cases: Vec<Case> = Vec::new();
    let mut part = "";
    for line in text.lines() {
        if let Some(head) = line.strip_prefix("#### ") {
            let mut words = head.split(' ').map(str::to_owned);
            let name = words.next().unwrap_or_default();
            let options = words.filter_map(|word| {
                let (key, value) = word.split_once('=')?;
                Some((key.to_owned(), value.to_owned()))
            });
            cases.push(Case {
                name,
                options: options.collect(),
                ..Case::default()
            });
            part = "";
            continue;
        }
        let case = cases.last_mut().expect("a case begins with its name");
        match (part, line.split_at_checked(4)) {
            (_, Some(("--- ", words))) if part != "===" => {
                case.files.push((words.to_owned(), String::new()));
                part = "---";
            }
            _ if line == "===" => part = "===",
            ("===", _) => case.expected.push(line.to_owned()),
            ("---", _) => {
                let (_, text) = case.files.last_mut().expect("a file");
                *text += line;
                text.push('\n');
            }
            _ => {
                case.dockerfile += line;
                case.dockerfile.push('\n');
            }
        }
    }
    cases
}

impl Case {
    /// The Dockerfile as it is built.
    pub fn dockerfile(&self) -> String {
        self.dockerfile.replace('␍', "\r")
    }

    /// The case as [`read`] takes it.
    pub fn write(&self) -> String {
        let options = self.options.iter();
        let options: String = options
            .map(|(key, value)| format!(" {key}={value}"))
            .collect();
        let files = self.files.iter();
        let files: String = files
            .map(|(words, text)| format!("--- {words}\n{text}"))
            .collect();
        let expected: String = self
            .expected
            .iter()
            .map(|line| format!("{line}\n"))
            .collect();
        let (name, dockerfile) = (&self.name, &self.dockerfile);
        format!("#### {name}{options}\n{dockerfile}{files}===\n{expected}")
    }

    /// Makes the context.
    pub fn lay_out(&self, dir: &Path) {
        let _ = fs::remove_dir_all(dir);
        fs::create_dir_all(dir).unwrap();
        fs::write(dir.join("Dockerfile"), self.dockerfile()).unwrap();
        for (words, text) in &self.files {
            if let Some((link, target)) = words.split_once(" -> ") {
                make_parent(&dir.join(link));
                symlink(target, dir.join(link)).unwrap();
            } else if let Some((archive, parts)) = words.split_once(" < ") {
                pack(dir, archive, parts);
            } else {
                make(dir, words, text);
            }
        }
        set_times(dir);
    }
}

fn make_parent(path: &Path) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
}

fn make(dir: &Path, words: &str, text: &str) {
    let mut last = dir.to_owned();
    for word in words.split(' ') {
        if let Ok(mode) = u32::from_str_radix(word, 8) {
            fs::set_permissions(&last, fs::Permissions::from_mode(mode)).unwrap();
            continue;
        }
        last = dir.join(word);
        make_parent(&last);
        if word.ends_with('/') {
            fs::create_dir_all(&last).unwrap();
            continue;
        }
        let own = format!("{word}\n");
        fs::write(&last, if text.is_empty() { &own } else { text }).unwrap();
        fs::set_permissions(&last, fs::Permissions::from_mode(0o644)).unwrap();
    }
}

fn pack(dir: &Path, archive: &str, parts: &str) {
    set_times(dir);
    let mut tar = tar::Builder::new(Vec::new());
    tar.mode(tar::HeaderMode::Complete);
    tar.follow_symlinks(false);
    for part in parts.split(' ') {
        let path = dir.join(part);
        match path.is_dir() {
            true => tar.append_dir_all(part, path).unwrap(),
            false => tar.append_path_with_name(path, part).unwrap(),
        }
    }
    let tar = tar.into_inner().unwrap();
    make_parent(&dir.join(archive));
    fs::write(dir.join(archive), compress(archive, &tar)).unwrap();
}

/// Packs bytes as the name of their file says.
fn compress(name: &str, bytes: &[u8]) -> Vec<u8> {
    let packed = Vec::new();
    match name.rsplit_once('.') {
        Some((_, "gz")) => {
            let mut packer = flate2::write::GzEncoder::new(packed, flate2::Compression::fast());
            packer.write_all(bytes).unwrap();
            packer.finish().unwrap()
        }
        Some((_, "bz2")) => {
            let mut packer = bzip2::write::BzEncoder::new(packed, bzip2::Compression::fast());
            packer.write_all(bytes).unwrap();
            packer.finish().unwrap()
        }
        _ => bytes.to_vec(),
    }
}

/// Sets the times of everything below a directory, and the modes of directories.
fn set_times(dir: &Path) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() && !path.is_symlink() {
            set_times(&path);
        }
        let time = Timespec {
            tv_sec: CONTEXT_TIME,
            tv_nsec: 0,
        };
        let times = Timestamps {
            last_access: time,
            last_modification: time,
        };
        rustix::fs::utimensat(CWD, &path, &times, AtFlags::SYMLINK_NOFOLLOW).unwrap();
    }
}

/// Whether a time is that of a build, not one that came with a file.
pub fn is_now(seconds: i64) -> bool {
    let long_ago = UNIX_EPOCH + Duration::from_secs(1_700_000_000);
    let time = UNIX_EPOCH + Duration::from_secs(u64::try_from(seconds).unwrap_or_default());
    time > long_ago
}
