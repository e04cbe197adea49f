//! Logs are searched and shown as the lines that people see.

use super::app::site;
use crate::command_line::checked;
use crate::operations::{assert_has, await_text};

/// A coloured line, a progress line, and a line of three entries that is cut within a character.
const PRINT: &str = r"printf~'\033[?1h\033=\033[31mERROR\033[0m:\040disk\n10%%\r100%%\nerrors';printf~'€%.0s'~$(seq~13000);echo~r-4711";

#[test]
fn lines_are_whole_and_without_escapes_with_and_without_a_terminal() {
    let site = site();
    let manager = &site.cluster.hosts[0];
    let long = format!("errors{}r-4711", "€".repeat(13_000));
    for (name, flags) in [("plain", ""), ("terminal", "--tty")] {
        let line = format!(
            "service create -d --name {name} --stop-signal KILL {flags} {} sh -c {PRINT};exec~sleep~1000",
            site.image
        );
        checked::docker(manager, &line);
        await_text(manager, &format!("skep service logs {name}"), "r-4711");
        let texts = |flags: &str| {
            let printed = checked::skep(manager, &format!("service logs {flags} {name}"));
            let lines = printed.split('\n').filter_map(|line| line.split_once("| "));
            Vec::from_iter(lines.map(|(_, text)| text.to_owned()))
        };
        assert!(texts("") == ["ERROR: disk", "100%", &long], "{name}");
        assert_eq!(texts("--grep ^ERROR:.disk$"), ["ERROR: disk"]);
        assert_eq!(texts("--grep ^100%$"), ["100%"]);
        assert!(texts("--grep errors.*r-4711") == [&*long], "{name}");
        assert!(texts("--all --tail 1") == [&*long], "{name}");
        assert_has(
            &checked::docker(manager, &format!("service logs --raw {name}")),
            "\x1b[31mERROR",
        );
    }
}

#[test]
fn a_failed_task_with_a_terminal_is_shown_with_its_visible_lines() {
    let site = site();
    let manager = &site.cluster.hosts[0];
    let line = format!(
        r"service create -d --name failing --tty --restart-condition none {} sh -c printf~'\033[31mERROR\033[0m:\040disk\n';exit~3",
        site.image
    );
    checked::docker(manager, &line);
    await_text(manager, "skep service history failing", "| ERROR: disk");
}

#[test]
fn the_local_driver_keeps_bytes_that_are_not_utf_8() {
    let site = site();
    let manager = &site.cluster.hosts[0];
    let line = format!(
        r"run --name latin --log-driver local {} sh -c printf~'caf\351\n'",
        site.image
    );
    checked::docker(manager, &line);
    let mut logs = manager.inside(env!("CARGO_BIN_EXE_skep"));
    logs.args(["-H", &manager.docker_host(), "logs", "latin"]);
    assert_eq!(logs.output().unwrap().stdout, b"caf\xe9\n");
}
