//! What a newcomer sees of the program under its own name; under Docker's it is all Docker's.

use std::os::unix::process::CommandExt as _;
use std::process::{Command, Output};

/// Runs the program by a name, where no daemon is.
fn called(name: &str, words: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_skep"))
        .arg0(name)
        .args(words)
        .env_clear()
        .env("HOME", "/nonexistent")
        .env("DOCKER_HOST", "unix:///nonexistent/d.sock")
        .output()
        .unwrap()
}

fn told(words: &[&str]) -> String {
    let output = called("skep", words);
    assert!(output.status.success(), "{words:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn refused(name: &str, words: &[&str]) -> String {
    let output = called(name, words);
    assert!(!output.status.success(), "{words:?}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn help_begins_with_what_a_newcomer_does_first() {
    let help = told(&["--help"]);
    assert!(
        help.starts_with("Usage:  skep [OPTIONS] COMMAND\n"),
        "{help}"
    );
    let sections: Vec<&str> = help.split("\n\n").collect();
    let names = |section: &str| -> Vec<String> {
        let rows = section.lines().skip(1);
        rows.map(|row| row[2..].split("  ").next().unwrap().to_owned())
            .collect()
    };
    assert_eq!(names(sections[2]), ["playground", "daemon", "swarm init"]);
    assert!(sections[3].starts_with("Common Commands:\n  run "));
    assert!(help.contains("\n  oci "));
    assert!(!help.contains("docker "), "{help}");
    assert_eq!(told(&[]), help);
    assert_eq!(told(&["help"]), help);
}

#[test]
fn every_role_has_help_of_its_own() {
    for role in ["daemon", "playground", "oci"] {
        let help = told(&[role, "--help"]);
        assert!(help.starts_with(&format!("Usage:  skep {role}")), "{help}");
        assert_eq!(told(&["help", role]), help);
    }
}

#[test]
fn hints_name_what_can_be_typed() {
    let text = refused("skep", &["ps", "--nope"]);
    assert!(text.contains("Usage:  skep ps [OPTIONS]"), "{text}");
    assert!(text.contains("Run 'skep ps --help'"), "{text}");
    let text = refused("/usr/bin/docker", &["ps", "--nope"]);
    assert!(text.contains("Run 'docker ps --help'"), "{text}");
}

#[test]
fn without_a_daemon_the_error_says_how_to_start_it() {
    const DOCKERS: &str = "Cannot connect to the Docker daemon at unix:///nonexistent/d.sock. Is the docker daemon running?\n";
    assert_eq!(refused("docker", &["ps"]), DOCKERS);
    let text = refused("skep", &["ps"]);
    let hint = text.strip_prefix(DOCKERS).unwrap();
    assert!(
        hint.contains("'skep daemon'") && hint.contains("'skep playground'"),
        "{hint}"
    );
}

#[test]
fn the_version_names_the_commit() {
    let text = called("skep", &["version"]).stdout;
    let text = String::from_utf8(text).unwrap();
    let commit = text.lines().find_map(|line| {
        let commit = line.trim().strip_prefix("Git commit:")?;
        Some(commit.trim().to_owned())
    });
    let commit = commit.unwrap();
    let is_commit = commit.len() == 7 && commit.bytes().all(|byte| byte.is_ascii_hexdigit());
    // Packaged sources need not know it.
    let has_repository = std::path::Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../.git")
        .exists();
    assert!(is_commit || !has_repository, "{commit:?}");
    for words in [&["--version"] as &[&str], &["daemon", "--version"]] {
        let line = told(words);
        assert!(
            line.trim_end().ends_with(&format!("build {commit}")),
            "{line}"
        );
    }
    let line = String::from_utf8(called("docker", &["--version"]).stdout).unwrap();
    assert_eq!(line, format!("Docker version 28.2.2, build {commit}\n"));
}
