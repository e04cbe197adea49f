//! Collects the failed tests from nextest's output, where thousands of lines may follow them.

use std::fmt::Write as _;

const MAX_MESSAGE_LINES: usize = 12;
const MAX_LINE_CHARS: usize = 600;

#[derive(Default)]
pub struct Failures {
    tests: Vec<Failure>,
    is_in_message: bool,
    /// The summary names each failure again.
    is_after_summary: bool,
}

struct Failure {
    status: String,
    package: String,
    name: String,
    message: Vec<String>,
}

impl Failures {
    pub fn read(&mut self, line: &str) {
        let line = line.trim();
        self.is_after_summary |= line.starts_with("Summary [");
        if self.is_after_summary {
            return;
        }
        if let Some(failure) = Failure::parse(line) {
            self.tests.push(failure);
            self.is_in_message = false;
        } else if line.contains("panicked at") || line.starts_with("Error: ") {
            self.is_in_message = true;
        } else if line.is_empty() || line.starts_with("note: ") || line == "stack backtrace:" {
            self.is_in_message = false;
        }
        if let Some(test) = self.tests.last_mut()
            && self.is_in_message
            && test.message.len() < MAX_MESSAGE_LINES
        {
            test.message
                .push(line.chars().take(MAX_LINE_CHARS).collect());
        }
    }

    /// `repeat` is a command that takes a package and a test's name.
    pub fn report(&self, repeat: &str) -> String {
        let mut text = String::new();
        for test in &self.tests {
            let _ = write!(text, "\n\n{} {}", test.status, test.name);
            for line in &test.message {
                let _ = write!(text, "\n  {line}");
            }
            let _ = write!(text, "\n  repeat: {repeat} {} {}", test.package, test.name);
        }
        text
    }
}

impl Failure {
    /// Reads a line such as `FAIL [ 0.1s] (3/9) PACKAGE::PROGRAM NAME`.
    fn parse(line: &str) -> Option<Self> {
        let (status, rest) = line.split_once(" [")?;
        if !["FAIL", "TIMEOUT", "SIG", "ABORT", "XFAIL"]
            .iter()
            .any(|it| status.starts_with(it))
        {
            return None;
        }
        let mut words = rest.split_once("s] ")?.1.split_whitespace().rev();
        Some(Self {
            status: status.to_owned(),
            name: words.next()?.to_owned(),
            package: words.next()?.split("::").next()?.to_owned(),
            message: Vec::new(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_has_each_name_message_and_command_once() {
        let output = "
        PASS [   0.010s] (1/3) skep-yaml tests::a
        FAIL [   2.100s] (2/3) skep::daemons proxy::b
    thread 'proxy::b' (7) panicked at b.rs:1:1:
    no route
    note: run with `RUST_BACKTRACE=1`
    --- log of host1
     TIMEOUT [ 300.000s] (3/3) skep-node tests::c
     Summary [ 301.000s] 3 tests run: 1 passed
        FAIL [   2.100s] (2/3) skep::daemons proxy::b";
        let mut failures = Failures::default();
        output.lines().for_each(|line| failures.read(line));
        let expected = "

FAIL proxy::b
  thread 'proxy::b' (7) panicked at b.rs:1:1:
  no route
  repeat: run skep proxy::b

TIMEOUT tests::c
  repeat: run skep-node tests::c";
        assert_eq!(failures.report("run"), expected);
    }
}
