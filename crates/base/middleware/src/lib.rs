//! The reverse proxy's routing [`table`], and what its rules and [`middlewares`] do to a request. No I/O.
//!
//! Managers and the command line validate a label with the same code that the proxy runs.

pub mod client_certificate;
pub mod context;
pub mod matcher;
pub mod middlewares;
pub mod pattern;
pub mod permit;
pub mod request_path;
pub mod table;
pub mod template;

pub use middlewares::check_middleware;
pub use pattern::{Pattern, PatternError};
pub use template::Template;
