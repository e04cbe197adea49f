//! The name by which the program was called. As `docker` it prints exactly what Docker's
//! command line prints. Otherwise help, hints and errors say `skep`, so that suggested commands can be
//! typed as they are.

use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

const DOCKER: &str = "docker";
const SKEP: &str = "skep";

/// Added to the error if no daemon listens on this host.
const START_HINT: &str = "\nStart it as root with 'skep daemon', or try 'skep playground' first.";
const SERVER_HINT: &str =
    "\nThis program has no daemon. Set a server up with 'skep swarm init ssh://USER@HOST'.";

static NAME: OnceLock<&str> = OnceLock::new();
static HAS_DAEMON: AtomicBool = AtomicBool::new(true);

/// The first commands of a newcomer. `playground` and `daemon` are roles of the program `skep`, and not in
/// the grammar.
pub(crate) const FIRST_STEPS: [(&str, &str); 3] = [
    (
        "playground",
        "Start a demo swarm of three hosts on this machine, serving a web page",
    ),
    (
        "daemon",
        "Run the daemon, which all other commands connect to",
    ),
    (
        "swarm init",
        "Create a swarm on this host, and print the command to join it",
    ),
];

/// Another role of the program that is not in the grammar.
pub(crate) const OCI_COMMAND: (&str, &str) = ("oci", "Run as an OCI runtime, in place of runc");

/// Takes the name from the first word of the command line.
pub(crate) fn set_name(program: &str) {
    let is_docker = program.rsplit('/').next() == Some(DOCKER);
    // It is called once in a process.
    let _ = NAME.set(if is_docker { DOCKER } else { SKEP });
    if !is_docker {
        skep_client::prefer_skep_over_ssh();
        // Docker's command line gives no such hint.
        skep_client::set_start_hint(if has_daemon() {
            START_HINT
        } else {
            SERVER_HINT
        });
    }
}

/// Call it before [`set_name`].
pub(crate) fn set_without_daemon() {
    HAS_DAEMON.store(false, Ordering::Relaxed);
}

/// Whether the program has the roles of [`FIRST_STEPS`] and [`OCI_COMMAND`].
pub(crate) fn has_daemon() -> bool {
    HAS_DAEMON.load(Ordering::Relaxed)
}

/// `docker` or `skep`.
pub(crate) fn name() -> &'static str {
    NAME.get().copied().unwrap_or(DOCKER)
}

/// The file name that the program was called by, whatever a link to it is named.
pub(crate) fn name_as_called() -> String {
    let called = std::env::args().next().unwrap_or_default();
    let name = Path::new(&called).file_name().unwrap_or_default();
    match name.to_string_lossy() {
        name if name.is_empty() => "skep".to_owned(),
        name => name.into_owned(),
    }
}

/// Whether it is called by its own name.
pub(crate) fn is_skep() -> bool {
    name() == SKEP
}
