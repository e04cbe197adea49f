//! Runs work in parallel. Most of it waits for a disk or a server.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::error::Result;

/// Threads that read, pack and send at a time: while some wait, the others keep the processors busy.
pub(crate) const THREADS: usize = 6;

/// Lets other processes go before the calling thread. A job's main thread keeps its priority: on a busy host it would
/// take ten times as long to open the repository, while a hook may have locked a database.
pub(crate) fn lower_priority() {
    let _ = rustix::process::nice(10);
}

/// Runs `work` on each item, and returns the results in any order. Stops at the first error.
pub(crate) fn map<T: Send, R: Send>(
    items: Vec<T>,
    work: impl Fn(T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    let threads = THREADS.min(items.len());
    let items = Mutex::new(items.into_iter());
    let (done, failed) = (Mutex::new(Vec::new()), AtomicBool::new(false));
    let run = || -> Result<()> {
        lower_priority();
        while !failed.load(Ordering::Relaxed) {
            let Some(item) = items.lock().next() else {
                break;
            };
            let result = work(item).inspect_err(|_| failed.store(true, Ordering::Relaxed))?;
            done.lock().push(result);
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(run)).collect();
        // All are waited for, also after an error.
        let ended = threads.into_iter().map(|thread| match thread.join() {
            Ok(ended) => ended,
            Err(panic) => std::panic::resume_unwind(panic),
        });
        let ended: Vec<Result<()>> = ended.collect();
        ended.into_iter().collect::<Result<()>>()
    })?;
    Ok(done.into_inner())
}
