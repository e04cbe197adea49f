//! Reads the wall clock for the retention, and keeps its gaps in a file.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use skep_files::Durability;

use crate::gaps::Gaps;

/// Far less than a gap, so that a restart is none.
const SAVE_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(crate) struct Clock {
    path: PathBuf,
    gaps: Gaps,
    /// The reading that the file has.
    saved: Option<SystemTime>,
}

impl Clock {
    /// Without a readable file, the node is known to have run only until `newest_line`.
    pub fn load(path: PathBuf, newest_line: Option<SystemTime>) -> Self {
        let json = std::fs::read(&path).unwrap_or_default();
        let stored = serde_json::from_slice::<Gaps>(&json).ok();
        Self {
            path,
            saved: stored.as_ref().map(|gaps| gaps.now),
            gaps: stored.unwrap_or_else(|| Gaps::new(newest_line.unwrap_or_else(SystemTime::now))),
        }
    }

    pub fn read(&mut self) -> &Gaps {
        let now = SystemTime::now();
        self.gaps.advance(now);
        let age = self.saved.and_then(|saved| now.duration_since(saved).ok());
        if age.is_none_or(|age| age >= SAVE_INTERVAL)
            && let Ok(json) = serde_json::to_vec(&self.gaps)
            // An outdated file only makes the next start see a longer gap, which keeps lines longer.
            && skep_files::replace(&self.path, &json, 0o600, Durability::Content).is_ok()
        {
            self.saved = Some(now);
        }
        &self.gaps
    }
}
