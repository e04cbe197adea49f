//! What the routes of the Engine API share. Docker's routes are in the crate `skep`, and a [`Feature`] adds its own.

pub mod call;
mod control;
mod daemon;
pub mod error;
mod feature;
mod image_index;
pub mod log_options;
pub mod lookup;
mod operation;
pub mod query;
mod route;
pub mod secret_variables;
mod service_change;
pub mod task_output;
pub mod tunnel;
pub mod upload;
mod version;

pub use call::Response;
pub use control::Manager;
pub use daemon::{Call, Daemon, Program, Settings};
pub use error::{ApiError, Result};
pub use feature::{Feature, Setup};
pub use image_index::{ImageIndex, ImagePresence, LocateImage};
pub use operation::Operation;
pub use route::Route;
pub use service_change::{ChangeKind, ServiceChange};
pub use skep_manager::call_leader;
pub use skep_node::Finding;
pub use skep_objects::api::role::Role;
#[doc(hidden)]
pub use tonic;
pub use version::ApiVersion;
