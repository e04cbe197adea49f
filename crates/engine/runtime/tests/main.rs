//! Tests of the runtime with real containers.

#![allow(clippy::unwrap_used)] // helpers of tests panic as tests do

mod conformance;
mod container;
mod external;
mod image_disk;
mod logs;
mod oci;
mod shim;
mod support;
