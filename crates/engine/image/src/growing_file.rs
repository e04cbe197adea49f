//! A file that is read while it is written.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, stream};
use tokio::sync::watch;

const CHUNK_BYTES: u64 = 1 << 20;

#[derive(Debug, Default)]
struct Growth {
    file: Option<Arc<File>>,
    bytes: u64,
    is_whole: bool,
}

/// The side that reads.
#[derive(Debug, Clone)]
pub(crate) struct GrowingFile(watch::Receiver<Growth>);

/// Tells the readers how far the file is. If it is dropped before the file is whole, they get an error.
#[derive(Debug)]
pub(crate) struct GrowthSender(watch::Sender<Growth>);

/// Both sides of a file that does not exist yet.
pub(crate) fn growing_file() -> (GrowthSender, GrowingFile) {
    let (sender, file) = watch::channel(Growth::default());
    (GrowthSender(sender), GrowingFile(file))
}

impl GrowthSender {
    /// Names the file that others write, and says later how much of it can be read.
    pub(crate) fn begin(&self, file: File) {
        self.0
            .send_modify(|growth| growth.file = Some(Arc::new(file)));
    }

    /// Says that so many bytes can be read.
    pub(crate) fn grow_to(&self, bytes: u64) {
        self.0.send_modify(|growth| growth.bytes = bytes);
    }

    /// A writer whose content can be read from `file` at once.
    pub(crate) fn writer<W: Write>(&self, file: File, inner: W) -> GrowingWriter<'_, W> {
        self.begin(file);
        GrowingWriter {
            sender: self,
            inner,
        }
    }

    pub(crate) fn finish(self) {
        self.0.send_modify(|growth| growth.is_whole = true);
    }
}

/// See [`GrowthSender::writer`].
#[derive(Debug)]
pub(crate) struct GrowingWriter<'a, W> {
    sender: &'a GrowthSender,
    inner: W,
}

impl<W: Write> Write for GrowingWriter<'_, W> {
    fn write(&mut self, content: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(content)?;
        let grow = |growth: &mut Growth| growth.bytes += written as u64;
        self.sender.0.send_modify(grow);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl GrowingFile {
    /// The size of the file, once it is whole.
    pub(crate) fn size(&self) -> Option<u64> {
        let growth = self.0.borrow();
        growth.is_whole.then_some(growth.bytes)
    }

    /// Its content from the beginning, each part as soon as it is there.
    pub(crate) fn content(&self) -> impl Stream<Item = io::Result<Bytes>> + Send + use<> {
        self.content_from(0)
    }

    /// The same without so many bytes at the beginning.
    pub(crate) fn content_from(
        &self,
        first: u64,
    ) -> impl Stream<Item = io::Result<Bytes>> + Send + use<> {
        stream::try_unfold((self.0.clone(), first), async |(mut growth, sent)| {
            let has_more = |growth: &Growth| growth.is_whole || growth.bytes > sent;
            let (file, bytes) = match growth.wait_for(has_more).await {
                Ok(growth) => (growth.file.clone(), growth.bytes),
                Err(_) => return Err(io::Error::other("the file was not finished")),
            };
            let length = CHUNK_BYTES.min(bytes.saturating_sub(sent));
            let Some(file) = file.filter(|_| length > 0) else {
                return Ok(None);
            };
            let read = move || {
                let mut part = vec![0; usize::try_from(length).map_err(io::Error::other)?];
                file.read_exact_at(&mut part, sent).map(|()| part)
            };
            let part = skep_async::spawn_blocking(read).await;
            let part = part.map_err(io::Error::other)??;
            Ok(Some((part.into(), (growth, sent + length))))
        })
    }
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt as _;

    use super::*;

    #[tokio::test]
    async fn readers_get_what_is_written_meanwhile() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let (sender, growing) = growing_file();
        let late = growing.clone();
        let reader = skep_async::spawn(read(growing));
        let mut writer = sender.writer(file.reopen().unwrap(), &file);
        let mut all = Vec::new();
        for (letter, length) in [(b'a', 1), (b'b', 70_000), (b'c', 3 << 20)] {
            let part = vec![letter; length];
            writer.write_all(&part).unwrap();
            all.extend(part);
            tokio::task::yield_now().await;
        }
        assert_eq!(late.size(), None);
        sender.finish();
        assert!(reader.await.unwrap().unwrap() == all);
        assert_eq!(late.size(), Some(all.len() as u64));
        assert!(read(late).await.unwrap() == all);
    }

    #[tokio::test]
    async fn an_end_without_a_finish_is_an_error() {
        let (sender, growing) = growing_file();
        drop(sender);
        assert!(read(growing).await.is_err());
        let (sender, growing) = growing_file();
        sender.finish();
        assert!(read(growing).await.unwrap().is_empty());
    }

    async fn read(file: GrowingFile) -> io::Result<Vec<u8>> {
        let parts: Vec<Bytes> = file.content().try_collect().await?;
        Ok(parts.concat())
    }
}
