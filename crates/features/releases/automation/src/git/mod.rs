//! Follows Git branches: checks them, fetches their commits, and deploys those.

mod access;
mod checkout;
mod follower;
mod followers;
mod http_check;
mod lost_images;
mod repository;
mod sandbox;
mod sandbox_process;
mod shared;

pub use access::{fingerprint, parse_host_key};
pub use followers::Followers;
pub use sandbox_process::{ROLE, main};
