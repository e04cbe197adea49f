//! Access to parts that do not always exist.

use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;
use skep_store::Store;
use tonic::Status;

/// The end of the error for a missing part.
const MISSING: &str = " is stopped";

/// A part that exists only while this manager leads. gRPC services live as long as the manager, and
/// find the current part here.
#[derive(Debug)]
pub struct LeaderPart<T> {
    name: &'static str,
    part: Arc<RwLock<Option<Arc<T>>>>,
}

impl<T> Clone for LeaderPart<T> {
    fn clone(&self) -> Self {
        Self {
            name: self.name,
            part: self.part.clone(),
        }
    }
}

impl<T> LeaderPart<T> {
    /// Creates an empty one. Errors mention `name` while the part is missing.
    pub fn new(name: &'static str) -> Self {
        Self {
            name,
            part: Arc::default(),
        }
    }

    /// Sets or removes the part.
    pub fn set(&self, part: Option<Arc<T>>) {
        *self.part.write() = part;
    }

    /// Returns the part. The error makes callers look for another manager.
    pub fn get(&self) -> Result<Arc<T>, Status> {
        let part = self.part.read().clone();
        part.ok_or_else(|| Status::aborted(format!("{}{MISSING}", self.name)))
    }
}

/// Whether this is the error of [`LeaderPart::get`]: the manager has not begun its term yet, or has ended it.
pub(crate) fn is_missing(status: &Status) -> bool {
    status.code() == tonic::Code::Aborted && status.message().ends_with(MISSING)
}

/// The store. It exists once this manager's raft member has started, which is after its services.
#[derive(Debug, Clone, Default)]
pub struct LateStore(Arc<OnceLock<Store>>);

impl LateStore {
    /// Sets the store. A second call has no effect.
    pub fn set(&self, store: Store) {
        let _ = self.0.set(store);
    }

    /// Returns the store. The error makes callers try again.
    pub fn get(&self) -> Result<&Store, Status> {
        self.0
            .get()
            .ok_or_else(|| Status::unavailable("this manager is still starting"))
    }
}

impl From<Store> for LateStore {
    fn from(store: Store) -> Self {
        let late = Self::default();
        late.set(store);
        late
    }
}
