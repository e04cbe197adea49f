//! The lines of a container's output as people see them.
//!
//! A log has entries, not lines: a long line is cut into several, and a line has whatever was meant for a terminal.
//! [`Joiner`] makes lines of entries, and [`visible`] gives their text. Whatever searches or shows output uses both.
//! Docker's routes for logs keep the bytes.

mod join;
mod text;

pub use join::{Joiner, MAX_ENTRY_BYTES, MAX_LINE_BYTES, is_continued};
pub use text::{visible, visible_lines};
