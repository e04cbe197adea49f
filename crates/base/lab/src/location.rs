//! The name, directory and addresses of a lab. They are recorded in `/run/skep-labs` while the lab
//! exists.
//!
//! The process that owns the lab locks the record. An unlocked record belongs to a lab whose process
//! was killed, and the next lab removes what is left of it.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::clean;
use crate::link::NETWORK;

const RECORDS: &str = "/run/skep-labs";
/// Locked while records are made and read.
const LOCK: &str = "lock";
const PREFIX: &str = "skep-lab-";
/// Third bytes of addresses that this machine itself reaches; each such lab has its own.
const REACHABLE: std::ops::RangeInclusive<u8> = 77..=250;

/// The name, directory and addresses of a lab.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LabLocation {
    /// What names of its namespaces, cgroups and interfaces begin with.
    pub name: String,
    pub dir: PathBuf,
    /// Third byte of its hosts' addresses.
    pub subnet: u8,
}

/// A lab's location that this process owns. Everything there is removed when this is dropped.
#[derive(Debug)]
pub struct HeldLocation {
    location: LabLocation,
    is_clear: bool,
    _lock: File,
}

impl LabLocation {
    /// Takes a new location. If this machine is to reach the hosts, their addresses are not in use elsewhere.
    pub fn take(is_reachable: bool) -> Result<HeldLocation> {
        if !nix::unistd::geteuid().is_root() {
            bail!("hosts are network namespaces, which only root can create: run as root");
        }
        let _records = lock_records()?;
        let subnet = match is_reachable {
            true => free_subnet()?,
            false => 0,
        };
        let dir = tempfile::Builder::new().prefix(PREFIX).tempdir()?.keep();
        let location = LabLocation {
            name: name_of(&dir).context("a directory without a name")?,
            dir,
            subnet,
        };
        let text = format!("{}\n{subnet}\n", location.dir.display());
        let record = location.record();
        let lock = File::create_new(&record)
            .and_then(|file| file.lock().map(|()| file))
            .and_then(|file| fs::write(&record, text).map(|()| file))
            .with_context(|| format!("write {}", record.display()))?;
        Ok(HeldLocation {
            location,
            is_clear: false,
            _lock: lock,
        })
    }

    /// The location with these files, which another process owns.
    pub fn at(dir: &Path) -> Result<Self> {
        name_of(dir)
            .and_then(|name| Self::read(&Path::new(RECORDS).join(name)))
            .with_context(|| format!("{} is not a lab's directory", dir.display()))
    }

    fn record(&self) -> PathBuf {
        Path::new(RECORDS).join(&self.name)
    }

    /// Reads a record; `None` if it is incomplete.
    fn read(record: &Path) -> Option<Self> {
        let text = fs::read_to_string(record).ok()?;
        let (dir, subnet) = text.strip_suffix('\n')?.split_once('\n')?;
        let dir = PathBuf::from(dir);
        // The cleanup relies on both the name and the directory, so both must belong to a lab.
        let name = name_of(&dir).filter(|name| record.file_name() == Some(name.as_ref()))?;
        Some(Self {
            name,
            dir,
            subnet: subnet.parse().ok()?,
        })
    }
}

impl HeldLocation {
    pub fn location(&self) -> &LabLocation {
        &self.location
    }

    /// Removes everything at the location, and reports what could not be removed. `SKEP_KEEP` keeps the files.
    pub fn clear(&mut self) -> Result<()> {
        if std::mem::replace(&mut self.is_clear, true) {
            return Ok(());
        }
        let is_kept = std::env::var_os("SKEP_KEEP").is_some();
        if is_kept {
            eprintln!("kept: {}", self.location.dir.display());
        }
        clear(&self.location, is_kept)
    }
}

impl Drop for HeldLocation {
    fn drop(&mut self) {
        match self.clear() {
            Ok(()) => {}
            Err(left) if std::thread::panicking() => eprintln!("{left:#}"),
            Err(left) => panic!("{left:#}"),
        }
    }
}

/// Removes the leftovers of labs whose processes were killed. Returns their names.
pub fn sweep_killed() -> Result<Vec<String>> {
    let mut killed = Vec::new();
    {
        let _records = lock_records()?;
        for entry in fs::read_dir(RECORDS)?.flatten() {
            let record = entry.path();
            if entry.file_name() == LOCK {
                continue;
            }
            let lock = File::open(&record)?;
            match lock.try_lock() {
                Ok(()) => {}
                Err(TryLockError::WouldBlock) => continue,
                Err(TryLockError::Error(error)) => return Err(error.into()),
            }
            match LabLocation::read(&record) {
                // Hold its lock until it is removed, so that only one process removes it.
                Some(location) => killed.push((location, lock)),
                None => fs::remove_file(&record)?,
            }
        }
    }
    // A lab that cannot be removed does not block the removal of the others.
    let stay: Vec<String> = killed
        .iter()
        .filter_map(|(location, _)| clear(location, false).err())
        .map(|error| format!("{error:#}"))
        .collect();
    if !stay.is_empty() {
        bail!("{}", stay.join("; "));
    }
    Ok(killed
        .into_iter()
        .map(|(location, _)| location.name)
        .collect())
}

fn clear(location: &LabLocation, is_kept: bool) -> Result<()> {
    clean::sweep(&location.dir, &location.name)?;
    if !is_kept && location.dir.exists() {
        fs::remove_dir_all(&location.dir)
            .with_context(|| format!("remove {}", location.dir.display()))?;
    }
    // Remove this last: until then the next lab can find the leftovers. A sweep that has listed it must still find it.
    let _records = lock_records()?;
    fs::remove_file(location.record())
        .with_context(|| format!("remove {}", location.record().display()))
}

fn lock_records() -> Result<File> {
    fs::create_dir_all(RECORDS).with_context(|| format!("create {RECORDS}"))?;
    let file = File::create(Path::new(RECORDS).join(LOCK))?;
    file.lock()?;
    Ok(file)
}

/// `skep` and the random part of the directory's name.
fn name_of(dir: &Path) -> Option<String> {
    let tag = dir.file_name()?.to_str()?.strip_prefix(PREFIX)?;
    (!tag.is_empty()).then(|| format!("skep{}", tag.to_lowercase()))
}

/// Addresses that no running lab uses, and to which this machine has no route.
fn free_subnet() -> Result<u8> {
    let routes = fs::read_to_string("/proc/net/route").context("read the machine's routes")?;
    let records = fs::read_dir(RECORDS)?.flatten();
    let taken: Vec<u8> = records
        .filter_map(|entry| Some(LabLocation::read(&entry.path())?.subnet))
        .collect();
    REACHABLE
        .into_iter()
        .find(|subnet| !taken.contains(subnet) && !is_routed(&routes, *subnet))
        .context("no range of addresses is free for the hosts")
}

/// Whether the kernel's table of routes has one into a subnet. The second column is the destination,
/// in the byte order of the network, printed as a number.
fn is_routed(routes: &str, subnet: u8) -> bool {
    let wanted = [NETWORK[0], NETWORK[1], subnet];
    routes
        .lines()
        .filter_map(|line| line.split_whitespace().nth(1))
        .filter_map(|word| u32::from_str_radix(word, 16).ok())
        .any(|destination| destination.to_ne_bytes()[..3] == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subnet_with_a_route_is_not_free() {
        let destination = u32::from_ne_bytes([198, 18, 77, 0]);
        let routes = format!(
            "Iface\tDestination\tGateway\nskepo\t{destination:08X}\t00000000\neth0\t00000000\t00000000\n"
        );
        assert!(is_routed(&routes, 77));
        assert!(!is_routed(&routes, 78));
    }

    #[test]
    fn a_record_that_is_not_a_labs_names_nothing_to_remove() {
        let dir = tempfile::tempdir().unwrap();
        let check = |name: &str, text: &str| {
            let record = dir.path().join(name);
            fs::write(&record, text).unwrap();
            LabLocation::read(&record)
        };
        let good = check("skepabc", "/tmp/skep-lab-aBc\n77\n").unwrap();
        assert_eq!((good.name.as_str(), good.subnet), ("skepabc", 77));
        for (name, text) in [
            ("skepabc", ""),
            ("skepabc", "/tmp/skep-lab-aBc"),
            ("skepabc", "/\n77\n"),
            ("skepabc", "/tmp/skep-lab-other\n77\n"),
            ("skep", "/tmp/skep-lab-\n77\n"),
        ] {
            assert_eq!(check(name, text), None, "{name} {text:?}");
        }
    }
}
