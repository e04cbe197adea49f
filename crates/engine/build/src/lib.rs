//! Image builds.
//!
//! - [`request`]: what is to be built, as any client asks for it.
//! - [`client`]: what the client of a build provides while it runs: files, secrets, credentials.
//! - [`progress`]: the progress that the client receives.
//! - [`plan`]: the graph of steps that a Dockerfile means; pure.
//! - `solve`: does the steps that the `cache` does not have; `exec` does one; `export` delivers.
//! - [`buildkit`]: builds as clients of BuildKit ask for them; [`classic`]: as all others do.
//!
//! [`Builder`] puts them together.

mod attestations;
mod base_images;
mod builder;
pub mod buildkit;
mod cache;
pub mod classic;
pub mod client;
mod client_files;
mod context;
mod definition;
mod error;
mod exec;
mod export;
mod files;
#[doc(hidden)]
pub mod fuzz;
mod notes;
mod output;
mod parsed_request;
pub mod plan;
mod prepare;
pub mod progress;
mod remote_cache;
mod report;
pub mod request;
mod solve;
mod span;
mod step_containers;
mod subrequests;

pub use builder::{BuildResult, Builder};
pub use cache::{CacheEntry, PruneOptions, Pruned};
pub use client::BuildClient;
pub use error::{BuildError, SourceLines};
pub use progress::{ProgressEvent, ProgressSender};
pub use request::BuildRequest;
