//! Processes many files in parallel on several threads.

use std::sync::LazyLock;
use std::thread;

/// Asked once: the answer is read out of several files.
static THREADS: LazyLock<usize> =
    LazyLock::new(|| thread::available_parallelism().map_or(1, usize::from));

/// What `work` makes of each item, in their order. No thread begins for fewer than `least` items.
///
/// The threads are children of the caller's and not those of a pool: so they have its root directory and its
/// namespaces, which may be a container's.
pub fn map<T: Sync, R: Send>(items: &[T], least: usize, work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let count = (*THREADS).min(items.len() / least.max(1));
    if count < 2 {
        return items.iter().map(work).collect();
    }
    let work = |share: &[T]| share.iter().map(&work).collect::<Vec<R>>();
    let mut shares = items.chunks(items.len().div_ceil(count));
    let own = shares.next().unwrap_or_default();
    thread::scope(|scope| {
        let others: Vec<_> = shares
            .map(|share| scope.spawn(move || work(share)))
            .collect();
        let mut done = work(own);
        for other in others {
            match other.join() {
                Ok(more) => done.extend(more),
                Err(panic) => std::panic::resume_unwind(panic),
            }
        }
        done
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_come_in_the_order_of_the_items() {
        let items: Vec<usize> = (0..1001).collect();
        for least in [0, 1, 100, 5000] {
            let doubled = map(&items, least, |item| item * 2);
            assert!(doubled.iter().enumerate().all(|(at, item)| *item == at * 2));
            assert_eq!(doubled.len(), items.len());
        }
        assert!(map(&[0; 0], 1, |item| *item).is_empty());
    }
}
