//! Writes the log file in a separate process, so that a hanging disk does not block the container.

use std::io;

use super::{Driver, Record};
use crate::shim::log::file::FileLog;
use crate::shim::spec::LogFile;

pub(super) struct File {
    spec: LogFile,
    log: Option<FileLog>,
}

impl File {
    pub(super) fn new(spec: LogFile) -> Self {
        Self { spec, log: None }
    }
}

impl Driver for File {
    fn connect(&mut self) -> io::Result<()> {
        if self.log.is_none() {
            self.log = Some(FileLog::open(self.spec.clone())?);
        }
        Ok(())
    }

    fn send(&mut self, record: &Record<'_>) -> io::Result<()> {
        let log = self.log.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let mut text = record.text.to_vec();
        if record.part.is_none_or(|part| part.is_last) {
            text.push(b'\n');
        }
        log.begin(record.time_ns, text.len());
        log.entry(record.stream, &text);
        log.end();
        Ok(())
    }
}
