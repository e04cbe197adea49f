//! How a volume's database is dumped, loaded and checked: by a preset, or by the user's commands.

use std::collections::BTreeMap;

use skep_objects::{BACKUP_DUMP_LABEL, BACKUP_LOAD_LABEL, BACKUP_TEST_LABEL};

/// So much of a dump's end is searched for its last line.
pub(crate) const TRAILER_BYTES: usize = 1024;

static PRESETS: [Preset; 4] = [
    Preset {
        name: "postgres",
        script: include_str!("postgres.sh"),
        trailer: "-- PostgreSQL database cluster dump complete",
        is_embedded: false,
    },
    Preset {
        name: "mariadb",
        script: include_str!("mariadb.sh"),
        trailer: "-- Dump completed",
        is_embedded: false,
    },
    Preset {
        name: "redis",
        script: include_str!("redis.sh"),
        trailer: "",
        is_embedded: false,
    },
    Preset {
        name: "sqlite",
        script: include_str!("sqlite.sh"),
        trailer: "",
        is_embedded: true,
    },
];

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Preset {
    name: &'static str,
    /// Takes a [`Step`] as its argument.
    script: &'static str,
    /// What a whole dump says at its end. The database's client would load a truncated one without an error.
    trailer: &'static str,
    /// The database has no server. Its volume may have other files too, and the service's program is not needed.
    is_embedded: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// Writes the dump to its output.
    Dump,
    /// Succeeds if the server accepts clients.
    Ready,
    /// Reads the dump from its input.
    Load,
    /// Fails if the database is empty.
    Check,
}

/// The value of a label: a preset's name, or else a shell command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Script {
    Preset(&'static Preset),
    Command(String),
}

/// What the labels of a volume say about its database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Database {
    pub dump: Option<Script>,
    /// Only that of the label. A preset also loads its own dumps.
    pub load: Option<Script>,
    /// Only that of the label. A preset also checks what it has loaded.
    pub check: Option<Script>,
    pub is_tested_weekly: bool,
}

impl Script {
    pub fn parse(text: &str) -> Self {
        let preset = PRESETS.iter().find(|preset| preset.name == text);
        preset.map_or_else(|| Self::Command(text.to_owned()), Self::Preset)
    }

    /// As the label has it.
    pub fn text(&self) -> &str {
        match self {
            Self::Preset(preset) => preset.name,
            Self::Command(command) => command,
        }
    }

    pub fn is_preset(&self) -> bool {
        matches!(self, Self::Preset(_))
    }

    pub fn is_embedded(&self) -> bool {
        matches!(self, Self::Preset(preset) if preset.is_embedded)
    }

    /// The command line. A user's command is the same for each step.
    pub fn words(&self, step: Step) -> Vec<String> {
        let argument = match step {
            Step::Dump => "dump",
            Step::Ready => "ready",
            Step::Load => "load",
            Step::Check => "check",
        };
        match self {
            Self::Preset(preset) => {
                let words = ["/bin/sh", "-c", preset.script, preset.name, argument];
                words.map(str::to_owned).into()
            }
            Self::Command(command) => shell(command),
        }
    }

    /// Refuses a dump that this script cannot load completely. `tail` is the end of the dump.
    pub fn check_end(&self, tail: &[u8]) -> Result<(), String> {
        match self {
            _ if tail.is_empty() => Err("the dump is empty".to_owned()),
            Self::Preset(preset) if !String::from_utf8_lossy(tail).contains(preset.trailer) => {
                Err(format!(
                    "the dump is truncated: it does not end with {:?}",
                    preset.trailer
                ))
            }
            Self::Preset(_) | Self::Command(_) => Ok(()),
        }
    }
}

impl Database {
    pub fn read(labels: &BTreeMap<String, String>) -> Self {
        let value = |name: &str| {
            let value = labels.get(name)?.trim();
            (!matches!(value, "" | "false" | "none")).then_some(value)
        };
        let test = value(BACKUP_TEST_LABEL);
        Self {
            dump: value(BACKUP_DUMP_LABEL).map(Script::parse),
            load: value(BACKUP_LOAD_LABEL).map(Script::parse),
            check: test.filter(|test| *test != "true").map(Script::parse),
            is_tested_weekly: test.is_some(),
        }
    }

    /// The scripts that make and load a dump, if the volume is backed up by one. A dump that nothing loads is refused.
    pub fn dump_and_load(&self) -> Result<Option<(&Script, &Script)>, String> {
        match (&self.dump, &self.load) {
            (None, _) => Ok(None),
            (Some(dump), Some(load)) => Ok(Some((dump, load))),
            (Some(dump), None) if dump.is_preset() => Ok(Some((dump, dump))),
            (Some(_), None) => Err(format!(
                "{BACKUP_DUMP_LABEL} is none of postgres, mariadb, redis and sqlite, so it is a command, and needs the \
                 label {BACKUP_LOAD_LABEL} with the command that loads its output"
            )),
        }
    }

    /// What loads a dump whose backup names the script `stored`. The label can correct a command.
    pub fn load_of(&self, stored: &str) -> Script {
        match (Script::parse(stored), &self.load) {
            (Script::Command(_), Some(label)) => label.clone(),
            (stored, _) => stored,
        }
    }
}

/// The command line that runs a command with the container's shell.
pub(crate) fn shell(command: &str) -> Vec<String> {
    ["/bin/sh", "-c", command].map(str::to_owned).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(labels: &[(&str, &str)]) -> Database {
        let named =
            |(name, value): &(&str, &str)| (format!("skep.backup.{name}"), (*value).to_owned());
        Database::read(&labels.iter().map(named).collect())
    }

    #[test]
    fn a_dump_needs_something_that_loads_it() {
        let load = |labels| {
            let database = read(labels);
            let found = database.dump_and_load();
            found.map(|scripts| scripts.map(|(_, load)| load.text().to_owned()))
        };
        assert_eq!(load(&[("dump", "")]), Ok(None));
        assert_eq!(load(&[("dump", " redis ")]), Ok(Some("redis".to_owned())));
        assert_eq!(
            load(&[("dump", "a"), ("load", "b")]),
            Ok(Some("b".to_owned()))
        );
        let misspelled = load(&[("dump", "postgresql")]).unwrap_err();
        assert!(misspelled.contains("skep.backup.load"), "{misspelled}");
    }

    #[test]
    fn the_label_corrects_a_command_and_leaves_the_dumps_of_presets_alone() {
        let database = read(&[("load", "new")]);
        assert_eq!(database.load_of("old").text(), "new");
        assert_eq!(database.load_of("postgres").text(), "postgres");
        assert_eq!(read(&[]).load_of("old").text(), "old");
    }

    #[test]
    fn an_empty_or_truncated_dump_is_refused() {
        let postgres = Script::parse("postgres");
        let whole = b"-- PostgreSQL database cluster dump complete\n--\n";
        assert_eq!(postgres.check_end(whole), Ok(()));
        assert!(
            postgres
                .check_end(b"-- PostgreSQL database dump complete")
                .is_err()
        );
        assert!(Script::parse("true").check_end(b"").is_err());
    }
}
