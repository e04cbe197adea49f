//! [`Finding`]: the dry run's verdict on each object of the host: migrated, left behind, or a blocker.

/// What happens to an object in the migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// The migration does not start until this is fixed.
    Hinders,
    /// It stays with Docker, or loses something.
    Stays,
    Comes,
}

/// One line of the dry run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub fate: Fate,
    /// What it is about and what happens to it, as a sentence: `Container db logs to splunk.`
    pub what: String,
    /// What to do instead; empty for what is migrated.
    pub advice: String,
    /// Content that has to be copied, because it cannot be linked or renamed.
    pub copied_bytes: u64,
}

impl Finding {
    pub fn comes(what: impl Into<String>) -> Self {
        Self::new(Fate::Comes, what, "")
    }

    pub fn stays(what: impl Into<String>, advice: impl Into<String>) -> Self {
        Self::new(Fate::Stays, what, advice)
    }

    pub fn hinders(what: impl Into<String>, advice: impl Into<String>) -> Self {
        Self::new(Fate::Hinders, what, advice)
    }

    fn new(fate: Fate, what: impl Into<String>, advice: impl Into<String>) -> Self {
        Self {
            fate,
            what: what.into(),
            advice: advice.into(),
            copied_bytes: 0,
        }
    }
}
