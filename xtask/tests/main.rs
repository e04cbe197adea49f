//! Checks of the sources and the documentation.

#![allow(clippy::unwrap_used)] // helpers of tests panic as tests do

mod api_reference;
mod dependencies;
mod edges;
mod file_lengths;
mod http_clients;
mod links;
mod log_fields;
mod module_cycles;
mod named_code;
mod search_terms;
mod single_source;
mod support;
mod test_clusters;
