//! What an image is, in short lines: each file that its base does not have so, then its configuration.
//!
//! ```text
//! /app/ 700 1000:1000          mode and owner, unless they are 755 (644 for a file) and 0:0
//! /app/a.js c "text\n"         c: from the context, b: from the base; without either, made by a step
//! /app/l -> a.js               a symbolic link
//! /app/b.js = /app/a.js        another name of the same file
//! /app/web +cap program        has capabilities
//! - /etc/group                 gone
//! config {…}
//! history DIGEST               of its lines
//! ```

use std::collections::{BTreeMap, HashMap};
use std::io::Read;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt};

use rustix::fs as rfs;
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};
use skep_image::layered_root::{LayeredEntry, LayeredRoot};
use tar::EntryType;

use super::case::{CONTEXT_TIME, is_now};

/// So much of a text is shown.
const SHOWN: usize = 48;
const PATH: &str = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

pub type Files = BTreeMap<String, String>;

/// One file, however it was found.
struct Item {
    kind: char,
    mode: u32,
    owner: (u64, u64),
    time: i64,
    has_capabilities: bool,
    /// What tells it from other files: names of one file share it.
    inode: String,
    body: String,
}

fn shown(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) if text.len() <= SHOWN => format!("{text:?}"),
        Ok(_) => format!("#{}", &hex::encode(Sha256::digest(bytes))[..8]),
        // Each host has its own busybox.
        Err(_) => "program".to_owned(),
    }
}

fn lines(items: BTreeMap<String, Item>) -> Files {
    let mut first: HashMap<String, String> = HashMap::new();
    let line = |(path, item): (String, Item)| {
        let slash = if item.kind == 'd' { "/" } else { "" };
        let mut words = vec![format!("{path}{slash}")];
        let usual = if item.kind == 'd' { 0o755 } else { 0o644 };
        if item.mode != usual && item.kind != 'l' {
            words.push(format!("{:o}", item.mode));
        }
        if item.owner != (0, 0) {
            words.push(format!("{}:{}", item.owner.0, item.owner.1));
        }
        if item.has_capabilities {
            words.push("+cap".to_owned());
        }
        match item.time {
            CONTEXT_TIME => words.push("c".to_owned()),
            0 => words.push("b".to_owned()),
            time if is_now(time) => {}
            time => words.push(time.to_string()),
        }
        match first.get(&item.inode) {
            Some(other) if item.kind == 'f' => words.push(format!("= {other}")),
            _ if !item.body.is_empty() => words.push(item.body),
            _ => {}
        }
        first.entry(item.inode).or_insert(path.clone());
        (path, words.join(" "))
    };
    items.into_iter().map(line).collect()
}

/// The files of an archive.
pub fn of_archive(archive: impl Read) -> Files {
    let mut items: BTreeMap<String, Item> = BTreeMap::new();
    let mut archive = tar::Archive::new(archive);
    for entry in archive.entries().unwrap() {
        let mut entry = entry.unwrap();
        let path = entry.path().unwrap().display().to_string();
        let path = format!("/{}", path.trim_matches('/'));
        let header = entry.header().clone();
        let has_capabilities = entry.pax_extensions().unwrap().is_some_and(|mut pairs| {
            pairs.any(|pair| pair.unwrap().key() == Ok("SCHILY.xattr.security.capability"))
        });
        let target = entry.link_name().unwrap();
        let target = target.map(|target| target.display().to_string());
        let (mut inode, mut bytes) = (path.clone(), Vec::new());
        let (kind, body) = match header.entry_type() {
            EntryType::Directory => ('d', String::new()),
            EntryType::Symlink => ('l', format!("-> {}", target.unwrap())),
            EntryType::Link => {
                inode = format!("/{}", target.unwrap().trim_start_matches('/'));
                ('f', String::new())
            }
            EntryType::Regular => {
                entry.read_to_end(&mut bytes).unwrap();
                ('f', shown(&bytes))
            }
            EntryType::Fifo => ('?', "pipe".to_owned()),
            EntryType::Char => {
                let (major, minor) = (header.device_major(), header.device_minor());
                let [major, minor] = [major, minor].map(|number| number.unwrap().unwrap());
                ('?', format!("device {major}:{minor}"))
            }
            other => ('?', format!("{other:?}")),
        };
        // A name of a file that came before has its text.
        let body = match items.get(&inode) {
            Some(other) if body.is_empty() && kind == 'f' => other.body.clone(),
            _ => body,
        };
        let item = Item {
            kind,
            mode: header.mode().unwrap() & 0o7777,
            owner: (header.uid().unwrap(), header.gid().unwrap()),
            time: i64::try_from(header.mtime().unwrap()).unwrap(),
            has_capabilities,
            inode,
            body,
        };
        items.insert(path, item);
    }
    items.remove("/");
    lines(items)
}

/// The files of an image's layers.
pub fn of_layers(root: &LayeredRoot) -> Files {
    let mut items = BTreeMap::new();
    let mut todo = vec![root.root()];
    while let Some(dir) = todo.pop() {
        for child in dir.children().unwrap().into_values() {
            let item = of_entry(&child);
            items.insert(child.path.display().to_string(), item);
            if child.is_dir() {
                todo.push(child);
            }
        }
    }
    lines(items)
}

fn of_entry(entry: &LayeredEntry) -> Item {
    let meta = std::fs::symlink_metadata(entry.top()).unwrap();
    let (kind, body) = if meta.is_dir() {
        ('d', String::new())
    } else if meta.is_symlink() {
        let target = std::fs::read_link(entry.top()).unwrap();
        ('l', format!("-> {}", target.display()))
    } else if meta.is_file() {
        ('f', shown(&std::fs::read(entry.top()).unwrap()))
    } else if meta.file_type().is_fifo() {
        ('?', "pipe".to_owned())
    } else {
        let (major, minor) = (rfs::major(meta.rdev()), rfs::minor(meta.rdev()));
        ('?', format!("device {major}:{minor}"))
    };
    Item {
        kind,
        mode: meta.mode() & 0o7777,
        owner: (meta.uid().into(), meta.gid().into()),
        time: meta.mtime(),
        has_capabilities: rfs::lgetxattr(entry.top(), "security.capability", &mut [0; 64][..])
            .is_ok(),
        inode: format!("{}:{}", meta.dev(), meta.ino()),
        body,
    }
}

/// What differs from the base. Places of mounts change the time of their directory with dockerd, so a directory
/// with nothing but a new time counts as the same.
pub fn changes(base: &Files, files: &Files) -> Vec<String> {
    let is_new = |(path, line): &(&String, &String)| {
        let old = base.get(*path);
        old.is_none_or(|old| old != *line && old.strip_suffix(" b") != Some(line.as_str()))
    };
    let new = files.iter().filter(is_new).map(|(_, line)| line.clone());
    // With a directory goes all that is in it.
    let is_gone = |path: &str| base.contains_key(path) && !files.contains_key(path);
    let parent = |path: &str| {
        path.rsplit_once('/')
            .map_or(String::new(), |(dir, _)| dir.to_owned())
    };
    let gone = base
        .keys()
        .filter(|path| is_gone(path) && !is_gone(&parent(path)));
    new.chain(gone.map(|path| format!("- {path}"))).collect()
}

/// What an image's configuration says, without what every image has.
pub fn configuration(image: &Value) -> Vec<String> {
    let mut config = sorted(&image["config"]);
    if let Some(map) = config.as_object_mut() {
        if let Some(env) = map.get_mut("Env").and_then(Value::as_array_mut) {
            env.retain(|pair| pair != PATH);
        }
        map.retain(|_, value| !matches!(value, Value::Null) && *value != serde_json::json!([]));
    }
    let history = image["history"].as_array().into_iter().flatten();
    let history = history.filter_map(|entry| {
        let text = entry["created_by"]
            .as_str()
            .filter(|text| !text.is_empty())?;
        Some(format!("{text}|{}\n", entry["empty_layer"] == true))
    });
    let history: String = history.collect();
    if std::env::var_os("SKEP_HISTORY").is_some() {
        eprintln!("{history}");
    }
    let history = &hex::encode(Sha256::digest(history))[..8];
    let mut lines_found = vec![format!("config {config}"), format!("history {history}")];
    if let Some(author) = image["author"].as_str().filter(|author| !author.is_empty()) {
        lines_found.push(format!("author {author}"));
    }
    lines_found
}

fn sorted(value: &Value) -> Value {
    match value {
        Value::Object(map) => {
            let mut pairs: Vec<_> = map.iter().collect();
            pairs.sort_by_key(|(key, _)| key.as_str());
            let pairs = pairs.into_iter();
            Value::Object(Map::from_iter(
                pairs.map(|(key, value)| (key.clone(), sorted(value))),
            ))
        }
        other => other.clone(),
    }
}
