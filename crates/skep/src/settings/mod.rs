//! The daemon's settings: flags, daemon.json, and the versions of the API that it speaks.

mod api_version;
pub mod config;
pub mod data_root;
pub mod file;
pub mod flags;

pub use api_version::ApiVersion;
pub use config::Config;
