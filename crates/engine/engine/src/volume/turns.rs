//! Serializes operations by name. A plugin that hangs delays only those for the same volume.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(super) struct Turns(Mutex<BTreeMap<String, Arc<Mutex<()>>>>);

impl Turns {
    /// Does `work` when all that came before it for this name is done.
    pub(super) fn take<T>(&self, name: &str, work: impl FnOnce() -> T) -> T {
        let turn = self.0.lock().entry(name.to_owned()).or_default().clone();
        let done = {
            let _turn = turn.lock();
            work()
        };
        let mut turns = self.0.lock();
        // Only the map's reference and this one remain, so there are no waiters.
        if Arc::strong_count(&turn) == 2 {
            turns.remove(name);
        }
        done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_name_is_worked_on_by_one_at_a_time_and_forgotten() {
        let turns = Turns::default();
        let inside = Mutex::new(());
        let work = || turns.take("a", || drop(inside.try_lock().expect("nobody else")));
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..100).for_each(|_| work()));
            }
        });
        assert!(turns.0.lock().is_empty());
    }
}
