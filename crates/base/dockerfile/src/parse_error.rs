//! Dockerfile syntax errors, with their lines.

use crate::line_range::LineRange;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("dockerfile parse error on line {}: {cause}", lines.first)]
pub struct ParseError {
    pub lines: LineRange,
    pub cause: String,
}

impl ParseError {
    pub(crate) fn new(lines: LineRange, cause: impl Into<String>) -> Self {
        let cause = cause.into();
        Self { lines, cause }
    }
}
