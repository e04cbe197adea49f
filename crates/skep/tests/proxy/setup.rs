//! A swarm with a backend that answers with what reached it, and commands as one line.

use std::path::Path;
use std::process::Command;

use skep_testkit::{Cluster, Host, eventually};

pub use crate::command_line::checked::skep;
pub use crate::command_line::words;
use crate::proxy::{import_nginx, task_error};

/// ann's password is `secret`.
pub const HTPASSWD: &str = "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=";
pub const METRICS: &str = "127.0.0.1:9323";

/// It has the image `web`, the config `backend` and the network `front`.
pub fn swarm() -> Cluster {
    let cluster = Cluster::standard()
        .daemon_flag(&format!("--metrics-addr={METRICS}"))
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let host = &cluster.hosts[0];
    import_nginx(host, "web", "EXPOSE 80");
    host.docker_with_input(
        &words("config create backend -"),
        include_bytes!("backend.conf"),
    )
    .ok();
    skep(host, "network create -d overlay front");
    cluster
}

#[track_caller]
pub fn is_refused(host: &Host, line: &str, cause: &str) {
    let output = host.skep(&words(line));
    assert!(
        output.code != 0 && output.stderr.contains(cause),
        "{line}: {}",
        output.stderr
    );
}

/// Returns the warnings.
pub fn backend(host: &Host, name: &str, labels: &[impl AsRef<str>]) -> String {
    let mut create = words(
        "service create -d --no-resolve-image --network front --config src=backend,target=/etc/nginx/nginx.conf --name",
    );
    create.push(name);
    create.extend(labels.iter().flat_map(|it| ["--label", it.as_ref()]));
    create.push("web");
    let output = host.docker(&create);
    assert_eq!(output.code, 0, "{}", output.stderr);
    output.stderr
}

pub fn secret(host: &Host, name: &str, content: impl AsRef<[u8]>) {
    host.docker_with_input(&["secret", "create", name, "-"], content.as_ref())
        .ok();
}

#[track_caller]
pub fn await_error(host: &Host, service: &str, cause: &str) {
    eventually(&format!("{service} reports {cause:?}"), || {
        let error = task_error(host, service);
        error.contains(cause).then_some(()).ok_or(error)
    });
}

/// A program of this machine in the network of a service's task on this host.
pub fn in_task(host: &Host, service: &str, program: impl AsRef<std::ffi::OsStr>) -> Command {
    let id = eventually("the task runs", || {
        Some(skep(host, &format!("ps -q --filter name={service}.1")))
            .filter(|it| !it.is_empty())
            .ok_or_else(|| task_error(host, service))
    });
    let pid = host.docker(&["inspect", "-f", "{{.State.Pid}}", &id]).ok();
    let mut command = Command::new("nsenter");
    command
        .arg(format!("--net=/proc/{pid}/ns/net"))
        .arg(program);
    command
}

/// Writes `NAME.pem` with a certificate and its key, and returns its path.
pub fn certificate(dir: &Path, name: &str, options: &str) -> String {
    let request = format!(
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN={name} {options}"
    );
    let output = Command::new("openssl")
        .current_dir(dir)
        .args(words(&request))
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let path = dir.join(format!("{name}.pem"));
    std::fs::write(&path, output.stdout).unwrap();
    path.display().to_string()
}

pub fn await_log(host: &Host, text: &str) {
    eventually(&format!("the log has {text:?}"), || {
        let log = std::fs::read_to_string(host.dir.join("daemon.log")).unwrap();
        log.contains(text)
            .then_some(())
            .ok_or_else(|| host.log_tail())
    });
}
