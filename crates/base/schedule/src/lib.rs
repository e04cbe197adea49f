//! Schedules and retention policies: rules over the calendar, as labels state them.

mod attempts;
mod retention_policy;
mod schedule;
mod zoned;

pub use attempts::Attempts;
pub use retention_policy::{InvalidRetentionPolicy, RetentionPolicy};
pub use schedule::{InvalidSchedule, Schedule};
pub use zoned::ZonedSchedule;
