//! Runs commands and keeps what they print.

use std::io::{Read, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Sender};
use std::time::Duration;

/// What a command printed, and how it ended.
#[derive(Debug, Clone)]
pub struct Output {
    pub stdout: String,
    pub stderr: String,
    /// The exit code; 128 plus the signal's number if a signal killed it.
    pub code: i32,
}

impl Output {
    /// Standard output without the last newline. Panics where the command failed.
    #[track_caller]
    pub fn ok(self) -> String {
        assert_eq!(
            self.code, 0,
            "stdout: {}\nstderr: {}",
            self.stdout, self.stderr
        );
        self.stdout.trim_end().to_owned()
    }

    /// Standard error without the last newline. Panics where the command did not fail.
    #[track_caller]
    pub fn refused(self) -> String {
        assert_ne!(
            self.code, 0,
            "stdout: {}\nstderr: {}",
            self.stdout, self.stderr
        );
        self.stderr.trim_end().to_owned()
    }
}

/// How long a command may take: more than anything that it waits for.
const DEADLINE: Duration = Duration::from_secs(120);

/// Runs a command to completion. If it hangs, it is killed, and a note is added to its standard error.
pub(crate) fn run(mut command: Command, input: Option<&[u8]>) -> Output {
    command.stdin(if input.is_some() {
        Stdio::piped()
    } else {
        Stdio::null()
    });
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    match command.spawn() {
        Ok(child) => follow(child, input, &format!("{command:?}")),
        Err(error) => Output {
            stdout: String::new(),
            stderr: format!("{command:?}: {error}"),
            code: 127,
        },
    }
}

fn follow(mut child: Child, input: Option<&[u8]>, name: &str) -> Output {
    let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let (sender, ended) = mpsc::channel();
    std::thread::scope(|scope| {
        if let (Some(mut stdin), Some(input)) = (stdin, input) {
            // A command that does not read to the end closes the pipe.
            scope.spawn(move || stdin.write_all(input));
        }
        let stdout = scope.spawn({
            let sender = sender.clone();
            move || read(stdout, &sender)
        });
        let stderr = scope.spawn(move || read(stderr, &sender));
        let is_late = (0..2).any(|_| ended.recv_timeout(DEADLINE).is_err());
        if is_late {
            // It has not been waited for, so its process id cannot have been reused.
            let _ = child.kill();
        }
        let code = child.wait().map_or(127, |status| {
            status
                .code()
                .unwrap_or_else(|| 128 + status.signal().unwrap_or(0))
        });
        let mut stderr = stderr.join().unwrap_or_default();
        if is_late {
            stderr += &format!("\n{name}: timed out after {DEADLINE:?}");
        }
        Output {
            stdout: stdout.join().unwrap_or_default(),
            stderr,
            code,
        }
    })
}

/// Reads to the end, and signals when it is done.
fn read(pipe: Option<impl Read>, ended: &Sender<()>) -> String {
    let mut all = Vec::new();
    if let Some(mut pipe) = pipe {
        // After an error, keep what was read so far.
        let _ = pipe.read_to_end(&mut all);
    }
    let _ = ended.send(());
    String::from_utf8_lossy(&all).into_owned()
}

/// A program that runs in a network namespace.
pub fn inside(namespace: &Path, program: &str) -> Command {
    let mut command = Command::new("nsenter");
    let namespace = format!("--net={}", namespace.display());
    command.args([&namespace, "--", program]);
    command
}
