//! Line ranges in a file.

/// Lines of a file, counted from 1. Zeros mean no line.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LineRange {
    pub first: u32,
    pub last: u32,
}

impl LineRange {
    /// A range of one line.
    #[must_use]
    pub fn at(line: u32) -> Self {
        Self {
            first: line,
            last: line,
        }
    }

    /// Whether the range refers to any line.
    #[must_use]
    pub fn is_some(self) -> bool {
        self.first > 0
    }

    #[must_use]
    pub fn contains(self, line: u32) -> bool {
        (self.first..=self.last).contains(&line)
    }
}
