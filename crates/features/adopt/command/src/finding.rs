//! [`Finding`]: the dry run's verdict on each object of the host: migrated, left behind, or a blocker.

use crate::fact::{Fact, Property, Subject};

/// What happens to an object in the migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// The migration does not start until this is fixed.
    Blocker,
    /// It stays with Docker, or loses something.
    Warning,
    Migrated,
}

/// One line of the dry run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub verdict: Verdict,
    /// What it is about and what happens to it, as a sentence: `Container db logs to splunk.`
    pub what: String,
    /// What to do instead; empty for what is migrated.
    pub advice: String,
    /// Content that has to be copied, because it cannot be linked or renamed.
    pub copied_bytes: u64,
    /// What will no longer hold afterwards. The check does not count it as a difference.
    pub announced: Vec<Fact>,
    /// The container or service whose data is lost.
    pub loss_of: Option<String>,
}

impl Finding {
    pub fn migrated(what: impl Into<String>) -> Self {
        Self::new(Verdict::Migrated, what, "")
    }

    pub fn warning(what: impl Into<String>, advice: impl Into<String>) -> Self {
        Self::new(Verdict::Warning, what, advice)
    }

    pub fn blocker(what: impl Into<String>, advice: impl Into<String>) -> Self {
        Self::new(Verdict::Blocker, what, advice)
    }

    /// The loss of an anonymous volume of a container or service. It blocks the migration until it is accepted.
    pub fn lost_volume(kind: &str, name: &str, target: &str) -> Self {
        let what = format!("{kind} {name} LOSES THE DATA in its anonymous volume at {target}.");
        let advice = format!(
            "Copy the data to a named volume first, or accept that with --accept-loss {name}"
        );
        Self {
            loss_of: Some(name.to_owned()),
            ..Self::blocker(what, advice)
        }
    }

    /// Lets the migration go on, if this is the loss of data of one of these containers and services.
    pub fn accept_loss(&mut self, names: &[String]) {
        if self
            .loss_of
            .as_ref()
            .is_some_and(|name| names.contains(name))
        {
            self.verdict = Verdict::Warning;
            self.advice.clear();
        }
    }

    #[must_use]
    pub fn announcing(mut self, fact: Fact) -> Self {
        self.announced.push(fact);
        self
    }

    /// Announces that an object will be missing.
    #[must_use]
    pub fn leaving(self, subject: &Subject) -> Self {
        self.announcing(subject.with(Property::Exists))
    }

    fn new(verdict: Verdict, what: impl Into<String>, advice: impl Into<String>) -> Self {
        Self {
            verdict,
            what: what.into(),
            advice: advice.into(),
            copied_bytes: 0,
            announced: Vec::new(),
            loss_of: None,
        }
    }
}
