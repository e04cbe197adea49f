//! The Container Storage Interface (CSI), by which storage systems offer their volumes to clusters.
//!
//! - [`messages`]: those parts of the interface that skep uses.
//! - [`Driver`]: calls to a driver. Each message of a request knows its call ([`Call`]).
//! - [`capability`]: what a volume of the swarm asks of its driver.
//! - [`names`]: when two names mean one driver.

mod call;
pub mod capability;
mod driver;
pub mod messages;
pub mod names;

pub use call::Call;
pub use driver::{CsiError, Driver, DriverParts};
