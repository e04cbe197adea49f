//! What is drawn at a terminal while a swarm converges: by Docker's command line and by skep's the
//! same, once all is still. And what skep's has besides: strategies of placement, rebalancing,
//! completion of words.

mod progress;

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::path::PathBuf;
use std::process::Stdio;

use skep_testkit::{Cluster, Host, eventually, images};

use progress::{detaching, interrupted, progress, rendered, updates, without_ids};

struct Stage {
    cluster: Cluster,
    skep: PathBuf,
}

impl Stage {
    fn start() -> Self {
        // Not the standard cluster: it compares screens line by line, with the names of these two hosts.
        let cluster = Cluster::managers(1)
            .workers(1)
            .start(env!("CARGO_BIN_EXE_skep"))
            .unwrap();
        let archive = images::busybox().unwrap();
        for host in &cluster.hosts {
            let change = "CMD [\"sleep\", \"100000\"]";
            let args = ["import", "-c", change, "-", "web:1"];
            host.docker_with_input(&args, &archive).ok();
        }
        let skep = cluster.dir().join("bin/docker");
        std::fs::create_dir_all(cluster.dir().join("bin")).unwrap();
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_skep"), &skep).unwrap();
        Self { cluster, skep }
    }

    fn manager(&self) -> &Host {
        &self.cluster.hosts[0]
    }

    fn make(&self, line: &str) -> String {
        let words: Vec<&str> = line.split(' ').collect();
        self.manager().skep(&words).ok()
    }

    /// What a program leaves on a terminal so wide, when it was typed to.
    fn screen(&self, program: &str, line: &str, columns: u16, typed: &str) -> Vec<String> {
        self.session(program, line, columns, typed).0
    }

    /// The same, and the program's exit code.
    fn session(
        &self,
        program: &str,
        line: &str,
        columns: u16,
        typed: &str,
    ) -> (Vec<String>, Option<i32>) {
        let mut child = self.spawn(program, line, &format!("cols {columns}"));
        let mut input = child.stdin.take().unwrap();
        input.write_all(typed.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        drop(input);
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        (rendered(&text), output.status.code())
    }

    /// The screen of a program that gets Ctrl-C as soon as it has printed `text`.
    fn interrupted_screen(&self, program: &str, line: &str, text: &str) -> Vec<String> {
        let mut child = self.spawn(program, line, "cols 120 -echo noflsh");
        let mut output = BufReader::new(child.stdout.take().unwrap());
        let mut printed = Vec::new();
        while !String::from_utf8_lossy(&printed).contains(text) {
            assert_ne!(
                output.read_until(b'\r', &mut printed).unwrap(),
                0,
                "it has ended"
            );
        }
        child.stdin.as_mut().unwrap().write_all(b"\x03").unwrap();
        output.read_to_end(&mut printed).unwrap();
        child.wait().unwrap();
        rendered(&String::from_utf8_lossy(&printed))
    }

    /// Starts a program on a terminal with these settings of `stty`.
    fn spawn(&self, program: &str, line: &str, settings: &str) -> std::process::Child {
        let mut command = self.manager().inside("script");
        command
            .args([
                "-qec",
                &format!("stty {settings} rows 40; exec {program} {line}"),
            ])
            .arg("/dev/null")
            .env("DOCKER_HOST", self.manager().docker_host())
            .env("DOCKER_CONFIG", self.cluster.dir().join("config"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        command.spawn().unwrap()
    }

    /// The same line by both, with a name of its own for each in the place of NAME.
    fn both(&self, line: &str, columns: u16) -> (Vec<String>, Vec<String>) {
        let screen = |program: &str, name: &str| {
            let shown = self.screen(program, &line.replace("NAME", name), columns, "");
            shown
                .iter()
                .map(|line| without_ids(line).replace(name, "NAME"))
                .collect()
        };
        (
            screen("/usr/bin/env docker", "one"),
            screen(&self.skep.to_string_lossy(), "two"),
        )
    }

    /// How many tasks of a service run, a count a node.
    fn spread(&self, service: &str) -> Vec<usize> {
        let line = format!(
            "service ps {service} --filter desired-state=running --format {{{{.Node}}}}|{{{{.CurrentState}}}}"
        );
        let listed = self.make(&line);
        let on = |host: &str| {
            let prefix = format!("{host}|Running");
            listed.lines().filter(|l| l.starts_with(&prefix)).count()
        };
        vec![on("host1"), on("host2")]
    }
}

#[test]
fn services_converge_on_the_screen_as_with_docker() {
    let mut stage = Stage::start();
    progress(&stage);
    updates(&stage);
    interrupted(&stage);
    placement(&stage);
    detaching(&stage);
    rebalancing(&stage);
    completion(&stage);
    rotation(&stage);
    locked(&mut stage);
}

fn placement(stage: &Stage) {
    stage.make("service create -q --no-resolve-image --name packed --replicas 4 --placement-strategy binpack --update-monitor 100ms --stop-signal SIGKILL web:1");
    let mut spread = stage.spread("packed");
    spread.sort_unstable();
    assert_eq!(spread, [0, 4], "one node has them all");
    stage.make("swarm update --placement-strategy binpack");
    stage.make("service create -q --no-resolve-image --name also --replicas 4 --update-monitor 100ms --stop-signal SIGKILL web:1");
    let mut spread = stage.spread("also");
    spread.sort_unstable();
    assert_eq!(spread, [0, 4], "the swarm's own strategy holds");
    stage.make("swarm update --placement-strategy spread");
    let format = "{{range $name, $value := .Spec.Labels}}{{$name}}={{$value}}{{end}}";
    let shown = stage
        .manager()
        .docker(&["service", "inspect", "--format", format, "packed"]);
    assert_eq!(shown.ok(), "skep.placement.strategy=binpack");
    stage.make("service rm packed also");
}

/// A node comes back: nothing moves until it is asked for, and then it is shown.
fn rebalancing(stage: &Stage) {
    stage.make("node update --availability drain host2");
    stage.make("service create -q --no-resolve-image --name moved --replicas 4 --update-monitor 100ms --stop-signal SIGKILL web:1");
    assert_eq!(stage.spread("moved"), [4, 0]);
    stage.make("node update --availability active host2");
    let program = stage.skep.to_string_lossy().into_owned();
    let shown = stage.screen(&program, "service rebalance moved", 120, "");
    let last = shown.last().unwrap();
    assert!(last.contains("Service moved converged"), "{shown:?}");
    assert!(
        shown
            .iter()
            .any(|line| line.starts_with("overall progress: 4 out of 4 tasks")),
        "{shown:?}"
    );
    eventually("both nodes have as many", || {
        let spread = stage.spread("moved");
        if spread == [2, 2] {
            Ok(())
        } else {
            Err(format!("{spread:?}"))
        }
    });
}

/// bash, with the script that skep prints, knows what the swarm has.
fn completion(stage: &Stage) {
    let bash = |line: &str| {
        let script = format!(
            "source <(docker completion bash); COMP_LINE='{line}'; COMP_POINT=${{#COMP_LINE}}; _docker_complete; echo \"${{COMPREPLY[*]}}\""
        );
        let mut command = stage.manager().inside("bash");
        let path = std::env::var("PATH").unwrap();
        let bin = stage.cluster.dir().join("bin");
        command
            .args(["-c", &script])
            .env("PATH", format!("{}:{path}", bin.display()))
            .env("DOCKER_HOST", stage.manager().docker_host())
            .env("DOCKER_CONFIG", stage.cluster.dir().join("config"));
        let output = command.output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        assert!(
            output.status.success(),
            "{line}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        text
    };
    for (line, expected) in [
        ("docker service ro", "rollback"),
        ("docker service inspect m", "moved"),
        ("docker service scale mo", "moved="),
        ("docker node update --availability d", "drain"),
        ("docker node update --availability=d", "drain"),
        ("docker node inspect ", "self host1 host2"),
        ("docker network inspect ing", "ingress"),
        ("docker run web:", "1"),
    ] {
        assert_eq!(bash(line), expected, "{line}");
    }
    stage.make("service rm moved");
}

/// Every node gets a certificate of a new root, on a wide terminal and on a narrow one.
fn rotation(stage: &Stage) {
    let digest = regex::Regex::new("sha256:[0-9a-f]{64}").unwrap();
    let drawn = |shown: Vec<String>| -> Vec<String> {
        let above = shown
            .iter()
            .take_while(|line| !line.contains("BEGIN CERTIFICATE"));
        above
            .map(|line| digest.replace(line, "DIGEST").into_owned())
            .collect()
    };
    for columns in [120, 80] {
        let (docker, skep) = stage.both("swarm ca --rotate", columns);
        let (docker, skep) = (drawn(docker), drawn(skep));
        assert_eq!(skep, docker);
        assert_eq!(skep.len(), 3, "{skep:?}");
        assert!(skep[2].ends_with("2/2 nodes"), "{skep:?}");
    }
}

/// A manager that starts locked is unlocked at a terminal, with the key typed and not shown.
fn locked(stage: &mut Stage) {
    let said = stage.make("swarm update --autolock");
    let key = said
        .split_whitespace()
        .find(|word| word.starts_with("SWMKEY-"));
    let key = key.unwrap().to_owned();
    assert_eq!(stage.make("swarm unlock-key -q"), key);
    let program = stage.skep.to_string_lossy().into_owned();
    for program in ["/usr/bin/env docker", &program] {
        stage.cluster.hosts[0].stop();
        stage.cluster.hosts[0].start().unwrap();
        let refused = stage.manager().docker(&["node", "ls"]).refused();
        assert!(
            refused.contains("Swarm is encrypted and needs to be unlocked"),
            "{refused}"
        );
        let wrong = stage.screen(program, "swarm unlock", 80, "SWMKEY-1-AAAA\n");
        assert!(
            wrong.iter().any(|line| line.contains("invalid")),
            "{wrong:?}"
        );
        let shown = stage.screen(program, "swarm unlock", 80, &format!("{key}\n"));
        assert!(
            shown.iter().any(|line| line.contains("Enter unlock key:")),
            "{shown:?}"
        );
        eventually("the manager serves again", || {
            let listed = stage.manager().docker(&["node", "ls", "-q"]);
            if listed.code == 0 {
                Ok(())
            } else {
                Err(listed.stderr)
            }
        });
    }
}
