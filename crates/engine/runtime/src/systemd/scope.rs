//! Scopes: units for processes that systemd has not started.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use skep_async::Backoff;
use skep_dbus::{BusError, Object, Value};
use skep_files::mountinfo::{self, Mount};

use super::{NAME, connect, runs_here, unit_of};

const MANAGER: Object<'static> = Object {
    name: NAME,
    path: "/org/freedesktop/systemd1",
    interface: "org.freedesktop.systemd1.Manager",
};

/// How long a scope may take to begin, and one of the same name to be gone.
const SCOPE_START_TIMEOUT: Duration = Duration::from_secs(10);
/// The end of the name of the scope that the shims of a daemon are in.
const SHIM_SCOPE_SUFFIX: &str = "-shims.scope";

/// A scope that is to be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Scope {
    /// The slice that it is in.
    pub slice: String,
    /// Its name, which ends in `.scope`.
    pub unit: String,
}

impl Scope {
    /// Where its cgroup is: `a-b.slice` is in `a.slice`.
    pub fn directory(&self) -> PathBuf {
        slice_directory(&self.slice).join(&self.unit)
    }

    /// Starts it with one process. The subtree below its cgroup is delegated to skep.
    pub fn start(&self, pid: i32) -> Result<(), BusError> {
        let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let daemon = unit_of(&own).map(daemon_of);
        let description = self.unit.trim_end_matches(".scope");
        let pid_value = Value::Array("u".to_owned(), vec![pid.unsigned_abs().into()]);
        let mut properties = vec![
            ("Description", description.into()),
            ("Slice", self.slice.as_str().into()),
            ("PIDs", pid_value),
            ("Delegate", true.into()),
            ("TasksMax", u64::MAX.into()),
            // The daemon ends containers when the host goes down; only then systemd may.
            ("DefaultDependencies", false.into()),
        ];
        properties.extend(daemon.map(|daemon| ("Before", Value::texts([daemon]))));
        let arguments = [
            self.unit.as_str().into(),
            "replace".into(),
            Value::properties(properties),
            Value::Array("(sa(sv))".to_owned(), Vec::new()),
        ];
        let deadline = Instant::now() + SCOPE_START_TIMEOUT;
        let mut bus = connect()?;
        while let Err(error) = bus.call(&MANAGER, "StartTransientUnit", &arguments) {
            let is_taken =
                matches!(&error, BusError::Refused { name, .. } if name.ends_with(".UnitExists"));
            if !is_taken || Instant::now() > deadline {
                return Err(error);
            }
            // The previous run's scope is about to disappear, unless it failed.
            let _ = bus.call(&MANAGER, "ResetFailedUnit", &[self.unit.as_str().into()]);
            std::thread::sleep(Duration::from_millis(5));
        }
        self.wait_for(pid, deadline)
    }

    fn wait_for(&self, pid: i32, deadline: Instant) -> Result<(), BusError> {
        let path = format!("/proc/{pid}/cgroup");
        let mut pauses = Backoff::polling(Duration::from_micros(100), Duration::from_millis(10));
        while unit_of(&fs::read_to_string(&path)?) != Some(&self.unit) {
            if Instant::now() > deadline {
                let text = format!("{} did not start", self.unit);
                return Err(std::io::Error::new(std::io::ErrorKind::TimedOut, text).into());
            }
            std::thread::sleep(pauses.next_delay());
        }
        Ok(())
    }
}

/// Sets the weights of a running unit. They apply among the units of its slice, which a child cgroup cannot
/// influence.
pub(crate) fn set_weights(unit: &str, weights: &[(&str, u64)]) -> Result<(), BusError> {
    let weights = weights
        .iter()
        .map(|(name, weight)| (*name, Value::from(*weight)));
    // The second argument: until the next boot.
    let arguments = [unit.into(), true.into(), Value::properties(weights)];
    let set = connect()?.call(&MANAGER, "SetUnitProperties", &arguments);
    set.map(drop)
}

/// `a-b-c.slice` is `a.slice/a-b.slice/a-b-c.slice`, and `-.slice` the root.
fn slice_directory(slice: &str) -> PathBuf {
    let name = slice.strip_suffix(".slice").unwrap_or(slice);
    let ends = name.match_indices('-').map(|(at, _)| at);
    let parents = ends.chain([name.len()]).map(|end| &name[..end]);
    let parents = parents.filter(|name| !name.trim_matches('-').is_empty());
    parents.map(|name| format!("{name}.slice")).collect()
}

/// The service of the daemon, for its own processes and for its shims.
fn daemon_of(unit: &str) -> String {
    match unit.strip_suffix(SHIM_SCOPE_SUFFIX) {
        Some(name) => format!("{name}.service"),
        None => unit.to_owned(),
    }
}

/// Takes a process that is to outlive the daemon out of the daemon's service: systemd counts what a
/// service leaves behind, and complains at its next start. Nothing is lost where that fails.
pub(crate) fn leave_service(pid: i32) {
    let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let service = unit_of(&own).and_then(|unit| unit.strip_suffix(".service"));
    let Some(service) = service.filter(|_| runs_here()) else {
        return;
    };
    let scope = Scope {
        slice: "system.slice".to_owned(),
        unit: format!("{service}{SHIM_SCOPE_SUFFIX}"),
    };
    // It is there while shims of an earlier daemon are.
    if join(&scope.directory(), pid).is_none() {
        let _ = scope.start(pid);
    }
}

/// Moves a process to a cgroup of systemd's hierarchy.
fn join(directory: &Path, pid: i32) -> Option<()> {
    let mounts = mountinfo::read().ok()?;
    let named = |mount: &&Mount| {
        let mut options = mount.super_options.split(',');
        mount.fs_type == "cgroup" && options.any(|option| option == "name=systemd")
    };
    let unified = |mount: &&Mount| mount.fs_type == "cgroup2";
    let mount = mounts.iter().find(named);
    let mount = mount.or_else(|| mounts.iter().find(unified))?;
    let members = mount.point.join(directory).join("cgroup.procs");
    fs::write(members, pid.to_string()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slice_lies_in_those_that_its_name_tells() {
        let check = |slice: &str, path: &str| {
            assert_eq!(slice_directory(slice), Path::new(path), "{slice}");
        };
        check("system.slice", "system.slice");
        check("a-b.slice", "a.slice/a-b.slice");
        check("a-b-c.slice", "a.slice/a-b.slice/a-b-c.slice");
        check("-.slice", "");
    }

    #[test]
    fn shims_tell_whose_they_are() {
        assert_eq!(daemon_of("skep-shims.scope"), "skep.service");
        assert_eq!(daemon_of("skep.service"), "skep.service");
    }
}
