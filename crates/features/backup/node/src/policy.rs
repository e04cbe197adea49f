//! The backup policy that a volume's labels define.

use std::collections::BTreeMap;

pub(super) use skep_objects::BACKUP_LABEL as LABEL;
use skep_objects::{BACKUP_AFTER_LABEL, BACKUP_BEFORE_LABEL, BACKUP_KEEP_LABEL, BACKUP_TO_LABEL};
use skep_restic::Destination;
use skep_schedule::{RetentionPolicy, Schedule};

use super::database::Database;

pub(super) type Labels = BTreeMap<String, String>;

/// When a volume is backed up, where to, and what runs around that.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupPolicy {
    /// As it was written, for messages.
    pub schedule: String,
    pub destination: String,
    pub keep: String,
    /// Commands for the shell of the container that has the volume.
    pub before: String,
    pub after: String,
    /// Files are stored as they change, without a pause.
    pub is_live: bool,
    pub(crate) database: Database,
    /// The credentials are in a swarm secret.
    pub has_secret: bool,
    /// None if a label is invalid.
    pub due: Option<Schedule>,
    pub problem: Option<String>,
}

impl BackupPolicy {
    /// `None` if no backups are asked for.
    pub fn read(labels: &Labels, default_destination: Option<&str>) -> Option<Self> {
        let get = |name: &str| labels.get(name).map(|value| value.trim().to_owned());
        let schedule = get(LABEL).filter(|text| !matches!(text.as_str(), "" | "false" | "none"))?;
        let part = |name: &str| get(name).unwrap_or_default();
        let mut policy = Self {
            destination: match part(BACKUP_TO_LABEL) {
                destination if destination.is_empty() => {
                    default_destination.unwrap_or_default().to_owned()
                }
                destination => destination,
            },
            keep: part(BACKUP_KEEP_LABEL),
            before: part(BACKUP_BEFORE_LABEL),
            after: part(BACKUP_AFTER_LABEL),
            is_live: is_live(labels),
            database: Database::read(labels),
            has_secret: !part(skep_objects::BACKUP_SECRET_LABEL).is_empty(),
            schedule,
            ..Self::default()
        };
        match policy.check(labels) {
            Ok(due) => policy.due = Some(due),
            Err(problem) => policy.problem = Some(problem),
        }
        Some(policy)
    }

    fn check(&self, labels: &Labels) -> Result<Schedule, String> {
        let is_own = |name: &&String| {
            name.strip_prefix(LABEL)
                .is_some_and(|rest| rest.starts_with('.'))
        };
        if let Some(unknown) = labels
            .keys()
            .filter(is_own)
            .find(|name| skep_objects::labels::find(name).is_none())
        {
            return Err(format!("unknown label {unknown}"));
        }
        if self.destination.is_empty() {
            let text =
                "no backup destination: set the label skep.backup.to, or backup-to in daemon.json";
            return Err(text.to_owned());
        }
        Destination::parse(&self.destination).map_err(|error| error.to_string())?;
        self.database.dump_and_load()?;
        if !self.keep.is_empty() {
            let keep = self.keep.parse::<RetentionPolicy>();
            keep.map_err(|error| error.to_string())?;
        }
        let schedule = self.schedule.parse::<Schedule>();
        schedule.map_err(|error| error.to_string())
    }
}

/// It also applies to a volume without a schedule.
pub(super) fn is_live(labels: &Labels) -> bool {
    let value = labels.get(skep_objects::BACKUP_LIVE_LABEL);
    value.is_some_and(|value| skep_objects::go_bool::parse(value.trim()) == Some(true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_that_makes_no_sense_is_a_problem_with_its_reason() {
        let read = |labels: &[(&str, &str)], destination| {
            let labels = labels.iter();
            let labels =
                labels.map(|(name, value)| (format!("skep.backup{name}"), (*value).to_owned()));
            BackupPolicy::read(&labels.collect(), destination)
        };
        let problem = |labels: &[(&str, &str)]| read(labels, Some("/b")).unwrap().problem.unwrap();
        assert_eq!(read(&[(".keep", "1d")], None), None);
        assert_eq!(read(&[("", "none")], Some("/b")), None);
        let policy = read(&[("", "@daily"), (".keep", "7d")], Some("/b")).unwrap();
        assert!(policy.due.is_some() && policy.problem.is_none() && policy.destination == "/b");
        assert!(problem(&[("", "daily")]).contains("invalid schedule \"daily\""));
        assert!(problem(&[("", "@daily"), (".keep", "ever")]).contains("\"ever\""));
        assert!(problem(&[("", "@daily"), (".until", "x")]).contains("skep.backup.until"));
        let nowhere = read(&[("", "@daily")], None).unwrap();
        assert!(
            nowhere
                .problem
                .unwrap()
                .starts_with("no backup destination")
        );
    }
}
