//! Writes a directory in overlayfs's form as the archive of an image's layer.

use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use super::Writer;
use super::writer::FileRead;
use crate::layered_root::{is_opaque, is_whiteout};
use crate::parallel;

/// So many files are in memory at a time, each of 16 KiB at most.
const FILES_PER_BATCH: usize = 128;
/// So many are worth a thread.
const MIN_FILES_PER_THREAD: usize = 16;

impl<W: Write> Writer<W> {
    /// Appends everything below `root`, sorted by name, except what `skip` matches. Overlayfs whiteouts
    /// become layer whiteouts.
    pub fn append_layer(&mut self, root: &Path, skip: &dyn Fn(&Path) -> bool) -> io::Result<()> {
        self.append_below(root, root, skip)
    }

    fn append_below(
        &mut self,
        root: &Path,
        dir: &Path,
        skip: &dyn Fn(&Path) -> bool,
    ) -> io::Result<()> {
        let mut entries = Vec::new();
        for entry in std::fs::read_dir(dir)? {
            let entry = entry?;
            entries.push((entry.path(), entry.file_type()?.is_dir()));
        }
        entries.sort();
        // Files between two directories are read side by side.
        for run in entries.chunk_by(|(_, one), (_, other)| !one && !other) {
            for batch in run.chunks(FILES_PER_BATCH) {
                let batch = batch.iter().map(|(path, _)| path.as_path());
                let batch: Vec<&Path> = batch.filter(|path| !skip(path)).collect();
                let read = parallel::map(&batch, MIN_FILES_PER_THREAD, |path| FileRead::of(path));
                for (path, read) in batch.into_iter().zip(read) {
                    match read {
                        Ok(read) => self.append_entry(root, path, read, skip)?,
                        // Gone since it was listed.
                        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                        Err(error) => return Err(error),
                    }
                }
            }
        }
        Ok(())
    }

    fn append_entry(
        &mut self,
        root: &Path,
        path: &Path,
        read: FileRead,
        skip: &dyn Fn(&Path) -> bool,
    ) -> io::Result<()> {
        let inside = path.strip_prefix(root).unwrap_or(path);
        let inside = inside.as_os_str().as_bytes();
        if is_whiteout(&read.meta) {
            let name = path.file_name().unwrap_or_default().as_bytes();
            let beside = inside.strip_suffix(name).unwrap_or_default();
            return self.append_mark(&[beside, b".wh.", name].concat());
        }
        if read.meta.is_dir() {
            self.append_read(path, &[inside, b"/"].concat(), read)?;
            if is_opaque(path) {
                self.append_mark(&[inside, b"/.wh..wh..opq"].concat())?;
            }
            return self.append_below(root, path, skip);
        }
        match read.meta.file_type().is_socket() {
            true => Ok(()),
            false => self.append_read(path, inside, read),
        }
    }
}
