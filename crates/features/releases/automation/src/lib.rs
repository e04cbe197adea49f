//! What the leader does to stacks without a user: it deploys their Git branches and followed images, and removes expired previews.
//!
//! Each change is an ordinary release, and `skep-releases` decides in its transaction whether it is allowed.
//!
//! **Invariants.** A check that finds nothing new writes nothing to the store. A commit's result is stored with its release, so a
//! new leader repeats only what was interrupted. A stack file is loaded in a process that sees only its checkout.

mod api;
mod expiry;
mod git;
mod images;
mod keys;
mod lifetime;
mod messages;
mod requests;
mod server;
mod webhook;

pub use api::AutomationFeature;
pub use git::{ROLE, main};
pub use server::GitStacks;
