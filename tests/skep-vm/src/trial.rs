//! `vm test`: tries each case on fresh servers.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::case::{Action, Case, Step};
use crate::disk::source;
use crate::here;
use crate::processor::Processor;
use crate::server::Server;

/// How long one step may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(600);
/// The names of servers. The last is the switch between three of them.
const LETTERS: [char; 4] = ['a', 'b', 'c', 's'];
const SWITCH: usize = 3;
/// Where the packages lie in a server.
pub const PACKAGES: &str = "/packages";

/// What is asked for on the command line.
pub struct Request {
    packages: Vec<PathBuf>,
    keeps_failed: bool,
    cases: Vec<String>,
}

impl Request {
    /// Reads the words after `test` or `bench`.
    pub fn parse(args: &[String]) -> Result<Self> {
        let mut request = Self {
            packages: Vec::new(),
            keeps_failed: false,
            cases: Vec::new(),
        };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            match arg.as_str() {
                "--keep" => request.keeps_failed = true,
                "--deb" => {
                    let file = args.next().context("--deb FILE")?;
                    request.packages.push(file.into());
                }
                flag if flag.starts_with('-') => bail!("vm test has no flag {flag}"),
                case => request.cases.push(case.to_owned()),
            }
        }
        if request.packages.is_empty() {
            request.packages.push(source().join("../../target/package"));
        }
        Ok(request)
    }

    /// The files that were given, and those in the folders, but for packages of the other processor.
    fn files_for(&self, processor: Processor) -> Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        for given in &self.packages {
            if !given.is_dir() {
                files.push(given.clone());
                continue;
            }
            for entry in std::fs::read_dir(given)? {
                files.push(entry?.path());
            }
        }
        let foreign = match processor {
            Processor::Amd64 => ["arm64", "aarch64"],
            Processor::Arm64 => ["amd64", "x86_64"],
        };
        files.retain(|file| !foreign.iter().any(|word| name_of(file).contains(word)));
        Ok(files)
    }

    /// Why a case cannot be tried, if so.
    fn hindrance(&self, case: &Case) -> Result<Option<String>> {
        for server in 0..case.servers {
            let processor = case.processor(server)?;
            if here::is_wanted() && (case.needs_kernel || processor != Processor::Amd64) {
                return Ok(Some("it needs a kernel of its own".to_owned()));
            }
            let files = self.files_for(processor)?;
            if !files.iter().any(|file| name_of(file).starts_with("skep_")) {
                let name = processor.name();
                return Ok(Some(format!("there is no package for {name}")));
            }
        }
        Ok(None)
    }
}

fn name_of(file: &Path) -> String {
    let name = file.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Tries all cases, or those named.
pub fn run(args: &[String]) -> Result<ExitCode> {
    let request = Request::parse(args)?;
    let (mut passed, mut failed) = (0, 0);
    for case in cases(&request.cases)? {
        if let Some(why) = request.hindrance(&case)? {
            println!("SKIP {}: {why}", case.name);
            continue;
        }
        let begun = Instant::now();
        let outcome = attempt(&case, &request);
        let seconds = begun.elapsed().as_secs_f32();
        match outcome {
            Ok(()) => {
                passed += 1;
                println!("PASS [{seconds:6.1}s] {}", case.name);
            }
            Err(error) => {
                failed += 1;
                println!("FAIL [{seconds:6.1}s] {}: {error:#}", case.name);
            }
        }
    }
    println!("{passed} passed, {failed} failed");
    Ok(ExitCode::from(u8::from(failed > 0)))
}

/// The cases of these names, or all of them.
pub fn cases(names: &[String]) -> Result<Vec<Case>> {
    let folder = source().join("cases");
    if !names.is_empty() {
        let files = names.iter().map(|name| folder.join(format!("{name}.sh")));
        return files.map(|file| Case::load(&file)).collect();
    }
    let mut files: Vec<PathBuf> = std::fs::read_dir(&folder)?
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<Result<_, _>>()?;
    files.retain(|file| file.extension().is_some_and(|ending| ending == "sh"));
    files.sort();
    files.iter().map(|file| Case::load(file)).collect()
}

fn attempt(case: &Case, request: &Request) -> Result<()> {
    let name = |letter: char| format!("{}-{}-{letter}", case.name, std::process::id());
    let mut servers = Vec::new();
    for (number, letter) in LETTERS.into_iter().enumerate() {
        servers.push(Server::named(&name(letter), case.processor(number)?).booted_with(&case.boot));
    }
    let done = try_on(&servers, case, request);
    if done.is_err() && request.keeps_failed {
        for letter in LETTERS.iter().take(case.servers) {
            println!(
                "look into it: VM_NAME={} cargo xtask vm run bash -i",
                name(*letter)
            );
        }
        return done;
    }
    for server in &servers {
        server.down()?;
    }
    done
}

fn try_on(servers: &[Server], case: &Case, request: &Request) -> Result<()> {
    if case.servers > 2 {
        let folders = servers[..case.servers].iter().map(|it| it.dir.clone());
        crate::switch::start(&servers[SWITCH].dir, folders.collect())?;
    }
    for (number, server) in servers.iter().enumerate().take(case.servers) {
        server.up(peer(case, servers, number))?;
    }
    for server in &servers[..case.servers] {
        install_packages(server, &case.install, request)?;
    }
    run_steps(case, servers)
}

/// Whom a server shares a network with, and its own number there.
fn peer<'a>(case: &Case, servers: &'a [Server], number: usize) -> Option<(&'a Server, u8)> {
    let other = match case.servers {
        1 => return None,
        2 => 1 - number,
        _ => SWITCH,
    };
    Some((&servers[other], u8::try_from(number + 1).ok()?))
}

/// Brings the packages, and installs some of them.
pub fn install_packages(server: &Server, install: &[String], request: &Request) -> Result<()> {
    let ssh = server.ssh();
    for file in request.files_for(server.processor)? {
        ssh.put(&file, PACKAGES)?;
    }
    ssh.put(&source().join("steps.sh"), PACKAGES)?;
    for package in install {
        let install = format!("apt-get install -y {PACKAGES}/{package}_[0-9]*.deb");
        ssh.ask(&install).context("install")?;
    }
    Ok(())
}

/// Does the steps in order; what one tells (`tell NAME VALUE`), the later ones know.
fn run_steps(case: &Case, servers: &[Server]) -> Result<()> {
    let mut told = String::new();
    for step in &case.steps {
        let begun = Instant::now();
        let server = &servers[step.server];
        match &step.action {
            Action::Reboot => server.reboot(peer(case, servers, step.server))?,
            Action::Run(lines) => told += &run_step(server, step, lines, &told)?,
        }
        let letter = LETTERS[step.server];
        let seconds = begun.elapsed().as_secs_f32();
        println!(
            "     [{seconds:6.1}s] {} {letter}: {}",
            case.name, step.name
        );
    }
    Ok(())
}

fn run_step(server: &Server, step: &Step, lines: &str, told: &str) -> Result<String> {
    let script = format!(". {PACKAGES}/steps.sh\n{told}\nbegin\n{lines}");
    let output = server.ssh().script(&script, STEP_TIMEOUT)?;
    if !output.status.success() {
        println!("{}", String::from_utf8_lossy(&output.stdout));
        let log =
            "systemctl --no-pager --lines=0 status skep; journalctl --no-pager -b -u skep -n 40";
        let log = server.ssh().script(log, Duration::from_secs(30))?;
        println!("--- skep's log\n{}", String::from_utf8_lossy(&log.stdout));
        bail!("{}: {}", step.name, output.status);
    }
    let printed = String::from_utf8_lossy(&output.stdout);
    for figure in printed
        .lines()
        .filter_map(|line| line.strip_prefix("figure "))
    {
        println!("     {figure}");
    }
    server
        .ssh()
        .ask("cat /run/told 2>/dev/null; rm -f /run/told")
        .map(|told| told + "\n")
}
