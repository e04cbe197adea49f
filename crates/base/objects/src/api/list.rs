//! Lists that may have thousands of rows.

use super::container::ContainerSummary;
use super::service::Service;
use super::task::Task;

/// A list as JSON. It is serialised here and not where it is sent, since this crate is optimised for speed.
pub trait ToJson {
    /// The whole list.
    fn to_json(&self) -> serde_json::Result<Vec<u8>>;
}

macro_rules! to_json {
    ($($row:ty),*) => {$(
        impl ToJson for [$row] {
            fn to_json(&self) -> serde_json::Result<Vec<u8>> {
                serde_json::to_vec(self)
            }
        }
    )*};
}

to_json!(ContainerSummary, Service, Task);
