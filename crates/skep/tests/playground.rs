//! `skep playground` as a user has it: two beside each other, its lines pasted, ended, interrupted while
//! it starts, failing, killed. Nothing is left of any.

use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use skep_testkit::eventually;

/// A debug program on a loaded machine loads its image slowly.
const START_TIMEOUT: Duration = Duration::from_secs(240);

/// One that runs, and what it said so far.
struct Playground {
    child: Child,
    lines: Receiver<String>,
    said: Vec<String>,
}

impl Playground {
    fn start(flags: &[&str]) -> Self {
        Self::start_with(flags, &std::env::var("PATH").unwrap())
    }

    fn start_with(flags: &[&str], path: &str) -> Self {
        // Errors come among the other lines, as in a terminal.
        let mut child = Command::new("/bin/sh")
            .args(["-c", r#"exec "$0" playground "$@" 2>&1"#])
            .arg(env!("CARGO_BIN_EXE_skep"))
            .args(flags)
            .env("PATH", path)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                let _ = sender.send(line);
            }
        });
        Self {
            child,
            lines,
            said: Vec::new(),
        }
    }

    /// Reads on until a line has this in it.
    #[track_caller]
    fn until(&mut self, wanted: &str) -> String {
        let start = Instant::now();
        while let Ok(line) = self
            .lines
            .recv_timeout(START_TIMEOUT.saturating_sub(start.elapsed()))
        {
            self.said.push(line.clone());
            if line.contains(wanted) {
                return line;
            }
        }
        panic!("no line has {wanted:?}:\n{}", self.said.join("\n"));
    }

    /// The directory of its hosts: it is passed to the process that makes them.
    fn dir(&self) -> PathBuf {
        let of = self.child.id().to_string();
        eventually("the playground has a place", || {
            let processes = std::fs::read_dir("/proc").unwrap().flatten();
            processes
                .filter_map(|process| {
                    let stat = std::fs::read_to_string(process.path().join("stat")).ok()?;
                    let parent = stat.rsplit(") ").next()?.split(' ').nth(1)?.to_owned();
                    let line = std::fs::read_to_string(process.path().join("cmdline")).ok()?;
                    let place = line.split("--place\0").nth(1)?.split('\0').next()?;
                    (parent == of).then(|| PathBuf::from(place))
                })
                .next()
                .ok_or_else(|| "no process has one".to_owned())
        })
    }

    fn signal(&mut self, signal: Signal) -> ExitStatus {
        kill(Pid::from_raw(self.child.id().try_into().unwrap()), signal).unwrap();
        self.child.wait().unwrap()
    }
}

impl Drop for Playground {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            self.signal(Signal::SIGTERM);
        }
    }
}

/// What is left of a playground: files, processes, mounts, cgroups, namespaces.
#[track_caller]
fn nothing_is_left(dir: &Path) {
    let tag = dir.to_str().unwrap().rsplit('-').next().unwrap();
    let name = format!("skep{}", tag.to_lowercase());
    let mut left = skep_testkit::leaks(dir, &name, &[]);
    for place in [
        dir,
        &Path::new("/run/skep-labs").join(&name),
        &Path::new("/sys/class/net").join(format!("{name}o")),
    ] {
        left.extend(place.exists().then(|| place.display().to_string()));
    }
    let spaces = std::fs::read_dir("/var/run/netns").unwrap().flatten();
    let spaces = spaces.map(|space| space.file_name().into_string().unwrap());
    left.extend(spaces.filter(|space| space.starts_with(&name)));
    assert!(left.is_empty(), "{left:#?}");
}

fn answers(page: &str) -> Result<String, String> {
    let address = page.trim_start_matches("http://").trim_end_matches('/');
    let answer = skep_testkit::get(address.parse().unwrap(), "/");
    let answer = answer.map_err(|error| error.to_string())?;
    match answer.text() {
        text if text.starts_with("task web.") => Ok(text),
        text => Err(text),
    }
}

#[test]
fn two_run_side_by_side_and_the_next_sweeps_what_a_killed_one_left() {
    let flags = ["--workers", "1", "--replicas", "2"];
    let (mut one, mut other) = (Playground::start(&flags), Playground::start(&flags));
    let pages = [&mut one, &mut other].map(|playground| {
        let line = playground.until("Open http://");
        playground.until("Ctrl-C removes everything");
        line.trim_start_matches("Open ").to_owned()
    });
    assert_ne!(pages[0], pages[1]);
    // Its name leads to this machine, for browsers and for curl.
    let name = one
        .said
        .iter()
        .find_map(|line| line.strip_prefix("By domain: "));
    let name = name.unwrap().split(' ').next().unwrap().to_owned();
    assert!(name.starts_with("https://web.localhost"), "{name}");
    eventually("the page answers by its name", || {
        let asked = Command::new("curl")
            .args(["-sSk", "--max-time", "10", &name])
            .output();
        let asked = asked.unwrap();
        let is_page = asked.stdout.starts_with(b"task web.");
        is_page.then_some(()).ok_or(format!("{asked:?}"))
    });
    for page in &pages {
        answers(page).unwrap();
    }
    // The lines to paste: the service grows, a host is drained, then lost, and the page answers on.
    let pasted = one.said.iter().filter(|line| line.starts_with("    "));
    let pasted: Vec<String> = pasted.cloned().collect();
    assert_eq!(pasted.len(), 3, "{pasted:#?}");
    for line in pasted {
        let output = Command::new("sh").args(["-c", &line]).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }
    eventually("the page answers without the lost host", || {
        answers(&pages[0])
    });
    let dirs = [one.dir(), other.dir()];
    assert!(one.signal(Signal::SIGINT).success());
    nothing_is_left(&dirs[0]);
    answers(&pages[1]).unwrap();

    other.signal(Signal::SIGKILL);
    let mut next = Playground::start(&["--workers=0", "--replicas=1", "--once"]);
    let dir = next.dir();
    next.until("Open http://");
    assert!(next.child.wait().unwrap().success());
    nothing_is_left(&dirs[1]);
    nothing_is_left(&dir);
}

#[test]
fn an_interrupted_start_leaves_nothing() {
    for signal in [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP] {
        let mut playground = Playground::start(&[]);
        playground.until("Starting the daemon of host2");
        let dir = playground.dir();
        assert!(playground.signal(signal).success());
        nothing_is_left(&dir);
    }
}

#[test]
fn a_start_that_fails_shows_the_lines_of_the_log_that_tell_why() {
    let tools = tempfile::tempdir().unwrap();
    let unshare = tools.path().join("unshare");
    let script = "#!/bin/sh\necho starting >&2\necho \"ERROR no room for $*\" >&2\nexit 3\n";
    std::fs::write(&unshare, script).unwrap();
    std::fs::set_permissions(&unshare, std::fs::Permissions::from_mode(0o755)).unwrap();
    let path = std::env::var("PATH").unwrap();
    let path = format!("{}:{path}", tools.path().display());
    let mut playground = Playground::start_with(&[], &path);
    playground.until("the daemon of host1 ended with exit status: 3");
    playground.until("From the log of host1:");
    let line = playground.until("ERROR no room for");
    assert_eq!(playground.child.wait().unwrap().code(), Some(1));
    let root = line.split("--data-root ").nth(1).unwrap();
    let root = Path::new(root.split(' ').next().unwrap());
    nothing_is_left(root.ancestors().nth(2).unwrap());
}

#[test]
fn without_its_tools_nothing_is_begun() {
    let mut playground = Playground::start_with(&[], "/nonexistent");
    playground.until("install the package iproute2");
    assert_eq!(playground.child.wait().unwrap().code(), Some(1));
}
