//! The reverse proxy: routes HTTP and HTTPS requests to services by domain.
//!
//! It knows nothing of a swarm but a [`Table`](table::Table): which requests go to which addresses, and what happens to
//! them on the way. It runs as an unprivileged process ([`run`]), so that a fault in it affects nothing else. A daemon
//! opens the ports and sends it the table ([`Control`]); while the daemon is down, it keeps serving.
//!
//! A module uses only those below it:
//!
//! - `process` - the process: its workers, and the daemon's commands; `control` - the daemon's side of that.
//! - `worker`, `connection` - one thread with its connections; `proxy_header`, `rewound` - what comes before HTTP.
//! - `requests` - HTTP on one connection; `exchange` - one request; `streams` - what is not HTTP.
//! - `proxy` - forwarding to a service's tasks.
//! - `shared` - the table, ready to be used; `services`, `routes`, `certificates` - its parts.
//! - `middlewares` - what a route does to requests and responses; `context` - what is known of a request.
//! - `response_body`, `record`, `metrics`, `pool`, `http2_connection`, `request_body`, `request_path`, `trust`, `permit`, `pattern`
//! - `idle`, `matcher`, `template`, `client_certificate`
//! - `table` - plain data.

mod certificates;
mod client_certificate;
mod connection;
mod context;
mod control;
mod exchange;
#[doc(hidden)]
pub mod fuzz;
mod health;
mod health_checks;
mod http2_connection;
mod idle;
mod matcher;
mod metrics;
mod middlewares;
mod pattern;
mod permit;
mod pool;
mod process;
mod proxy;
mod proxy_header;
mod record;
mod request_body;
mod request_path;
mod requests;
mod response_body;
mod rewound;
mod routes;
mod services;
mod shared;
mod streams;
pub mod table;
mod template;
mod tls_configs;
mod trust;
mod worker;

#[cfg(test)]
mod tests;

pub use control::{Command, Control, ControlError, Reply, SOCKET};
pub use metrics::Traffic;
pub use middlewares::check_middleware;
pub use pattern::{Pattern, PatternError};
pub use process::run;
pub use template::Template;
