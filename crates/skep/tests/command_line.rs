//! Runs commands that are written as one string.

use skep_testkit::{Host, Output};

pub fn words(line: &str) -> Vec<&str> {
    line.split_ascii_whitespace().collect()
}

/// Runs Docker's CLI. `~` is a space within an argument.
pub fn docker(host: &Host, line: &str) -> Output {
    let args: Vec<String> = words(line).iter().map(|it| it.replace('~', " ")).collect();
    host.docker(&args.iter().map(String::as_str).collect::<Vec<_>>())
}

pub fn skep(host: &Host, line: &str) -> Output {
    host.skep(&words(line))
}

/// Variants that assert success and return the standard output.
pub mod checked {
    use skep_testkit::Host;

    #[track_caller]
    pub fn docker(host: &Host, line: &str) -> String {
        super::docker(host, line).ok()
    }

    #[track_caller]
    pub fn skep(host: &Host, line: &str) -> String {
        super::skep(host, line).ok()
    }
}
