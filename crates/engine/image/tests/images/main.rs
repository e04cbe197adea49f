//! Images come and go whole: in and out of archives, to and from registries, also where these behave
//! oddly.

#![allow(clippy::unwrap_used)] // helpers of tests panic as tests do

mod account;
mod adoption;
mod certificates;
mod concurrency;
mod debian_registry;
mod gc;
mod implicit_dirs;
mod layer;
mod neighbours;
mod odd;
mod pulls;
mod redirects;
mod server;
mod store;
mod transfers;
