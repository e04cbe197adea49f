//! `vm bench`: the same figures of skep and of Debian's dockerd, each on a fresh server of its own.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::disk::source;
use crate::processor::Processor;
use crate::server::Server;
use crate::trial::{self, PACKAGES};

/// How long one part may take.
const PART_TIMEOUT: Duration = Duration::from_secs(1200);

struct Figure {
    name: String,
    unit: String,
    value: f64,
}

/// Measures both, and prints a table with ratios.
pub fn run(args: &[String]) -> Result<ExitCode> {
    let request = trial::Request::parse(args)?;
    let ours = measure("skep", &request)?;
    let theirs = measure("docker", &request)?;
    println!("| what | skep | dockerd | ratio |\n|---|---|---|---|");
    for figure in ours {
        let other = theirs.iter().find(|other| other.name == figure.name);
        let other = other
            .with_context(|| format!("dockerd has no {:?}", figure.name))?
            .value;
        let Figure { name, unit, value } = figure;
        println!(
            "| {name} | {value} {unit} | {other} {unit} | {:.1} |",
            other / value
        );
    }
    Ok(ExitCode::SUCCESS)
}

fn measure(engine: &str, request: &trial::Request) -> Result<Vec<Figure>> {
    let server = Server::named(
        &format!("bench-{engine}-{}", std::process::id()),
        Processor::wanted()?,
    );
    server.up(None)?;
    let install: &[String] = match engine {
        "skep" => &["skep".to_owned()],
        _ => &[],
    };
    let figures = trial::install_packages(&server, install, request).and_then(|()| {
        server.ssh().put(&source().join("bench.sh"), PACKAGES)?;
        let mut figures = part(&server, engine, "measure")?;
        server.reboot(None)?;
        figures.extend(part(&server, engine, "after_boot")?);
        Ok(figures)
    });
    server.down()?;
    figures
}

fn part(server: &Server, engine: &str, function: &str) -> Result<Vec<Figure>> {
    let script = format!("ENGINE={engine}; . {PACKAGES}/bench.sh; begin; {function}");
    let output = server.ssh().script(&script, PART_TIMEOUT)?;
    let text = String::from_utf8_lossy(&output.stdout);
    if !output.status.success() {
        bail!("{engine}: {function}: {text}");
    }
    let lines = text.lines().filter_map(|line| line.strip_prefix("figure "));
    lines
        .map(|line| Figure::parse(line).with_context(|| line.to_owned()))
        .collect()
}

impl Figure {
    /// `12 ms what it is`.
    fn parse(line: &str) -> Option<Self> {
        let mut words = line.splitn(3, ' ');
        Some(Self {
            value: words.next()?.parse().ok()?,
            unit: words.next()?.to_owned(),
            name: words.next()?.to_owned(),
        })
    }
}
