//! Notes for the user about a request before anything is done: options that have no effect here.

/// Lines of the build's log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Notes(Vec<String>);

impl Notes {
    pub fn add(&mut self, line: impl Into<String>) {
        let line = line.into();
        if !self.0.contains(&line) {
            self.0.push(line);
        }
    }

    /// An option that a newer client may have sent.
    pub fn unknown(&mut self, what: &str, name: &str) {
        self.add(format!("{what} {name:?} is not known and has no effect"));
    }

    pub fn lines(&self) -> &[String] {
        &self.0
    }
}
