//! Tests of feature logic on simulated time, without root or sockets. [`swarm`] describes the fixture.

#![allow(clippy::unwrap_used)] // helpers of tests panic as tests do

mod backups;
mod hooks;
mod local_data;
mod release_data;
mod releases;
mod schedules;
mod swarm;
mod volumes;
