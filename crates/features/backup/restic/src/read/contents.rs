//! Fills files: reads each pack once, and writes each blob to every file offset that uses it.

use std::fs::File;
use std::os::unix::fs::FileExt as _;

use skep_files::FileError;

use super::long_path::ShortPath;
use super::plan::{Blob, Plan};
use crate::error::Result;
use crate::parallel;
use crate::repository::BlobReader;
use crate::store::FileKind;
use crate::write::Progress;

/// Blobs that are closer to each other are read at once: that is quicker than to ask twice.
const GAP: u32 = 256 << 10;
/// No more is read at once.
const MOST: u32 = 32 << 20;
/// What holes of files consist of.
const PAGE: usize = 4096;

pub(super) fn write(reader: &BlobReader<'_>, plan: &Plan, progress: &Progress) -> Result<()> {
    let mut runs = Vec::new();
    for (pack, blobs) in &plan.packs {
        let mut blobs: Vec<&Blob> = blobs.iter().collect();
        blobs.sort_by_key(|blob| blob.location.offset);
        let mut run: Vec<&Blob> = Vec::new();
        for blob in blobs {
            if let (Some(first), Some(last)) = (run.first(), run.last()) {
                let end = last.location.offset + last.location.length;
                let (gap, all) = (
                    blob.location.offset.saturating_sub(end),
                    (blob.location.offset + blob.location.length)
                        .saturating_sub(first.location.offset),
                );
                if gap > GAP || all > MOST {
                    runs.push((*pack, std::mem::take(&mut run)));
                }
            }
            run.push(blob);
        }
        runs.push((*pack, run));
    }
    let done = parallel::map(runs, |(pack, run)| {
        write_run(reader, plan, pack, &run, progress)
    });
    done.map(drop)
}

fn write_run(
    reader: &BlobReader<'_>,
    plan: &Plan,
    pack: u32,
    run: &[&Blob],
    progress: &Progress,
) -> Result<()> {
    let (Some(first), Some(last)) = (run.first(), run.last()) else {
        return Ok(());
    };
    let start = first.location.offset;
    let part = u64::from(start)..u64::from(last.location.offset) + u64::from(last.location.length);
    let name = reader.index.pack(pack);
    let encrypted = reader.repository.read(FileKind::Pack, &name, Some(part))?;
    for blob in run {
        progress.check()?;
        let from = (blob.location.offset - start) as usize;
        let encrypted = encrypted.get(from..from + blob.location.length as usize);
        let content = reader.open(blob.id, blob.location, encrypted.unwrap_or_default())?;
        for (file, offset) in &blob.goes_to {
            let (path, _) = &plan.made[*file];
            let opened = ShortPath::of(path).and_then(|it| File::options().write(true).open(&*it));
            let written = opened.and_then(|file| write_at(&file, &content, *offset));
            written.map_err(FileError::on("write", path))?;
            progress.add(u64::from(*offset == 0), content.len() as u64);
        }
    }
    Ok(())
}

/// Writes all but pages of zeros, which the new file has already.
fn write_at(file: &File, content: &[u8], offset: u64) -> std::io::Result<()> {
    let is_hole = |page: &&[u8]| page.len() == PAGE && page.iter().all(|byte| *byte == 0);
    let mut at = 0;
    while at < content.len() {
        let rest = &content[at..];
        let holes = rest.chunks(PAGE).take_while(is_hole).count() * PAGE;
        at += holes;
        let pages = rest[holes..].chunks(PAGE).take_while(|page| !is_hole(page));
        let length = pages.map(<[u8]>::len).sum::<usize>();
        skep_files::reserve::check(file, length as u64)?;
        file.write_all_at(&content[at..at + length], offset + at as u64)?;
        at += length;
    }
    Ok(())
}
