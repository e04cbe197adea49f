//! The entry point. Picks a role from the arguments; see `skep::Role`.

mod commit;

use std::process::ExitCode;

fn main() -> ExitCode {
    skep_runtime::use_built_in_name_sources();
    skep_objects::set_commit(commit::SHORT);
    skep_objects::set_build_time(commit::time());
    let args: Vec<String> = std::env::args_os()
        .map(|arg| arg.to_string_lossy().into_owned())
        .collect();
    let args = skep::with_help_flag(args);
    let role = skep::Role::of(&args);
    if matches!(
        role,
        skep::Role::Daemon | skep::Role::Playground | skep::Role::Cli
    ) {
        skep::daemon::features::declare_routes();
    }
    match role {
        skep::Role::Daemon => skep::daemon::main(&args[2..]),
        skep::Role::Playground => skep::playground::main(&args[2..]),
        skep::Role::DemoWeb => skep::playground::demo_main(),
        skep::Role::Shim => match args.get(2) {
            Some(dir) => {
                let open_files = args.get(3).map(String::as_str);
                skep_runtime::shim::main(std::path::Path::new(dir), open_files)
            }
            None => ExitCode::FAILURE,
        },
        skep::Role::ReverseProxy => skep::reverse_proxy(),
        skep::Role::BackupWorker => skep_backup::main(),
        skep::Role::BackupPause => skep_backup::pause_main(),
        skep::Role::VolumeWatchdog => match args.get(2) {
            Some(dir) => skep_runtime::image_disk::watchdog::main(std::path::Path::new(dir)),
            None => ExitCode::FAILURE,
        },
        skep::Role::VolumeMirror => args
            .get(2)
            .map_or(ExitCode::FAILURE, |it| skep_mirror::main(it.as_ref())),
        skep::Role::GitDeployment => args
            .get(2)
            .map_or(ExitCode::FAILURE, |dir| skep_automation::main(dir.as_ref())),
        skep::Role::Tunnel => skep_net::tunnel_main(),
        skep::Role::Oci => skep_runtime::oci::main(&args[2..]),
        skep::Role::Init => skep_runtime::init::main(&args[1..]),
        skep::Role::Cli => {
            skep_cli::main_with(&args, &[skep_adopt::COMMANDS, skep_dashboard::COMMANDS])
        }
    }
}
