//! Tests of the API's recorded responses and of the label table.

#![allow(clippy::unwrap_used)] // helpers of tests panic as tests do

mod api_host_golden;
mod labels;
