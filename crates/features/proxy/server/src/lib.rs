//! The reverse proxy: routes HTTP and HTTPS requests to services by domain.
//!
//! It knows nothing of a swarm but a [`Table`](skep_middleware::table::Table): which requests go to which addresses, and what happens to
//! them on the way. It runs as an unprivileged process ([`run`]), so that a fault in it affects nothing else. A daemon
//! opens the ports and sends it the table ([`Control`]); while the daemon is down, it keeps serving.
//!
//! A module uses only those below it:
//!
//! - `process` - the process: its workers, and the daemon's commands; `control` - the daemon's side of that.
//! - `worker`, `connection` - one thread with its connections; `proxy_header`, `rewound` - what comes before HTTP.
//! - `requests` - HTTP on one connection; `exchange` - one request; `streams` - what is not HTTP.
//! - `proxy` - forwarding to a service's tasks.
//! - `shared` - the table, ready to be used; `services`, `last_tasks`, `routes`, `certificates` - its parts.
//! - `failure` - why a request got no response.
//! - `responses` - what middlewares do to a response.
//! - `response_body`, `record`, `metrics`, `pool`, `http2_connection`, `request_body`, `trust`, `idle`
//! - `expect`, `framing`, `request_line` - details of HTTP/1.

mod certificates;
mod connection;
mod control;
mod exchange;
mod expect;
mod failure;
mod framing;
#[doc(hidden)]
pub mod fuzz;
mod health;
mod health_checks;
mod http2_connection;
mod idle;
mod last_tasks;
mod metrics;
mod pool;
mod process;
mod proxy;
mod proxy_header;
mod record;
mod request_body;
mod request_copy;
mod request_line;
mod requests;
mod response_body;
mod responses;
mod reuse;
mod rewound;
mod routes;
mod services;
mod shared;
mod streams;
mod tls_configs;
mod trust;
mod worker;

#[cfg(test)]
mod tests;

pub use control::{Command, Control, ControlError, Reply, SOCKET};
pub use metrics::{TaskTraffic, Traffic};
pub use process::run;
