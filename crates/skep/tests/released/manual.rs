//! Finds out what the manual shows, for the list of [`crate::released::offers`].

use std::collections::BTreeSet;
use std::fs;

use regex::Regex;

pub struct Manual {
    /// The commands and flags of the command reference, as lines of the list but without ` VALUE`.
    commands: BTreeSet<String>,
    api: String,
    /// The pages that have settings of the daemon.
    daemon: String,
    labels: String,
    monitoring: String,
}

impl Manual {
    pub fn read() -> Self {
        Self {
            commands: commands(&page("commands")),
            api: page("api"),
            daemon: page("daemon") + &page("dashboard") + &page("registry"),
            // The list has only the prefix of a family of labels.
            labels: page("labels").replace(".NAME`", ".`"),
            monitoring: page("monitoring"),
        }
    }

    /// Takes a line of the list, other than a route.
    pub fn shows(&self, line: &str) -> bool {
        let line = line.trim_end_matches(" VALUE");
        let (kind, rest) = line.split_once(' ').unwrap();
        let name = rest.split(' ').next().unwrap();
        let is_in = |page: &str| page.contains(&format!("`{name}`"));
        let is_daemon_flag = |flag: &str| self.commands.contains(&format!("flag daemon {flag}"));
        match kind {
            "command" | "flag" => self.commands.contains(line),
            "group" => {
                let prefix = format!("command {rest} ");
                self.commands.iter().any(|shown| shown.starts_with(&prefix))
            }
            "daemon-flag" => is_daemon_flag(name),
            // The manual says that the flags are keys too.
            "daemon-json" => is_in(&self.daemon) || is_daemon_flag(&format!("--{name}")),
            "label" => is_in(&self.labels),
            "metric" => is_in(&self.monitoring),
            // The manual promises both formats of stack files as a whole.
            "stack" => true,
            _ => panic!("unknown kind of line: {line}"),
        }
    }

    /// The routes that skep adds to the daemon's socket, as lines of the list.
    pub fn routes(&self) -> Vec<String> {
        let (socket, _) = self.api.split_once("\n## Dashboard").unwrap();
        let route = Regex::new("`((?:GET|POST|PUT|DELETE) /[^`]*)`").unwrap();
        let rows = socket.lines().filter_map(|line| line.strip_prefix("| "));
        let first_cells = rows.filter_map(|row| row.split('|').next());
        let routes = first_cells.flat_map(|cell| route.captures_iter(cell));
        routes.map(|found| format!("route {}", &found[1])).collect()
    }
}

fn page(name: &str) -> String {
    let manual = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/manual");
    fs::read_to_string(format!("{manual}/{name}.md")).unwrap()
}

fn commands(reference: &str) -> BTreeSet<String> {
    let option = Regex::new("^ +(?:(-[a-zA-Z]), )?(--[a-z0-9-]+)").unwrap();
    let mut lines = BTreeSet::new();
    // The global options come before the first command.
    let mut flag_prefix = "flag".to_owned();
    for line in reference.lines() {
        if let Some((_, command)) = line.split_once("## skep ") {
            lines.insert(format!("command {command}"));
            flag_prefix = format!("flag {command}");
        } else if let Some(aliases) = line.strip_prefix("Aliases:  ") {
            let aliases = aliases.split(", ");
            lines.extend(aliases.map(|alias| alias.replacen("skep", "command", 1)));
        } else if let Some(found) = option.captures(line) {
            let names = found.iter().skip(1).flatten();
            lines.extend(names.map(|name| format!("{flag_prefix} {}", name.as_str())));
        }
    }
    lines
}
