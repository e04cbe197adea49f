//! Opens the rotated files of a log. They stay open while they are read, because rotation renames them:
//! `log.1` becomes `log.2` or `log.1.gz`.

use std::fs::File;
use std::io::{BufRead, BufReader, Seek};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::error::{EngineError, Result};

/// The longest first line that is looked at: an entry of 16 KiB of text, escaped, and what is around it.
const MAX_LINE_BYTES: u64 = 160 << 10;

/// One such file, or the log itself.
pub(super) struct RotatedFile {
    file: File,
    path: PathBuf,
    inode: u64,
    is_compressed: bool,
    /// Lines at its beginning that are not wanted.
    pub(super) skip: usize,
}

impl RotatedFile {
    /// The log itself, to be compared.
    fn log(file: &File, path: &Path) -> Result<Self> {
        let open = || {
            Ok(Self {
                inode: file.metadata()?.ino(),
                file: file.try_clone()?,
                path: path.to_owned(),
                is_compressed: false,
                skip: 0,
            })
        };
        open().map_err(EngineError::io("read", path))
    }

    /// Its lines, but for those to skip.
    pub(super) fn lines(mut self) -> Result<Box<dyn BufRead + Send>> {
        let mut source = self.source()?;
        let mut line = Vec::new();
        for _ in 0..self.skip {
            line.clear();
            source
                .read_until(b'\n', &mut line)
                .map_err(EngineError::io("read", &self.path))?;
        }
        Ok(source)
    }

    pub(super) fn count_lines(&mut self) -> Result<usize> {
        let mut source = self.source()?;
        let mut count = 0;
        loop {
            let part = source
                .fill_buf()
                .map_err(EngineError::io("read", &self.path))?;
            if part.is_empty() {
                return Ok(count);
            }
            count += part.iter().filter(|byte| **byte == b'\n').count();
            let length = part.len();
            source.consume(length);
        }
    }

    /// How many lines come before the first that is too late.
    pub(super) fn count_lines_before(&mut self, is_late: impl Fn(&[u8]) -> bool) -> Result<usize> {
        let mut source = self.source()?;
        let mut line = Vec::new();
        let mut count = 0;
        loop {
            line.clear();
            let read = source.read_until(b'\n', &mut line);
            if read.map_err(EngineError::io("read", &self.path))? == 0 || is_late(&line) {
                return Ok(count);
            }
            count += 1;
        }
    }

    fn source(&mut self) -> Result<Box<dyn BufRead + Send>> {
        let fail = EngineError::io("read", &self.path);
        let rewound = self.file.rewind().and_then(|()| self.file.try_clone());
        let file = BufReader::new(rewound.map_err(fail)?);
        Ok(match self.is_compressed {
            true => Box::new(BufReader::new(flate2::bufread::MultiGzDecoder::new(file))),
            false => Box::new(file),
        })
    }

    /// Whether both are one file, whatever it was called when it was opened. Compressing makes another
    /// file of the same lines.
    fn is_same(&mut self, other: &mut Self) -> bool {
        if self.inode == other.inode || self.is_compressed == other.is_compressed {
            return self.inode == other.inode;
        }
        // What cannot be read is no file that is known; a reader of its lines gets the error.
        match (self.first_line(), other.first_line()) {
            (Ok(one), Ok(other)) => one == other,
            _ => false,
        }
    }

    fn first_line(&mut self) -> Result<Vec<u8>> {
        let mut line = Vec::new();
        if self.is_compressed {
            let source = std::io::Read::take(self.source()?, MAX_LINE_BYTES);
            BufReader::new(source).read_until(b'\n', &mut line)
        } else {
            // Another reader may depend on the current file offset.
            let from_start = FromStart(&self.file, 0);
            BufReader::new(std::io::Read::take(from_start, MAX_LINE_BYTES))
                .read_until(b'\n', &mut line)
        }
        .map_err(EngineError::io("read", &self.path))?;
        Ok(line)
    }

    /// When its first line was written.
    pub(super) fn began(&mut self) -> Option<SystemTime> {
        let line = self.first_line().ok()?;
        super::read::parse(&line).map(|line| line.time)
    }
}

/// Reads without changing the file offset that other readers share.
struct FromStart<'f>(&'f File, u64);

impl std::io::Read for FromStart<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let n = self.0.read_at(buffer, self.1)?;
        self.1 += n as u64;
        Ok(n)
    }
}

/// The log at `path` and the files rotated out of it, newest first.
///
/// The log may be rotated between two reads of the directory. Then a file can appear twice, or a newer
/// file under an older number. So the directory is read until the log stays the same file.
pub(super) fn open_all(path: &Path) -> Result<(Option<File>, Vec<RotatedFile>)> {
    /// The largest number of attempts, for a container that rotates its log all the time.
    const MAX_ATTEMPTS: usize = 100;
    for _ in 1..MAX_ATTEMPTS {
        let found = look(path)?;
        let inode = |meta: std::fs::Metadata| meta.ino();
        let is_settled = match &found {
            (Some(current), _) => {
                let own = current.metadata().map(inode);
                let there = std::fs::metadata(path).map(inode);
                own.is_ok_and(|own| there.is_ok_and(|there| own == there))
            }
            // There is no log during a rotation, or the container has none.
            (None, rotated) => rotated.is_empty() && !path.exists(),
        };
        if is_settled {
            return Ok(found);
        }
    }
    look(path)
}

fn look(path: &Path) -> Result<(Option<File>, Vec<RotatedFile>)> {
    let current = match File::open(path) {
        Ok(file) => Some(file),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        Err(error) => return Err(EngineError::io("open", path)(error)),
    };
    let mut log = current
        .as_ref()
        .map(|file| RotatedFile::log(file, path))
        .transpose()?;
    let mut found: Vec<RotatedFile> = Vec::new();
    let mut is_gap = false;
    for n in 1.. {
        let Some(mut file) = open_one(path, n)? else {
            // During a rotation, one number is missing.
            if std::mem::replace(&mut is_gap, true) {
                break;
            }
            continue;
        };
        is_gap = false;
        let seen = match found.last_mut().or(log.as_mut()) {
            Some(last) => last.is_same(&mut file),
            None => false,
        };
        if !seen {
            found.push(file);
        }
    }
    Ok((current, found))
}

/// The log at `path` as it is now, and the files between it and `known`, oldest first. `known` was the
/// log before and has been read; older files are skipped.
pub(super) fn after(path: &Path, known: &File) -> Result<(Option<File>, Vec<RotatedFile>)> {
    let mut known = RotatedFile::log(known, path)?;
    let began = known.began();
    let (current, all) = open_all(path)?;
    let mut newer = Vec::new();
    for mut file in all {
        if file.is_same(&mut known) || file.began() < began {
            break;
        }
        newer.push(file);
    }
    newer.reverse();
    Ok((current, newer))
}

/// The file of a number. It may be compressed between the two looks.
fn open_one(path: &Path, n: u32) -> Result<Option<RotatedFile>> {
    for suffix in ["", ".gz"] {
        let mut name = path.as_os_str().to_owned();
        name.push(format!(".{n}{suffix}"));
        let path = PathBuf::from(name);
        let opened = File::open(&path).and_then(|file| {
            let inode = file.metadata()?.ino();
            Ok(RotatedFile {
                file,
                inode,
                is_compressed: !suffix.is_empty(),
                path: path.clone(),
                skip: 0,
            })
        });
        match opened {
            Ok(file) => return Ok(Some(file)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => return Err(EngineError::io("open", &path)(error)),
        }
    }
    Ok(None)
}
