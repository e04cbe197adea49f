//! Writes to a manager's audit log what no manager records by itself: why an upgrade has stopped, and the steps that go
//! over SSH or through a manager of be4ad317.

use std::io::Write as _;

use serde_json::Value;

use super::node::{Node, OverSsh};
use super::requests::{eventually, timed};
use crate::context::Context;
use crate::error::CliError;

pub(super) const SKIPPED_HEADING: &str = "These nodes were not upgraded:";

/// Takes the data root, the event as a JSON string, and its result. The file and its format are those of be4ad317.
const APPEND: &str = r#"umask 077
plain() { printf %s "$1" | tr -cd 'A-Za-z0-9_.:@-'; }
printf '{"time":%s,"who":"%s","from":"%s","what":%s,"result":"%s"}\n' "$(date +%s)" \
    "$(plain "${SUDO_USER:-$(id -un)}")" "$(plain "${SSH_CONNECTION%% *}")" "$2" "$3" >>"$1/dashboard-audit.log""#;

pub(super) struct AuditLog<'a> {
    context: &'a Context,
    /// They have no route for entries, so their file is written over SSH.
    older_managers: Vec<&'a OverSsh>,
}

impl<'a> AuditLog<'a> {
    pub fn new(context: &'a Context, nodes: &'a [Node]) -> Self {
        let managers = nodes.iter().filter(|it| it.is_manager);
        Self {
            context,
            older_managers: managers.filter_map(|it| it.ssh.as_ref()).collect(),
        }
    }

    /// `what` is in the past tense.
    pub async fn step(&self, node: &Node, what: &str, has_succeeded: bool) {
        let what = match &node.ssh {
            Some(ssh) => format!("{what} on the node {}, over {}", node.name, ssh.server.url),
            None if self.older_managers.is_empty() => return,
            None => format!("{what} on the node {}", node.name),
        };
        let result = if has_succeeded { "done" } else { "failed" };
        let path = skep_client::url(
            "/system/upgrade/step",
            &[("event", &format!("{what}: {result}"))],
        );
        if let Err(error) = eventually(|| self.write(&path, &what, result)).await {
            // The terminal may be closed.
            let _ = writeln!(
                std::io::stderr(),
                "WARNING: the audit log lacks \"{what}\": {error}"
            );
        }
    }

    pub async fn failure(&self, error: &CliError) {
        let reason = summary(error);
        let path = skep_client::url("/system/upgrade/failure", &[("reason", &reason)]);
        // The managers may be down. The user gets the error anyway.
        let _ = self
            .write(
                &path,
                &format!("reported a stopped upgrade: {reason}"),
                "done",
            )
            .await;
    }

    /// Prefers the client's manager, which has the upgrade's other entries.
    async fn write(&self, path: &str, what: &str, result: &str) -> Result<(), CliError> {
        let Err(error) = timed(self.context.client.post_empty(path)).await else {
            return Ok(());
        };
        let what = Value::from(what).to_string();
        for ssh in &self.older_managers {
            let arguments = [&ssh.data_root, &what, result];
            if timed(ssh.server.run(APPEND, &arguments, None))
                .await
                .is_ok()
            {
                return Ok(());
            }
        }
        Err(error)
    }
}

/// Unless they list skipped nodes, the lines after the first may quote a daemon's log.
pub(super) fn summary(error: &CliError) -> String {
    match error.reason().lines().next() {
        Some(first) if first != SKIPPED_HEADING => format!("{first:.500}"),
        _ => format!("{:.500}", error.reason().replace('\n', " ")),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    #[test]
    fn a_summary_has_skipped_nodes_but_no_log_lines() {
        let of = |text: &str| summary(&CliError::new(text));
        assert_eq!(of("a: rolled back\ntoken=x"), "a: rolled back");
        assert!(of(&format!("{SKIPPED_HEADING}\na: it is down")).ends_with(": a: it is down"));
    }

    #[test]
    fn any_text_is_appended_as_one_private_json_line() {
        let dir = tempfile::tempdir().unwrap();
        let events = ["plain", "\"}\n%s \\n $(exit) 'é"];
        for what in events {
            let mut shell = std::process::Command::new("sh");
            shell.args(["-c", APPEND, "sh"]).arg(dir.path());
            shell.args([&Value::from(what).to_string(), "done"]);
            shell.envs([
                ("SUDO_USER", "de\"ploy"),
                ("SSH_CONNECTION", "192.0.2.9 1 192.0.2.1 22"),
            ]);
            assert!(shell.status().unwrap().success());
        }
        let path = dir.path().join("dashboard-audit.log");
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o600);
        let log = std::fs::read_to_string(path).unwrap();
        let entries = log.lines().map(|line| {
            let entry: Value = serde_json::from_str(line).unwrap();
            ["who", "from", "what"].map(|it| entry[it].as_str().unwrap().to_owned())
        });
        assert_eq!(
            entries.collect::<Vec<_>>(),
            events.map(|what| ["deploy", "192.0.2.9", what])
        );
    }
}
