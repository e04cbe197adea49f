//! What failed, in sentences for users. The dashboard, the command line and `swarm doctor` all take them from
//! here. Answers of the API keep Docker's texts.
//!
//! - [`TaskFailure`]: why a task ended, or has no node.
//! - [`refusal()`]: what an API does not do, and why.

mod placement;
mod refusal;
mod task;

pub use placement::is_unschedulable;
pub use refusal::refusal;
pub use task::{CONSTRAINTS_UNMET, OUT_OF_MEMORY, TaskFailure};

/// The part of a text between two marks.
fn between<'a>(text: &'a str, begin: &str, end: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(begin)?;
    rest.split_once(end).map(|(found, _)| found)
}

/// A size as its user gave it: `8M` are 8 MB, though they are 8,388,608 bytes.
fn size(bytes: i64) -> String {
    const UNITS: [(&str, u32); 3] = [("GB", 3), ("MB", 2), ("kB", 1)];
    for base in [1024_i64, 1000] {
        for (unit, power) in UNITS {
            let one = base.pow(power);
            if bytes >= one && bytes % one == 0 {
                return format!("{} {unit}", bytes / one);
            }
        }
    }
    format!("{bytes} bytes")
}

#[cfg(test)]
mod tests;
