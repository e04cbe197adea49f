//! A host on which dockerd runs, and skep beside it with nothing yet, as after the installation of its package.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;
use skep_testkit::{Answer, Host, Lab, LabSpec, Output, images, request, within};

const DEADLINE: std::time::Duration = std::time::Duration::from_secs(60);

pub struct DockerHost {
    pub lab: Lab,
    /// A shell prelude for dockerd and `skep adopt`, which gives them private mounts.
    prelude: Option<String>,
}

impl DockerHost {
    /// Starts both, and gives dockerd the image `box`.
    pub fn start(dockerd: &Path, flags: &[&str]) -> Self {
        Self::prepared(dockerd, flags, |_| None)
    }

    /// The same, where something is done before: a shell in front of dockerd does what `prepare` returns.
    pub fn prepared(
        dockerd: &Path,
        flags: &[&str],
        prepare: impl FnOnce(&Self) -> Option<String>,
    ) -> Self {
        let mut host = Self::without_daemons();
        host.lab.hosts[0].start().unwrap();
        host.prelude = prepare(&host);
        let mut command = host.inside(dockerd.to_str().unwrap());
        command.current_dir(&host.host().dir);
        skep_testkit::start_dockerd_beside(host.host(), command, dockerd, flags).unwrap();
        let busybox = images::busybox().unwrap();
        let import = host.command("docker", &["import", "-", "box"]);
        feed(import, &busybox);
        host
    }

    pub fn without_daemons() -> Self {
        let lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 1)).unwrap();
        Self { lab, prelude: None }
    }

    /// From now on a shell does this before `skep adopt`, in a mount namespace of its own.
    pub fn with_prelude(mut self, prelude: String) -> Self {
        self.prelude = Some(prelude);
        self
    }

    /// The sorted names in a directory of the host.
    pub fn entries(&self, name: &str) -> Vec<String> {
        let entries = std::fs::read_dir(self.at(name)).unwrap();
        let names = entries.map(|it| it.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<String> = names.collect();
        names.sort();
        names
    }

    pub fn host(&self) -> &Host {
        &self.lab.hosts[0]
    }

    /// dockerd's directory, or a file beside it.
    pub fn at(&self, name: &str) -> PathBuf {
        self.host().dir.join(name)
    }

    pub fn docker_host(&self) -> String {
        format!("unix://{}", self.at("docker.sock").display())
    }

    /// A command that sees what the prelude has mounted.
    fn inside(&self, program: &str) -> Command {
        let Some(prelude) = &self.prelude else {
            return self.host().inside(program);
        };
        let mut command = self.host().inside("unshare");
        let script = format!("{prelude} && exec \"$@\"");
        command.args(["--mount", "--", "sh", "-ec", &script, "sh", program]);
        command
    }

    /// A command whose `docker` talks to dockerd.
    pub fn command(&self, program: &str, arguments: &[&str]) -> Command {
        let mut command = self.host().inside(program);
        command
            .args(arguments)
            .env("DOCKER_HOST", self.docker_host())
            .env("DOCKER_CONFIG", self.at("docker-config"));
        command
    }

    /// Runs a line of Docker's command line against dockerd.
    pub fn docker(&self, line: &str) -> String {
        let arguments: Vec<&str> = line.split(' ').collect();
        output(self.command("docker", &arguments))
    }

    /// Runs a script against the engine at Docker's socket. It has `run NAME [FLAG…]` for an idle container, `$ROOT` for
    /// Docker's data root, and `$COMPOSE` for Compose 5.
    pub fn script(&self, lines: &str) -> String {
        let run =
            r#"run() { docker run -d --stop-signal KILL --name "$@" "${IMAGE:-box}" sleep 9999; }"#;
        let mut command = self.command("sh", &["-ec", &format!("{run}\n{lines}")]);
        let compose = skep_testkit::tool("conda/bin/docker-compose");
        command
            .current_dir(&self.host().dir)
            .env("ROOT", self.at("docker"))
            .env("COMPOSE", compose);
        output(command)
    }

    /// Runs a line of Docker's command line against skep.
    pub fn skep(&self, line: &str) -> Output {
        self.host().docker(&line.split(' ').collect::<Vec<_>>())
    }

    /// `skep adopt`, not yet run.
    pub fn adoption(&self, flags: &[&str]) -> Command {
        let mut command = self.inside(env!("CARGO_BIN_EXE_skep"));
        command
            .args(["adopt", "--docker-host", &self.docker_host()])
            .args(flags)
            .env("DOCKER_HOST", self.host().docker_host());
        command
    }

    /// Runs `skep adopt`; what it printed.
    pub fn adopt(&self, flags: &[&str]) -> String {
        output(self.adoption(flags))
    }

    /// Runs `skep adopt`, which has to fail; all that it printed.
    pub fn refusal(&self, flags: &[&str]) -> String {
        let output = self.adoption(flags).output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(!output.status.success(), "{said}");
        said
    }

    /// Runs it until it prints this, then kills it. False if it finished first.
    pub fn adopt_until(&self, flags: &[&str], text: &str) -> bool {
        let mut child = self.adoption(flags).stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let said = lines
            .map_while(Result::ok)
            .any(|line| line.starts_with(text));
        if said {
            child.kill().unwrap();
        }
        child.wait().unwrap();
        said
    }

    /// Starts skep's daemon, unless it runs; again and again while the last one still ends, as systemd does.
    pub fn restart_skep(&mut self) {
        let socket = self.host().socket();
        let host = &mut self.lab.hosts[0];
        within(DEADLINE, "skep answers", || {
            match request(&socket, "GET", "/_ping", None) {
                Ok(_) => Ok(()),
                Err(_) => host.start().map_err(|error| error.to_string()),
            }
        })
        .unwrap();
        // The killed command may have started a daemon too. The one that lost waits for the lock of the data root, and
        // would take it as soon as the next command stops the other. systemd never runs two.
        let arguments = format!("\0daemon\0--data-root\0{}\0", host.data_root().display());
        within(DEADLINE, "only one daemon is left", || {
            let processes = std::fs::read_dir("/proc").unwrap().flatten();
            let commands =
                processes.filter_map(|it| std::fs::read_to_string(it.path().join("cmdline")).ok());
            match commands.filter(|it| it.contains(&arguments)).count() {
                0 | 1 => Ok(()),
                count => Err(format!("{count} daemons")),
            }
        })
        .unwrap();
    }

    /// Ends skep with all its containers, and leaves mounts as they are.
    pub fn end_skep(&self) {
        let running = self.skep("ps -q").ok();
        let kill = running.lines().map(|id| format!(" {id}"));
        self.skep(&format!("kill{}", kill.collect::<String>())).ok();
        let pid = std::fs::read_to_string(self.at("skep.pid")).unwrap();
        let mut end = Command::new("kill");
        end.arg(pid.trim());
        output(end);
        let program = format!("/proc/{}/exe", pid.trim());
        within(DEADLINE, "skep ends", || {
            match std::fs::read_link(&program) {
                Ok(program) => Err(program.display().to_string()),
                Err(_) => Ok(()),
            }
        })
        .unwrap();
    }

    /// Asks dockerd's or skep's API.
    pub fn ask(&self, of_skep: bool, path: &str) -> Value {
        let socket = match of_skep {
            true => self.host().socket(),
            false => self.at("docker.sock"),
        };
        let answer: Answer = request(&socket, "GET", path, None).unwrap();
        assert_eq!(answer.status, 200, "{path}: {}", answer.text());
        answer.json()
    }
}

fn feed(mut command: Command, input: &[u8]) {
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    std::io::Write::write_all(&mut child.stdin.take().unwrap(), input).unwrap();
    assert!(child.wait().unwrap().success());
}

pub fn output(mut command: Command) -> String {
    let output = command.output().unwrap();
    let (out, errors) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    assert!(output.status.success(), "{command:?}\n{out}\n{errors}");
    out.into_owned()
}
