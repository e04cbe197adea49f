//! The Container Storage Interface (CSI), by which storage systems offer their volumes to clusters.
//!
//! - [`messages`]: those parts of the interface that skep uses.
//! - [`Driver`]: calls to a driver. The request type selects the method ([`Call`]).
//! - [`capability`]: the capabilities that a cluster volume requests.
//! - [`names`]: compares driver names.

mod call;
pub mod capability;
mod driver;
pub mod messages;
pub mod names;

pub use call::Call;
pub use driver::{CsiError, Driver, DriverParts};
