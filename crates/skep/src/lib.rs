//! The program `skep`: the daemon's assembly and its HTTP API. Everything else is in the other crates.
//!
//! Each of these modules uses only those above it:
//!
//! - [`settings`]: flags, daemon.json, versions of the API.
//! - [`observe`]: log, metrics, and what was used in the last hour.
//! - [`http`]: the Engine API: routes and streams.
//! - [`daemon`]: builds engine, swarm node and HTTP server; sockets and signals.
//! - [`playground`]: a swarm of several hosts on this machine, to try things on.

pub mod daemon;
pub mod http;
pub mod observe;
pub mod playground;
pub mod settings;

/// What this process is, told by its arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// `skep daemon`: the engine, the node and the API.
    Daemon,
    /// `skep playground`: several hosts on this machine.
    Playground,
    /// `skep demo-web`: the page that the playground serves.
    DemoWeb,
    /// `skep shim DIR`: the parent of one container.
    Shim,
    /// `skep front-door`: the reverse proxy process. Daemons start it.
    ReverseProxy,
    /// `skep backup-worker`: the process that makes or restores one backup. Daemons start it.
    BackupWorker,
    /// `skep backup-pause`: pauses the writers of a volume for the last pass of a backup.
    BackupPause,
    /// `skep git-deploy DIR`: the process that deploys one checkout, and sees nothing else. Leaders start it.
    GitDeployment,
    /// `skep volume-guard DIR`: the process that fences a replicated volume in time. Daemons start it.
    VolumeWatchdog,
    /// `skep volume-mirror IMAGE`: the process that serves a synchronous volume. Daemons start it.
    VolumeMirror,
    /// `skep tunnel SOCKET`: WireGuard for a kernel without it. Daemons start it.
    Tunnel,
    /// `skep oci …`: the OCI runtime's command line.
    Oci,
    /// Being called `docker-init`: the first process of a container with `--init`.
    Init,
    /// Any other verb, or being called `docker`: the command line.
    Cli,
}

/// `skep help daemon` as `skep daemon --help`: roles have their own help.
pub fn with_help_flag(args: Vec<String>) -> Vec<String> {
    match args.as_slice() {
        [program, help, role]
            if help == "help" && ["daemon", "playground", "oci"].contains(&role.as_str()) =>
        {
            vec![program.clone(), role.clone(), "--help".to_owned()]
        }
        _ => args,
    }
}

impl Role {
    /// The role that `args` (the program's name first) asks for.
    pub fn of(args: &[String]) -> Role {
        let program = args
            .first()
            .map_or("", |arg| arg.rsplit('/').next().unwrap_or(arg));
        match program {
            "docker" => return Role::Cli,
            "docker-init" => return Role::Init,
            _ => {}
        }
        match args.get(1).map(String::as_str) {
            Some("daemon") => Role::Daemon,
            Some("shim") => Role::Shim,
            Some("front-door") => Role::ReverseProxy,
            Some(skep_backup::ROLE) => Role::BackupWorker,
            Some(skep_backup::PAUSE_ROLE) => Role::BackupPause,
            Some(skep_runtime::image_disk::watchdog::ROLE) => Role::VolumeWatchdog,
            Some(skep_automation::ROLE) => Role::GitDeployment,
            Some(skep_mirror::ROLE) => Role::VolumeMirror,
            Some(skep_net::TUNNEL_ROLE) => Role::Tunnel,
            Some("oci") => Role::Oci,
            Some("playground") => Role::Playground,
            Some("demo-web") => Role::DemoWeb,
            _ => Role::Cli,
        }
    }
}

/// Serves until the daemon tells it to exit. Errors go to the daemon's log.
pub fn reverse_proxy() -> std::process::ExitCode {
    observe::log::init_in_child();
    match skep_proxy::run(skep_objects::commit()) {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(%error, "the reverse proxy failed");
            std::process::ExitCode::FAILURE
        }
    }
}
