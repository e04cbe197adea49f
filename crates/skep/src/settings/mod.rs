//! The daemon's settings: flags, daemon.json, and the versions of the API that it speaks.

pub mod config;
pub mod data_root;
pub mod file;
pub mod flags;

pub use config::Config;
pub use skep_api::ApiVersion;
