//! What a transaction about one service leaves for the event loop to do.

use skep_manager::support::ControlError;

pub type Result<T> = std::result::Result<T, ControlError>;

#[derive(Debug, Default)]
pub struct Step {
    /// When to look at the service again, in seconds since 1970.
    pub deadline: Option<i64>,
    /// A run is in progress, and may end by a change of its node.
    pub is_running: bool,
    /// The task whose last lines are needed.
    pub wanted_log: Option<String>,
    /// Events for the audit log, with their results.
    pub audit: Vec<(String, String)>,
}

impl Step {
    pub fn wake_at(&mut self, time: i64) {
        self.deadline = Some(self.deadline.map_or(time, |it| it.min(time)));
    }
}
