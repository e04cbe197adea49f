//! What all asynchronous code shares: spawning, and the delays between retries.

mod backoff;
mod spawn;

pub use backoff::Backoff;
pub use spawn::{BlockingHandle, boxed, spawn, spawn_blocking};
