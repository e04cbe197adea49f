//! Lists that may have thousands of rows.

use serde::Serializer as _;

use super::container::ContainerSummary;
use super::service::Service;
use super::task::Task;

/// A list as JSON. It is serialised here and not where it is sent, since this crate is optimised for speed.
pub trait ToJson: Sized {
    /// Each row is dropped before the next is made, so that they all reuse the same memory.
    fn to_json(rows: &mut dyn Iterator<Item = Self>) -> serde_json::Result<Vec<u8>>;
}

macro_rules! to_json {
    ($($row:ty),*) => {$(
        impl ToJson for $row {
            fn to_json(rows: &mut dyn Iterator<Item = Self>) -> serde_json::Result<Vec<u8>> {
                let mut json = serde_json::Serializer::new(Vec::new());
                json.collect_seq(rows)?;
                Ok(json.into_inner())
            }
        }
    )*};
}

to_json!(ContainerSummary, Service, Task);
