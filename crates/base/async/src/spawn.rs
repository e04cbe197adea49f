//! Spawns work on tokio through trait objects.
//!
//! tokio compiles its task machinery, hundreds of functions, again for each type of future and closure that it is
//! given. Behind a trait object they share one copy, for the price of one allocation.

#![allow(clippy::disallowed_methods)] // These are the replacements.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::task::{JoinError, JoinHandle};

type AnyOutput = Box<dyn Any + Send>;

/// Work from [`spawn_blocking`]. Await it for the result. The work continues if this is dropped.
#[derive(Debug)]
pub struct BlockingHandle<T> {
    handle: JoinHandle<AnyOutput>,
    output: PhantomData<fn() -> T>,
}

impl<T: 'static> Future for BlockingHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.handle).poll(context).map_ok(|output| {
            *output
                .downcast()
                .expect("the handle has the type that the work returns")
        })
    }
}

/// Like `tokio::spawn`.
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(boxed(future))
}

/// Erases the type of a future, for the `spawn` methods of `JoinSet`, `TaskTracker` and the runtime.
pub fn boxed<T>(
    future: impl Future<Output = T> + Send + 'static,
) -> Pin<Box<dyn Future<Output = T> + Send>> {
    Box::pin(future)
}

/// Like `tokio::task::spawn_blocking`.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> BlockingHandle<T> {
    BlockingHandle {
        handle: spawn_any_blocking(Box::new(|| Box::new(work()))),
        output: PhantomData,
    }
}

fn spawn_any_blocking(work: Box<dyn FnOnce() -> AnyOutput + Send>) -> JoinHandle<AnyOutput> {
    tokio::task::spawn_blocking(work)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn blocking_work_returns_its_value_or_its_panic() {
        assert_eq!(spawn_blocking(|| "done").await.unwrap(), "done");
        let panicked = spawn_blocking(|| -> u8 { panic!("failed") }).await;
        assert!(panicked.unwrap_err().is_panic());
    }

    #[tokio::test]
    async fn blocking_work_runs_without_its_handle() {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        drop(spawn_blocking(|| sender.send(7)));
        assert_eq!(receiver.await, Ok(7));
    }
}
