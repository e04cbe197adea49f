//! Finds the test tools that are not in `PATH`, and the examples that tests start.

use std::path::{Path, PathBuf};

/// Where `cargo xtask` mounts them for a test.
const PREFIX: &str = "/usr/lib/skep-tests";

/// The path of a tool, such as `conda/bin/traefik`. Panics if it is missing.
#[track_caller]
pub fn tool(name: &str) -> PathBuf {
    let is_pinned = name != "docker-engine" && !name.contains("/newest/");
    let is_deterministic = std::env::var("NEXTEST_PROFILE").is_ok_and(|it| it == "test");
    assert!(
        is_pinned || !is_deterministic,
        "{name} has no pinned version: this test belongs to the tier `full`"
    );
    let path = Path::new(PREFIX).join(name);
    assert!(
        path.exists(),
        "{path:?} is missing: run this test with `cargo xtask quick` or `full`"
    );
    path
}

/// The path of an example of the workspace, which cargo builds along with the tests. Panics if it is missing.
#[track_caller]
pub fn example(name: &str) -> PathBuf {
    // Cargo does not promise how deep a test program lies in the folder of its profile.
    let test = std::env::current_exe().expect("the path of this test");
    let mut candidates = test.ancestors().map(|it| it.join("examples").join(name));
    candidates
        .find(|path| path.is_file())
        .unwrap_or_else(|| panic!("the example {name} is missing: cargo build --examples"))
}
