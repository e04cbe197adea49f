//! The state of the mirror. Its lock is never held during I/O on the image, so the daemon gets answers while the disk hangs.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use skep_blocks::stream::PieceWriter;
use skep_blocks::{Range, Ranges};
use skep_lease::{FlushBarrier, Flushing};

/// Writes wait while the subscriber lacks this much, which also bounds what a flush waits for.
const MAX_BUFFERED: usize = 1 << 20;
/// This much is sent without a flush.
const BATCH_BYTES: usize = MAX_BUFFERED / 2;
/// Then the subscription ends. The daemon may be waiting for memory that only these writes can free.
const SUBSCRIBER_TIMEOUT: Duration = Duration::from_secs(10);
/// Beyond this, the images have to be compared.
const MAX_RANGES: usize = 100_000;

#[derive(Default)]
pub(crate) struct WriteLog {
    state: Mutex<State>,
    writable: Condvar,
    idle: Condvar,
    due: Condvar,
}

#[derive(Default)]
struct State {
    barrier: FlushBarrier,
    /// Flushes that the local disk has, with the functions that acknowledge them.
    waiting: BTreeMap<u64, Box<dyn FnOnce() + Send>>,
    written: Ranges,
    has_overflowed: bool,
    in_flight: usize,
    pauses: usize,
    buffer: Option<Buffer>,
}

struct Buffer {
    subscriber: u64,
    pieces: Vec<u8>,
    /// Including zeros, which take no space in `pieces`.
    bytes: usize,
    is_due: bool,
}

pub(crate) struct Paused<'a>(&'a WriteLog);

pub(crate) struct Subscriber<'a> {
    log: &'a WriteLog,
    id: u64,
    node: String,
    /// Covers what it has got so far.
    flush: u64,
    /// Swapped with the buffer. The allocator would keep freed batches for each thread.
    batch: Vec<u8>,
}

impl State {
    fn acknowledge(&mut self) {
        while let Some(first) = self
            .waiting
            .first_entry()
            .filter(|it| self.barrier.may_acknowledge(*it.key()))
        {
            first.remove()();
        }
    }

    fn buffer_of(&mut self, subscriber: u64) -> Option<&mut Buffer> {
        self.buffer
            .as_mut()
            .filter(|it| it.subscriber == subscriber)
    }
}

impl WriteLog {
    /// `store` writes the data to the image.
    pub fn write(&self, offset: u64, data: &[u8], store: impl FnOnce()) -> io::Result<()> {
        let mut state = self.state.lock();
        let is_full = |it: &mut State| {
            it.buffer
                .as_ref()
                .is_some_and(|it| it.bytes >= MAX_BUFFERED)
        };
        if self
            .writable
            .wait_while_for(&mut state, is_full, SUBSCRIBER_TIMEOUT)
            .timed_out()
        {
            self.replace_buffer(&mut state, None);
        }
        self.writable.wait_while(&mut state, |it| it.pauses > 0);
        state.in_flight += 1;
        drop(state);
        store();
        let mut state = self.state.lock();
        state.in_flight -= 1;
        state.written.add(Range {
            offset,
            length: data.len() as u64,
        });
        if state.written.len() > MAX_RANGES {
            (state.written, state.has_overflowed) = (Ranges::default(), true);
        }
        if let Some(buffer) = &mut state.buffer {
            PieceWriter::new(&mut buffer.pieces).piece(offset, data)?;
            buffer.bytes += data.len();
            if buffer.bytes >= BATCH_BYTES {
                buffer.is_due = true;
                self.due.notify_all();
            }
        }
        self.idle.notify_all();
        Ok(())
    }

    /// The replica syncs its disk at the same time as `sync` does here. `acknowledge` may be called later, by another thread.
    pub fn flush(&self, sync: impl FnOnce(), acknowledge: impl FnOnce() + Send + 'static) {
        let mut state = self.state.lock();
        let flush = state.barrier.begin();
        if let Some(buffer) = &mut state.buffer {
            buffer.is_due = true;
        }
        drop(state);
        self.due.notify_all();
        sync();
        let mut state = self.state.lock();
        state.waiting.insert(flush, Box::new(acknowledge));
        state.acknowledge();
    }

    /// Returns the node that has every acknowledged write.
    pub fn set(&self, flushing: Flushing) -> Option<String> {
        let mut state = self.state.lock();
        let before = state.barrier.awaited().map(str::to_owned);
        state.barrier.set(flushing);
        if state.barrier.awaited() != before.as_deref() {
            self.replace_buffer(&mut state, None);
        }
        state.acknowledge();
        state.barrier.in_sync().map(str::to_owned)
    }

    /// The writes that have completed since the last call. `None` if they were too many.
    pub fn take(&self) -> Option<Ranges> {
        let mut state = self.state.lock();
        let written = std::mem::take(&mut state.written);
        (!std::mem::take(&mut state.has_overflowed)).then_some(written)
    }

    /// While it lasts, the image is as after a power cut.
    pub fn pause(&self) -> Paused<'_> {
        let mut state = self.state.lock();
        state.pauses += 1;
        self.idle.wait_while(&mut state, |it| it.in_flight > 0);
        Paused(self)
    }

    /// `None` unless flushes wait for this node.
    pub fn subscribe(&self, node: String) -> Option<Subscriber<'_>> {
        let mut state = self.state.lock();
        state.barrier.awaited().filter(|it| *it == node)?;
        let id = state.barrier.begin();
        self.replace_buffer(
            &mut state,
            Some(Buffer {
                subscriber: id,
                pieces: Vec::new(),
                bytes: 0,
                is_due: false,
            }),
        );
        Some(Subscriber {
            log: self,
            id,
            node,
            flush: id,
            batch: Vec::new(),
        })
    }

    fn replace_buffer(&self, state: &mut State, buffer: Option<Buffer>) {
        state.buffer = buffer;
        self.writable.notify_all();
        self.due.notify_all();
    }
}

impl Subscriber<'_> {
    /// `None` if the subscription has ended.
    pub fn next(&mut self, timeout: Duration) -> Option<&[u8]> {
        let mut state = self.log.state.lock();
        self.log.due.wait_while_for(
            &mut state,
            |it| it.buffer_of(self.id).is_some_and(|it| !it.is_due),
            timeout,
        );
        let buffer = state.buffer_of(self.id)?;
        (buffer.bytes, buffer.is_due) = (0, false);
        self.batch.clear();
        std::mem::swap(&mut self.batch, &mut buffer.pieces);
        self.flush = state.barrier.begin();
        self.log.writable.notify_all();
        Some(&self.batch)
    }

    pub fn confirm(&self) {
        let mut state = self.log.state.lock();
        state.barrier.confirm(&self.node, self.flush);
        state.acknowledge();
    }
}

impl Drop for Subscriber<'_> {
    fn drop(&mut self) {
        let mut state = self.log.state.lock();
        if state.buffer_of(self.id).is_some() {
            self.log.replace_buffer(&mut state, None);
        }
    }
}

impl Drop for Paused<'_> {
    fn drop(&mut self) {
        self.0.state.lock().pauses -= 1;
        self.0.writable.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, channel};

    use super::*;

    fn commit(log: &WriteLog, bytes: usize) -> Receiver<()> {
        let (done, acknowledged) = channel();
        log.write(0, &vec![1; bytes], || {}).unwrap();
        log.flush(|| {}, move || done.send(()).unwrap());
        acknowledged
    }

    fn subscribe(log: &WriteLog) -> Subscriber<'_> {
        log.set(Flushing::With("two".into()));
        assert!(log.subscribe("three".into()).is_none());
        log.subscribe("two".into()).unwrap()
    }

    #[test]
    fn a_confirmation_covers_only_the_flushes_before_its_batch() {
        let log = WriteLog::default();
        let mut subscriber = subscribe(&log);
        let first = commit(&log, 4096);
        subscriber.confirm();
        assert!(
            subscriber
                .next(Duration::ZERO)
                .unwrap()
                .ends_with(&[1; 4096])
        );
        let second = commit(&log, 4096);
        assert!(first.try_recv().is_err());
        subscriber.confirm();
        drop(subscriber);
        assert_eq!(
            [first, second].map(|it| it.try_recv().is_ok()),
            [true, false]
        );
    }

    #[test]
    fn flushing_alone_ends_the_subscription_and_releases_its_writers() {
        let log = WriteLog::default();
        let mut subscriber = subscribe(&log);
        let first = commit(&log, MAX_BUFFERED);
        std::thread::scope(|scope| {
            scope.spawn(|| commit(&log, 4096).recv().unwrap());
            log.set(Flushing::Alone);
        });
        first.try_recv().unwrap();
        log.set(Flushing::With("two".into()));
        assert_eq!(subscriber.next(Duration::ZERO), None);
        subscriber.confirm();
        assert_eq!(log.set(Flushing::With("two".into())), None);
        assert_eq!(log.take().unwrap().bytes(), MAX_BUFFERED as u64);
    }
}
