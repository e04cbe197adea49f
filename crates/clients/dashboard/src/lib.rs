//! The dashboard: a single-page web interface to manage a swarm or one host.
//!
//! It is a client of the Docker Engine API, like the command line, so that it works with a dockerd too.
//! The page (`assets/`) calls the API through this server, which authorizes every request.
//!
//! - [`command`]: `skep dashboard`, the local single-user dashboard, and the commands that manage users and API keys.
//! - [`Dashboard`]: serves connections that the caller accepts. `server` routes the requests.
//! - [`access`]: authenticates a request, by a one-time link or as a user of a team.
//! - `routes` and `engine_routes` have the role of every route.

pub mod access;
mod api_keys;
mod assets;
mod audit;
mod audit_events;
mod audit_page;
mod client_address;
pub mod command;
mod dashboard;
mod deployer;
mod ended_sessions;
mod engine_routes;
mod failed_passwords;
mod forward;
#[doc(hidden)]
pub mod fuzz;
mod identity;
mod info;
mod key_commands;
mod keys;
mod login;
mod newest_images;
pub mod oidc;
mod overview;
mod own_page;
mod page_request;
mod passwords;
mod programs;
mod registries;
mod registry_auth;
mod request_path;
mod response_filters;
mod responses;
mod routes;
mod same_site;
mod server;
mod session;
mod stack;
mod stream;
mod team;
mod terminal;
#[cfg(test)]
mod tests;
mod user_commands;
pub mod users;
mod users_page;
mod viewer_query;
mod viewer_secrets;

pub use audit::{AUDIT_FILE, Audit};
pub use client_address::TrustedProxies;
pub use command::COMMANDS;
pub use dashboard::Dashboard;
pub use engine_routes::set_feature_routes;
pub use identity::Identity;
pub use login::{Login, LoginError};
pub use own_page::LocalDashboard;
pub use programs::ApiAuth;
#[doc(hidden)]
pub use routes::viewer_routes;
pub use team::Team;
