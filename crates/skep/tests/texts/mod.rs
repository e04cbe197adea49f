//! One swarm seen through Docker's command line and through skep's, called by the name `docker`:
//! what they print, their complaints and their exit codes are the same to the letter, apart from ages and advice.

mod commands;

use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::Stdio;

use skep_testkit::{Cluster, Host, eventually, images};

use commands::{QUESTIONS, REFUSALS, STACK, TABLES};

/// Advice that skep gives in its own words: how Docker's line starts, and skep's whole line.
const OWN_ADVICE: [(&str, &str); 2] = [
    (
        "To add a worker to this swarm",
        "To add a worker, run this on its host:",
    ),
    (
        "Warning: DOCKER_HOST environment variable",
        "Warning: DOCKER_HOST is set, so the current context has no effect. Unset it, or pass --context.",
    ),
];

struct ComparedSwarm {
    cluster: Cluster,
    /// The program under the name `docker`.
    docker: PathBuf,
}

impl ComparedSwarm {
    fn manager(&self) -> &Host {
        &self.cluster.hosts[0]
    }

    fn make(&self, line: &str) -> String {
        let args: Vec<&str> = line.split(' ').collect();
        self.manager().docker(&args).ok()
    }

    /// Both command lines' answers, as text.
    fn both(&self, line: &str) -> (String, String) {
        // A template has no spaces of its own, so that a line splits at them.
        let line = line
            .replace("{{json.", "{{json .")
            .replace("{{range.", "{{range .");
        let args = split(&line);
        // Images have their number of containers since API 1.51, which skep's CLI does not ask for.
        let real = match args[0] {
            "images" => self.manager().run_client(
                "env",
                &[&["DOCKER_API_VERSION=1.50", "docker"], &args[..]].concat(),
            ),
            _ => self.manager().docker(&args),
        };
        let mut command = self.manager().inside(&self.docker.to_string_lossy());
        command
            .args(&args)
            .env("DOCKER_HOST", self.manager().docker_host())
            .env("DOCKER_CONFIG", self.cluster.dir().join("config"))
            .stdin(Stdio::null());
        let ours = command.output().unwrap();
        let text = |stdout: &str, stderr: &str, code: i32| {
            normal(&format!(
                "{stdout}--- stderr\n{stderr}--- exit code {code}\n"
            ))
        };
        (
            with_own_advice(&text(&real.stdout, &real.stderr, real.code)),
            text(
                &String::from_utf8_lossy(&ours.stdout),
                &String::from_utf8_lossy(&ours.stderr),
                ours.status.code().unwrap_or(-1),
            ),
        )
    }
}

/// Docker's answer, with its advice replaced by skep's.
fn with_own_advice(answer: &str) -> String {
    let lines = answer.split('\n').map(|line| {
        let advice = OWN_ADVICE.iter().find(|(start, _)| line.starts_with(start));
        advice.map_or(line, |(_, ours)| ours)
    });
    Vec::from_iter(lines).join("\n")
}

/// Words of a line; a template is one word.
fn split(line: &str) -> Vec<&str> {
    let mut words: Vec<&str> = Vec::new();
    let mut rest = line;
    while !rest.is_empty() {
        let mut depth = 0_i32;
        let end = rest
            .char_indices()
            .find(|&(at, c)| {
                depth += i32::from(rest[at..].starts_with("{{"));
                depth -= i32::from(rest[at..].starts_with("}}"));
                c == ' ' && depth <= 0
            })
            .map_or(rest.len(), |(at, _)| at);
        words.push(&rest[..end]);
        rest = rest[end..].trim_start();
    }
    words
}

/// A line without spaces at its end. Docker's `info` names runtimes in another order each time.
fn in_order(line: &str) -> String {
    match line.split_once("Runtimes: ") {
        Some((indent, names)) => {
            let mut names: Vec<&str> = names.split_whitespace().collect();
            names.sort_unstable();
            format!("{indent}Runtimes: {}", names.join(" "))
        }
        None => line.trim_end().to_owned(),
    }
}

/// Ages differ between two moments, and columns with them.
fn normal(text: &str) -> String {
    // The two clients are not of one version.
    let text = match (text.starts_with("Client:"), text.find("\nServer:")) {
        (true, Some(at)) => &text[at..],
        _ => text,
    };
    let age = regex::Regex::new(
        r"(?i)(about an? \w+|less than a second|\d+ (seconds?|minutes?|hours?))( ago)?",
    )
    .unwrap();
    let spaces = regex::Regex::new(r"[ ]{2,}").unwrap();
    let moving = regex::Regex::new(
        r"(System Time|Goroutines|File Descriptors|Containers|Running|Stopped):? .*",
    )
    .unwrap();
    let text = age.replace_all(text, "AGE");
    let text = moving.replace_all(&text, "$1");
    // This error ends with the command's summary, which skep words differently.
    let summary = regex::Regex::new(r"(Usage: +docker service scale .*\n\n).*replica.*").unwrap();
    let text = summary.replace(&text, "${1}SUMMARY");
    let text = spaces.replace_all(&text, "  ");
    let lines: Vec<_> = text.lines().map(in_order).collect();
    lines.join("\n")
}

fn seen() -> ComparedSwarm {
    // Not the standard cluster: both command lines read the same swarm, and its commands name these three hosts.
    let cluster = Cluster::managers(1)
        .workers(2)
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let docker = cluster.dir().join("docker");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_skep"), &docker).unwrap();
    std::fs::create_dir_all(cluster.dir().join("config")).unwrap();
    let archive = images::busybox().unwrap();
    // Services run the last one, which is the manager's.
    for host in cluster.hosts.iter().rev() {
        let change = "CMD [\"sleep\", \"100000\"]";
        let args = ["import", "-c", change, "-c", "EXPOSE 80", "-", "web:1"];
        host.docker_with_input(&args, &archive).ok();
    }
    let seen = ComparedSwarm { cluster, docker };
    seen.make("network create -d overlay --subnet 10.10.19.0/24 --attachable ngx_net");
    let files = seen.cluster.dir().to_owned();
    std::fs::write(files.join("text"), "something").unwrap();
    std::fs::write(files.join("stack.yml"), STACK).unwrap();
    let text = files.join("text").display().to_string();
    seen.make(&format!("secret create --label a=b key {text}"));
    seen.make(&format!("config create --label a=b page {text}"));
    seen.make("volume create --label a=b vol");
    seen.make("service create -d --name my-test --replicas 3 --network ngx_net --no-resolve-image -p 8881:80 --secret key --config page --mount type=volume,src=vol,dst=/data --label l=1 --env E=1 --limit-memory 64M --reserve-cpu 0.01 --constraint node.role!=nothing --update-parallelism 2 web:1 sleep 100000");
    seen.make("service create -d --name everywhere --mode global --no-resolve-image --endpoint-mode dnsrr --network ngx_net web:1");
    let stack = files.join("stack.yml").display().to_string();
    seen.make(&format!(
        "stack deploy --detach --resolve-image never -c {stack} shop"
    ));
    for (service, count) in [
        ("my-test", 3),
        ("everywhere", 3),
        ("shop_front", 2),
        ("shop_back", 1),
    ] {
        eventually(&format!("{service} runs"), || {
            let line = format!(
                "service ps {service} --filter desired-state=running --format {{{{.CurrentState}}}}"
            );
            let states = seen.make(&line);
            let running = states.lines().filter(|s| s.starts_with("Running")).count();
            if running == count {
                Ok(())
            } else {
                Err(states)
            }
        });
    }
    seen
}

#[test]
fn both_command_lines_say_the_same() {
    let seen = seen();
    let mut differences = String::new();
    let mut count = 0;
    for line in QUESTIONS
        .lines()
        .chain(TABLES.lines())
        .chain(REFUSALS.lines())
        .filter(|line| !line.is_empty())
    {
        let (real, ours) = seen.both(line);
        if real != ours {
            count += 1;
            let _ = writeln!(
                differences,
                "===== {line}\n----- docker\n{real}\n----- skep\n{ours}"
            );
        }
    }
    assert!(count == 0, "{count} answers differ\n{differences}");
}
