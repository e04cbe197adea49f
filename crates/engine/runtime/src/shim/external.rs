//! Another OCI runtime (`--runtime runc`), driven by its command line.
//!
//! The shim enters a mount namespace of its own and mounts the overlay there, for such a runtime finds
//! its root file system mounted. The runtime's processes become the shim's children as it is their
//! sub-reaper.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::Deserialize;

use super::console_socket::ConsoleSocket;
use super::protocol::{Exec, Refusal, RefusalKind};
use super::run::{PreparedContainer, own_pid};
use super::spec::{ExternalRuntime, files};
use super::state::load_json;
use super::streams::{PipedStreams, ProcessEnds, Streams};
use super::{ShimSpec, ShimState};
use crate::cgroup::Cgroup;
use crate::container::prepare_rootfs;
use crate::open_files;
use crate::sys::{privilege, proc};

/// The parts of `config.json` that the shim itself needs.
#[derive(Debug, Deserialize)]
struct Config {
    root: Root,
    linux: Linux,
}

#[derive(Debug, Deserialize)]
struct Root {
    path: PathBuf,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Linux {
    cgroups_path: Option<PathBuf>,
}

fn refusal(message: String) -> Refusal {
    Refusal {
        kind: RefusalKind::Create,
        message,
    }
}

/// One call of the runtime, in a bundle directory.
struct RuntimeCall<'a> {
    runtime: &'a ExternalRuntime,
    dir: &'a Path,
}

impl RuntimeCall<'_> {
    fn command(&self) -> Command {
        let mut command = Command::new(&self.runtime.program);
        command
            .args(&self.runtime.args)
            .arg("--root")
            .arg(&self.runtime.root)
            .arg("--log")
            .arg(self.log())
            .args(["--log-format", "json"])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        command
    }

    fn log(&self) -> PathBuf {
        self.dir.join("runtime.log")
    }

    /// Runs to the end; what the runtime logged as its error otherwise.
    fn run(&self, command: &mut Command) -> Result<(), String> {
        let status = open_files::with_original_limit(|| command.status())
            .map_err(std::io::Error::from)
            .flatten()
            .map_err(|e| format!("run {}: {e}", self.runtime.program.display()))?;
        let error = self.last_error();
        let _ = fs::remove_file(self.log());
        if status.success() {
            Ok(())
        } else {
            Err(error.unwrap_or_else(|| status.to_string()))
        }
    }

    fn last_error(&self) -> Option<String> {
        #[derive(Deserialize)]
        struct Line {
            level: String,
            msg: String,
        }
        let lines = BufReader::new(fs::File::open(self.log()).ok()?)
            .lines()
            .map_while(Result::ok);
        lines
            .filter_map(|l| serde_json::from_str::<Line>(&l).ok())
            .filter(|l| l.level == "error")
            .last()
            .map(|l| l.msg)
    }
}

pub(super) fn create(
    dir: &Path,
    spec: &ShimSpec,
    runtime: &ExternalRuntime,
) -> Result<PreparedContainer, Refusal> {
    let internal = |e: std::io::Error| refusal(format!("shim: {e}"));
    let config: Config = load_json(&dir.join(files::CONFIG)).map_err(|e| refusal(e.to_string()))?;
    privilege::unshare(libc::CLONE_NEWNS).map_err(internal)?;
    let rootfs = dir.join(&config.root.path);
    prepare_rootfs(&rootfs, spec.overlay.as_ref()).map_err(|e| e.for_create())?;
    let is_piped = !spec.terminal;
    let wanted = PipedStreams {
        stdin: spec.open_stdin && is_piped,
        stdout: is_piped,
        stderr: is_piped,
    };
    let (mut streams, ends) = Streams::pipes(wanted).map_err(internal)?;
    let call = RuntimeCall { runtime, dir };
    let cgroups_path = config
        .linux
        .cgroups_path
        .unwrap_or_else(|| Path::new("/skep").join(&spec.id));
    let is_scope = Cgroup::is_scope(&cgroups_path);
    let pid_file = dir.join("init.pid");
    let mut command = call.command();
    command
        .args(is_scope.then_some("--systemd-cgroup"))
        .arg("create")
        .arg("--bundle")
        .arg(dir)
        .arg("--pid-file")
        .arg(&pid_file);
    connect(&mut command, &ends).map_err(internal)?;
    let console = spec
        .terminal
        .then(|| ConsoleSocket::listen(dir))
        .transpose()
        .map_err(internal)?;
    if let Some(console) = &console {
        command.arg("--console-socket").arg(&console.path_for_child);
    }
    let created = call.run(command.arg(&spec.id));
    drop(ends);
    created.map_err(|text| docker_refusal("create", &text))?;
    if let Some(console) = console {
        streams
            .set_terminal(console.receive().map_err(internal)?)
            .map_err(internal)?;
        if let (Some((rows, columns)), Some(terminal)) = (spec.console_size, streams.terminal()) {
            crate::container::resize(terminal, rows, columns).map_err(internal)?;
        }
    }
    let pid = read_pid(&pid_file).ok_or_else(|| refusal("the runtime reported no pid".into()))?;
    let cgroup = match is_scope {
        true => Cgroup::of(pid),
        false => Cgroup::at(&cgroups_path),
    };
    let cgroup = cgroup.map_err(|e| refusal(e.to_string()))?;
    let state = ShimState {
        id: spec.id.clone(),
        pid,
        pid_start: proc::start_time(pid).unwrap_or(0),
        shim_pid: own_pid(),
        shim_start: proc::start_time(own_pid()).unwrap_or(0),
        cgroup: cgroup.paths().clone(),
        started_at: None,
    };
    Ok(PreparedContainer {
        state,
        streams,
        gate: None,
    })
}

fn connect(command: &mut Command, ends: &ProcessEnds) -> std::io::Result<()> {
    let [stdin, stdout, stderr] = ends.borrow();
    command
        .stdin(stdin.try_clone_to_owned()?)
        .stdout(stdout.try_clone_to_owned()?)
        .stderr(stderr.try_clone_to_owned()?);
    Ok(())
}

fn read_pid(path: &Path) -> Option<i32> {
    let pid = fs::read_to_string(path).ok()?.trim().parse().ok();
    let _ = fs::remove_file(path);
    pid
}

/// The runtime's words as dockerd passes them on, and the exit code that they mean.
fn docker_refusal(op: &str, text: &str) -> Refusal {
    let kind = if text.contains("executable file not found")
        || text.contains("no such file or directory")
    {
        RefusalKind::ProgramNotFound
    } else if text.contains("permission denied") || text.contains("is a directory") {
        RefusalKind::ProgramNotExecutable
    } else {
        RefusalKind::Create
    };
    let message = match op {
        "create" => format!(
            "failed to create task for container: failed to create shim task: OCI runtime create failed: {text}: unknown"
        ),
        op => format!("OCI runtime {op} failed: {text}: unknown"),
    };
    Refusal { kind, message }
}

pub(super) fn start(runtime: &ExternalRuntime, dir: &Path, id: &str) -> Result<(), Refusal> {
    let call = RuntimeCall { runtime, dir };
    call.run(call.command().args(["start", id]))
        .map_err(|text| docker_refusal("start", &text))
}

pub(super) fn delete(runtime: &ExternalRuntime, dir: &Path, id: &str) {
    let call = RuntimeCall { runtime, dir };
    if let Err(e) = call.run(call.command().args(["delete", "--force", id])) {
        eprintln!("shim: delete: {e}");
    }
}

/// Starts an exec; its pid. The runtime's process ends, the exec's becomes the shim's child.
pub(super) fn exec(
    runtime: &ExternalRuntime,
    dir: &Path,
    id: &str,
    exec: &Exec,
    ends: &ProcessEnds,
    streams: &mut Streams,
) -> Result<i32, Refusal> {
    let internal = |e: std::io::Error| refusal(format!("OCI runtime exec failed: {e}"));
    let call = RuntimeCall { runtime, dir };
    let (pid_file, process_file) = (dir.join("exec.pid"), dir.join("exec.json"));
    let json = serde_json::to_vec(&exec.process).map_err(|e| internal(e.into()))?;
    fs::write(&process_file, json).map_err(internal)?;
    let mut command = call.command();
    command
        .args(["exec", "--detach", "--process"])
        .arg(&process_file)
        .arg("--pid-file")
        .arg(&pid_file);
    connect(&mut command, ends).map_err(internal)?;
    let has_terminal = exec.process.terminal() == Some(true);
    let console = has_terminal
        .then(|| ConsoleSocket::listen(dir))
        .transpose()
        .map_err(internal)?;
    if let Some(console) = &console {
        command.arg("--console-socket").arg(&console.path_for_child);
    }
    let run = call.run(command.arg(id));
    let _ = fs::remove_file(&process_file);
    run.map_err(|text| docker_refusal("exec", &text))?;
    if let Some(console) = console {
        streams
            .set_terminal(console.receive().map_err(internal)?)
            .map_err(internal)?;
    }
    read_pid(&pid_file)
        .ok_or_else(|| refusal("OCI runtime exec failed: the runtime reported no pid".into()))
}
