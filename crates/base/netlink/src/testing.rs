//! Throw-away namespaces for tests, and the real `ip` and `nft` to check with.

use std::process::Command;

/// Runs a test in its own network namespace, which is destroyed with the thread, even on panic. Programs
/// started inside are in it too.
pub(crate) fn in_new_netns<T: Send>(f: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let run = || {
            crate::netns::unshare().expect("tests run as root");
            f()
        };
        match scope.spawn(run).join() {
            Ok(out) => out,
            Err(panic) => std::panic::resume_unwind(panic),
        }
    })
}

pub(crate) fn shell(line: &str) -> String {
    let mut words = line.split_whitespace();
    let program = words.next().expect("a program");
    let out = Command::new(program)
        .args(words)
        .output()
        .expect("the program is installed");
    let text = String::from_utf8_lossy(&out.stdout).into_owned();
    assert!(
        out.status.success(),
        "{line}: {}",
        String::from_utf8_lossy(&out.stderr)
    );
    text
}
