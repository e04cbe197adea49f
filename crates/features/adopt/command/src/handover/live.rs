//! [`LiveContainer`]: a container that keeps running without dockerd (`live-restore`), and how to stop it.

use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fd::OwnedFd;
use rustix::io::Errno;
use rustix::mount::{UnmountFlags, unmount};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use skep_files::FileError;

use crate::error::{AdoptError, Result};
use crate::mounts;

/// Docker's default stop timeout.
const STOP_SECONDS: u64 = 10;
/// How long a killed process may take to exit.
const KILL_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct LiveContainer {
    pub id: String,
    /// In each network, by its id.
    pub addresses: Vec<(String, IpAddr)>,
    /// Ids of containers whose network, processes or names it uses.
    pub needs: Vec<String>,
    pub(super) pid: i32,
    pub(super) signal: i32,
    pub(super) stop_seconds: u64,
    /// The network namespace, which dockerd keeps by a mount.
    pub(super) sandbox: PathBuf,
}

impl LiveContainer {
    /// From dockerd's inspect output. `ids` has the ids of all containers by name.
    pub fn of(container: &Value, ids: &BTreeMap<String, String>) -> Self {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (config, host) = (&container["Config"], &container["HostConfig"]);
        let networks = container["NetworkSettings"]["Networks"].as_object();
        let mut addresses = Vec::new();
        for network in networks.into_iter().flat_map(|all| all.values()) {
            for field in ["IPAddress", "GlobalIPv6Address"] {
                if let Ok(address) = text(&network[field]).parse() {
                    addresses.push((text(&network["NetworkID"]), address));
                }
            }
        }
        let modes = ["NetworkMode", "PidMode", "IpcMode"].map(|field| text(&host[field]));
        let joined = modes
            .iter()
            .filter_map(|mode| mode.strip_prefix("container:"));
        let links = host["Links"].as_array().into_iter().flatten();
        let linked =
            links.filter_map(|link| link.as_str()?.trim_start_matches('/').split(':').next());
        let id_of = |name: &str| ids.get(name).cloned().unwrap_or_else(|| name.to_owned());
        let signal = text(&config["StopSignal"]);
        Self {
            id: text(&container["Id"]),
            addresses,
            needs: joined.chain(linked).map(id_of).collect(),
            pid: container["State"]["Pid"]
                .as_i64()
                .and_then(|pid| i32::try_from(pid).ok())
                .unwrap_or(0),
            signal: skep_engine::signal_number(&signal).unwrap_or(Signal::TERM.as_raw()),
            stop_seconds: config["StopTimeout"].as_u64().unwrap_or(STOP_SECONDS),
            sandbox: text(&container["NetworkSettings"]["SandboxKey"]).into(),
        }
    }

    /// Its first process, if that runs.
    fn process(&self) -> Option<OwnedFd> {
        let handle = pidfd_open(Pid::from_raw(self.pid)?, PidfdFlags::empty()).ok()?;
        // Its pid may have been reused.
        self.has(self.pid).then_some(handle)
    }

    pub fn is_alive(&self) -> bool {
        self.process().is_some()
    }

    /// Whether a process that has not exited belongs to it.
    fn has(&self, pid: i32) -> bool {
        let groups = fs::read_to_string(format!("/proc/{pid}/cgroup"));
        groups.is_ok_and(|groups| groups.contains(&self.id))
            && fs::read_link(format!("/proc/{pid}/exe")).is_ok()
    }

    /// Stops it as `docker stop` does, and releases what dockerd keeps for it in the kernel.
    pub fn end(&self) -> Result<()> {
        if let Some(process) = self.process() {
            let shim = parent(self.pid).filter(|shim| is_shim(*shim));
            let groups = groups(self.pid);
            let signal = Signal::from_named_raw(self.signal).unwrap_or(Signal::TERM);
            // It may be exiting right now.
            let _ = pidfd_send_signal(&process, signal);
            if !has_ended(&process, Duration::from_secs(self.stop_seconds))? {
                let _ = pidfd_send_signal(&process, Signal::KILL);
                has_ended(&process, KILL_TIMEOUT)?;
            }
            self.end_rest()?;
            // The shim would wait for containerd, which exited with dockerd, or supervise a container that is gone.
            if let Some(shim) = shim.and_then(Pid::from_raw) {
                let _ = kill_process(shim, Signal::KILL);
            }
            for group in groups {
                // containerd does it where it runs.
                let _ = fs::remove_dir(group);
            }
        }
        self.release()
    }

    /// Kills processes that outlive the first one, as in a container with the host's PID namespace.
    fn end_rest(&self) -> Result<()> {
        let begun = Instant::now();
        loop {
            let processes = fs::read_dir("/proc").map_err(FileError::on("read", "/proc"))?;
            let numbers = processes
                .flatten()
                .filter_map(|it| it.file_name().to_str()?.parse().ok());
            let left: Vec<i32> = numbers.filter(|pid| self.has(*pid)).collect();
            if left.is_empty() {
                return Ok(());
            }
            if begun.elapsed() > KILL_TIMEOUT {
                let why = format!("Processes of container {} did not exit: {left:?}", self.id);
                return Err(AdoptError::Refused(why));
            }
            for pid in left.into_iter().filter_map(Pid::from_raw) {
                let _ = kill_process(pid, Signal::KILL);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Unmounts its root file system, shared memory and network namespace.
    fn release(&self) -> Result<()> {
        let mut points = mounts::named(&self.id)?;
        points.extend((!self.sandbox.as_os_str().is_empty()).then(|| self.sandbox.clone()));
        for point in points {
            match unmount(&point, UnmountFlags::DETACH) {
                Ok(()) | Err(Errno::INVAL | Errno::NOENT) => {}
                Err(error) => return Err(FileError::on("unmount", point)(error).into()),
            }
        }
        let _ = fs::remove_file(&self.sandbox);
        Ok(())
    }
}

fn has_ended(process: &OwnedFd, within: Duration) -> Result<bool> {
    let begun = Instant::now();
    loop {
        let left = within.saturating_sub(begun.elapsed());
        let left =
            Timespec::try_from(left).map_err(|error| AdoptError::Refused(error.to_string()))?;
        match poll(&mut [PollFd::new(process, PollFlags::IN)], Some(&left)) {
            Ok(count) => return Ok(count > 0),
            Err(Errno::INTR) => {}
            Err(error) => return Err(FileError::on("wait for", "a container")(error).into()),
        }
    }
}

fn parent(pid: i32) -> Option<i32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("PPid:"));
    line?.trim().parse().ok()
}

fn is_shim(pid: i32) -> bool {
    let name = fs::read_to_string(format!("/proc/{pid}/comm"));
    name.is_ok_and(|name| name.starts_with("containerd-shim"))
}

/// Folders of a process's control groups.
fn groups(pid: i32) -> Vec<PathBuf> {
    let text = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    let folder = |line: &str| {
        let mut fields = line.splitn(3, ':').skip(1);
        let controllers = fields.next()?.trim_start_matches("name=");
        let path = fields.next()?.trim_start_matches('/');
        Some(Path::new("/sys/fs/cgroup").join(controllers).join(path))
    };
    text.lines().filter_map(folder).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_dockerd_says_tells_how_to_end_it() {
        let ids = BTreeMap::from([("web".to_owned(), "w1".to_owned())]);
        let container = json!({
            "Id": "c1",
            "State": {"Pid": 4711},
            "Config": {"StopSignal": "SIGQUIT", "StopTimeout": 3},
            "HostConfig": {"NetworkMode": "container:w2", "PidMode": "", "Links": ["/web:/c1/front"]},
            "NetworkSettings": {"SandboxKey": "/run/docker/netns/1", "Networks": {
                "bridge": {"NetworkID": "n1", "IPAddress": "172.17.0.2", "GlobalIPv6Address": ""}}},
        });
        let live = LiveContainer::of(&container, &ids);
        assert_eq!((live.pid, live.signal, live.stop_seconds), (4711, 3, 3));
        assert_eq!(live.needs, ["w2", "w1"]);
        assert_eq!(
            live.addresses,
            [("n1".to_owned(), "172.17.0.2".parse().unwrap())]
        );
        assert!(!live.is_alive());
        let plain = LiveContainer::of(&json!({"Id": "c2"}), &ids);
        assert_eq!((plain.signal, plain.stop_seconds), (15, STOP_SECONDS));
    }
}
