//! The playground's flags.

use std::path::PathBuf;

use anyhow::{Context as _, Result, bail};

pub(super) const USAGE: &str = "\
Usage:  skep playground [OPTIONS]

Run a swarm of several hosts on this machine, serving a web page. Ctrl-C removes everything.

Options:
      --managers N   Hosts that are managers (default 1)
      --workers N    Hosts that are workers (default 2)
      --replicas N   Tasks of the web service (default 3)
      --port PORT    Port that the web service is published on (default 8080)
      --once         Exit as soon as every host serves the page
";

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Options {
    pub(super) managers: usize,
    pub(super) workers: usize,
    pub(super) replicas: u64,
    pub(super) port: u16,
    pub(super) once: bool,
    /// Only the parent process gives it: the directory where the hosts are to be made.
    pub(super) place: Option<PathBuf>,
}

impl Options {
    pub(super) fn parse(args: &[String]) -> Result<Self> {
        let mut options = Self {
            managers: 1,
            workers: 2,
            replicas: 3,
            port: 8080,
            once: false,
            place: None,
        };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let (name, value) = match arg.split_once('=') {
                Some((name, value)) => (name, Some(value.to_owned())),
                None => (arg.as_str(), None),
            };
            if name == "--once" && value.is_none() {
                options.once = true;
                continue;
            }
            const VALUES: [&str; 5] =
                ["--managers", "--workers", "--replicas", "--port", "--place"];
            if !VALUES.contains(&name) {
                bail!("unknown flag: {name}\n\n{USAGE}");
            }
            let value = value
                .or_else(|| args.next().cloned())
                .with_context(|| format!("flag needs an argument: {name}"))?;
            let bad = || format!("invalid argument {value:?} for {name:?} flag");
            match name {
                "--managers" => options.managers = value.parse().with_context(bad)?,
                "--workers" => options.workers = value.parse().with_context(bad)?,
                "--replicas" => options.replicas = value.parse().with_context(bad)?,
                "--port" => options.port = value.parse().with_context(bad)?,
                _ => options.place = Some(value.into()),
            }
        }
        if options.managers == 0 {
            bail!("a swarm needs at least one manager");
        }
        if options.port == 0 {
            bail!("invalid argument \"0\" for \"--port\" flag: the page needs a port");
        }
        Ok(options)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options, String> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        Options::parse(&words).map_err(|error| error.to_string())
    }

    #[test]
    fn flags_have_defaults_and_refusals() {
        assert_eq!(
            parse("--managers 3 --workers=0 --port 80"),
            Ok(Options {
                managers: 3,
                workers: 0,
                replicas: 3,
                port: 80,
                once: false,
                place: None,
            })
        );
        let refused = |line: &str, text: &str| {
            let refusal = parse(line).unwrap_err();
            assert!(refusal.starts_with(text), "{line}: {refusal}");
        };
        refused("--managers 0", "a swarm needs at least one");
        refused("--nope 1", "unknown flag: --nope");
        refused("--port x", "invalid argument \"x\" for \"--port\" flag");
        refused("--port 0", "invalid argument \"0\" for \"--port\" flag");
        refused("--workers", "flag needs an argument: --workers");
    }
}
