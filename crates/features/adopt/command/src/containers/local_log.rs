//! Converts logs between skep's format and that of dockerd's `local` driver, which the cache for remote drivers also
//! uses.
//!
//! ```text
//! Docker   length (4, big endian) | protobuf: source, time, line without its end, part | length again
//! skep     {"log":"line\n","stream":"stdout","time":"…"}     as json-file has it
//! ```

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Write};
use std::path::Path;

use flate2::Compression;
use flate2::bufread::MultiGzDecoder;
use flate2::write::GzEncoder;
use prost::Message;
use serde::{Deserialize, Serialize};
use skep_files::FileError;
use skep_objects::api::encode::{parse_time, unix_time};

use crate::error::Result;

/// dockerd splits lines at 16 KiB, so a longer entry is invalid.
const MAX_ENTRY_BYTES: usize = 1 << 20;

#[derive(Clone, PartialEq, Message)]
struct Entry {
    #[prost(string, tag = "1")]
    source: String,
    #[prost(int64, tag = "2")]
    time_nano: i64,
    #[prost(bytes = "vec", tag = "3")]
    line: Vec<u8>,
    #[prost(bool, tag = "4")]
    partial: bool,
    #[prost(message, optional, tag = "5")]
    part: Option<Part>,
}

#[derive(Clone, PartialEq, Message)]
struct Part {
    #[prost(bool, tag = "1")]
    last: bool,
    #[prost(string, tag = "2")]
    id: String,
    #[prost(int32, tag = "3")]
    ordinal: i32,
}

#[derive(Debug, Serialize, Deserialize)]
struct Line {
    log: String,
    stream: String,
    time: String,
}

/// Writes `to`, which ends in `.gz` if `from` does, in skep's form.
pub(super) fn to_skep(from: &Path, to: &Path) -> Result<()> {
    translate(from, to, |source, target| {
        let mut head = [0; 4];
        loop {
            match source.read_exact(&mut head) {
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(()),
                read => read?,
            }
            let length = usize::try_from(u32::from_be_bytes(head)).unwrap_or(usize::MAX);
            if length > MAX_ENTRY_BYTES {
                return Err(io::Error::new(ErrorKind::InvalidData, "invalid log entry"));
            }
            let mut entry = vec![0; length + head.len()];
            match source.read_exact(&mut entry) {
                // dockerd was killed while it wrote this.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(()),
                read => read?,
            }
            let entry = Entry::decode(&entry[..length])?;
            serde_json::to_writer(&mut *target, &line_of(entry))?;
            target.write_all(b"\n")?;
        }
    })
}

/// Writes `to` in dockerd's form.
pub(super) fn to_docker(from: &Path, to: &Path) -> Result<()> {
    translate(from, to, |source, target| {
        let mut text = Vec::new();
        while source.read_until(b'\n', &mut text)? > 0 {
            // Skips a line that a full disk or a killed shim truncated.
            if let Ok(line) = serde_json::from_slice::<Line>(&text) {
                let entry = entry_of(line).encode_to_vec();
                let length = u32::try_from(entry.len()).map_err(io::Error::other)?;
                target.write_all(&length.to_be_bytes())?;
                target.write_all(&entry)?;
                target.write_all(&length.to_be_bytes())?;
            }
            text.clear();
        }
        Ok(())
    })
}

fn line_of(entry: Entry) -> Line {
    let mut log = String::from_utf8_lossy(&entry.line).into_owned();
    let goes_on = entry.partial && !entry.part.is_some_and(|part| part.last);
    if !goes_on && !log.ends_with('\n') {
        log.push('\n');
    }
    let nanos = i32::try_from(entry.time_nano.rem_euclid(1_000_000_000)).unwrap_or(0);
    Line {
        log,
        stream: entry.source,
        time: unix_time(entry.time_nano.div_euclid(1_000_000_000), nanos),
    }
}

fn entry_of(line: Line) -> Entry {
    let text = line.log.strip_suffix('\n');
    let time = parse_time(&line.time).map(|time| time.unix_timestamp_nanos());
    Entry {
        source: line.stream,
        time_nano: time.and_then(|time| i64::try_from(time).ok()).unwrap_or(0),
        partial: text.is_none(),
        line: text.unwrap_or(&line.log).as_bytes().to_vec(),
        part: None,
    }
}

fn translate(
    from: &Path,
    to: &Path,
    work: impl FnOnce(&mut dyn BufRead, &mut dyn Write) -> io::Result<()>,
) -> Result<()> {
    let source = BufReader::new(File::open(from).map_err(FileError::on("open", from))?);
    let target = BufWriter::new(File::create(to).map_err(FileError::on("create", to))?);
    let is_compressed = from.extension().is_some_and(|extension| extension == "gz");
    let done = || match is_compressed {
        true => {
            let mut packed = GzEncoder::new(target, Compression::default());
            work(
                &mut BufReader::new(MultiGzDecoder::new(source)),
                &mut packed,
            )?;
            packed.finish()?.flush()
        }
        false => {
            let (mut source, mut target) = (source, target);
            work(&mut source, &mut target)?;
            target.flush()
        }
    };
    Ok(done().map_err(FileError::on("translate", from))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_comes_back_as_it_was() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        let lines = [
            r#"{"log":"one\n","stream":"stdout","time":"2026-12-22T09:30:00.123456789Z"}"#,
            r#"{"log":"a part","stream":"stderr","time":"2026-12-22T09:30:01Z"}"#,
            r#"{"log":"\n","stream":"stdout","time":"2026-12-22T09:30:02Z"}"#,
        ];
        std::fs::write(at("skep"), lines.join("\n") + "\n{\"log\":\"cut").unwrap();
        to_docker(&at("skep"), &at("docker")).unwrap();
        let mut binary = std::fs::read(at("docker")).unwrap();
        binary.extend([0, 0, 0, 9, 1]);
        std::fs::write(at("docker"), binary).unwrap();
        to_skep(&at("docker"), &at("again")).unwrap();
        let again = std::fs::read_to_string(at("again")).unwrap();
        assert_eq!(again.lines().collect::<Vec<_>>(), lines);
        std::fs::write(at("other"), "no log at all").unwrap();
        assert!(to_skep(&at("other"), &at("again")).is_err());
    }
}
