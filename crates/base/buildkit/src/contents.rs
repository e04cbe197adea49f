//! Messages of containerd's content service, through which a client exposes cache directories. Field numbers
//! are containerd's.

use prost::{Enumeration, Message};

/// A request for a blob's metadata.
#[derive(Clone, PartialEq, Message)]
pub struct InfoRequest {
    #[prost(string, tag = "1")]
    pub digest: String,
}

/// Confirms that the blob exists.
#[derive(Clone, PartialEq, Message)]
pub struct InfoResponse {}

/// A request for a range of a blob; by default, all of it.
#[derive(Clone, PartialEq, Message)]
pub struct ReadRequest {
    #[prost(string, tag = "1")]
    pub digest: String,
    #[prost(int64, tag = "2")]
    pub offset: i64,
    #[prost(int64, tag = "3")]
    pub size: i64,
}

/// A chunk of a blob.
#[derive(Clone, PartialEq, Message)]
pub struct ReadResponse {
    #[prost(int64, tag = "1")]
    pub offset: i64,
    #[prost(bytes = "vec", tag = "2")]
    pub data: Vec<u8>,
}

/// The action of a write request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum Action {
    Stat = 0,
    /// Writes data.
    Write = 1,
    Commit = 2,
}

/// A chunk of a blob to write.
#[derive(Clone, PartialEq, Message)]
pub struct WriteRequest {
    #[prost(enumeration = "Action", tag = "1")]
    pub action: i32,
    /// Identifies the upload.
    #[prost(string, tag = "2")]
    pub reference: String,
    /// The length of the blob.
    #[prost(int64, tag = "3")]
    pub total: i64,
    #[prost(string, tag = "4")]
    pub expected: String,
    #[prost(int64, tag = "5")]
    pub offset: i64,
    #[prost(bytes = "vec", tag = "6")]
    pub data: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct WriteResponse {
    #[prost(enumeration = "Action", tag = "1")]
    pub action: i32,
    /// Bytes so far.
    #[prost(int64, tag = "4")]
    pub offset: i64,
}
