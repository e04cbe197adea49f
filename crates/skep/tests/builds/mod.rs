//! Image builds, as third-party clients and skep's own ask for them.

mod attestations;
mod buildx;
mod classic;
mod compose;
mod own;
mod remote;
mod steps;

use std::fs;
use std::process::{Command, Stdio};

use skep_testkit::{Host, Lab, LabSpec, images};
use tempfile::TempDir;

const BASE: &str = "busybox:test";

/// Docker's plugins for builds, by the folder that `cargo xtask test` puts them into.
#[derive(Debug, Clone, Copy)]
enum Plugins {
    /// As servers have them: buildx 0.13, compose 2.26.
    OfServers,
    /// The newest that there are packages of.
    Newest,
}

/// One host with an engine that has busybox, and a folder to build from.
struct Site {
    lab: Lab,
    context: TempDir,
}

/// What a program printed, and whether it went well.
struct CommandOutput {
    is_ok: bool,
    out: String,
    error: String,
}

impl Site {
    fn start() -> Self {
        Self::with(Plugins::OfServers)
    }

    fn with(plugins: Plugins) -> Self {
        let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 1)).unwrap();
        lab.hosts[0].start().unwrap();
        let host = &lab.hosts[0];
        let import = ["import", "-c", "CMD [\"sh\"]", "-", BASE];
        host.docker_with_input(&import, &images::busybox().unwrap())
            .ok();
        let plugins = skep_testkit::tool(match plugins {
            Plugins::OfServers => "docker-plugins/cli-plugins",
            Plugins::Newest => "docker-plugins/newest/cli-plugins",
        });
        let config = host.dir.join("docker");
        fs::create_dir_all(&config).unwrap();
        std::os::unix::fs::symlink(plugins, config.join("cli-plugins")).unwrap();
        let context = tempfile::tempdir().unwrap();
        Self { lab, context }
    }

    fn host(&self) -> &Host {
        &self.lab.hosts[0]
    }

    /// Writes a file of the context.
    fn write(&self, name: &str, text: &str) {
        let path = self.context.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// A program in the context's folder, with the host's daemon.
    fn command(&self, program: &str, words: &[&str]) -> Command {
        let mut command = self.host().inside(program);
        command
            .args(words)
            .current_dir(self.context.path())
            .env("DOCKER_HOST", self.host().docker_host())
            .env("DOCKER_CONFIG", self.host().dir.join("docker"))
            .env("BUILDKIT_PROGRESS", "plain")
            .env("NO_PROXY", "*");
        command
    }

    fn run(&self, program: &str, words: &[&str]) -> CommandOutput {
        said(self.command(program, words))
    }

    /// A line of Docker's command line; what it printed.
    fn docker(&self, line: &str) -> String {
        let words: Vec<&str> = line.split(' ').collect();
        self.run("docker", &words).ok(line)
    }

    /// What a container of an image prints.
    fn output(&self, image: &str, command: &str) -> String {
        let words = ["run", "--rm", "--network=none", image, "sh", "-c", command];
        self.run("docker", &words).ok(command)
    }
}

impl CommandOutput {
    #[track_caller]
    fn ok(self, what: &str) -> String {
        assert!(self.is_ok, "{what}\n{}\n{}", self.out, self.error);
        self.out
    }
}

fn said(mut command: Command) -> CommandOutput {
    let output = command.stdin(Stdio::null()).output().unwrap();
    CommandOutput {
        is_ok: output.status.success(),
        out: String::from_utf8_lossy(&output.stdout).into_owned(),
        error: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}
