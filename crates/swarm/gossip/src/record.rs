//! The protobuf messages in which members announce networks and the addresses on them.

use prost::Message;

/// The wrapper of all others.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Envelope {
    #[prost(enumeration = "Kind", tag = "1")]
    pub kind: i32,
    #[prost(bytes = "vec", tag = "2")]
    pub data: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum Kind {
    Unknown = 0,
    NetworkEvent = 1,
    TableEvent = 2,
    PushPull = 3,
    BulkSync = 4,
    Several = 5,
    NodeEvent = 6,
}

impl Kind {
    /// Wraps a message of this kind.
    pub fn wrap(self, message: &impl Message) -> Vec<u8> {
        let envelope = Envelope {
            kind: self.into(),
            data: message.encode_to_vec(),
        };
        envelope.encode_to_vec()
    }
}

/// A member that comes to a network or leaves it.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct NetworkEvent {
    /// 1 joins, 2 leaves.
    #[prost(int32, tag = "1")]
    pub action: i32,
    #[prost(uint64, tag = "2")]
    pub time: u64,
    #[prost(string, tag = "3")]
    pub member: String,
    #[prost(string, tag = "4")]
    pub network: String,
}

/// A member that comes or leaves altogether.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct NodeEvent {
    #[prost(int32, tag = "1")]
    pub action: i32,
    #[prost(uint64, tag = "2")]
    pub time: u64,
    #[prost(string, tag = "3")]
    pub member: String,
}

pub(crate) const JOIN: i32 = 1;
pub(crate) const LEAVE: i32 = 2;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct TableEvent {
    /// 1 creates, 2 changes, 3 deletes.
    #[prost(int32, tag = "1")]
    pub action: i32,
    #[prost(uint64, tag = "2")]
    pub time: u64,
    #[prost(string, tag = "3")]
    pub owner: String,
    #[prost(string, tag = "4")]
    pub network: String,
    #[prost(string, tag = "5")]
    pub table: String,
    #[prost(string, tag = "6")]
    pub key: String,
    #[prost(bytes = "vec", tag = "7")]
    pub value: Vec<u8>,
    /// For how many seconds a deleted entry is still remembered.
    #[prost(int32, tag = "8")]
    pub remembered_secs: i32,
}

pub(crate) const CREATE: i32 = 1;
pub(crate) const UPDATE: i32 = 2;
pub(crate) const DELETE: i32 = 3;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct PushPull {
    #[prost(uint64, tag = "1")]
    pub time: u64,
    #[prost(message, repeated, tag = "2")]
    pub attachments: Vec<Attachment>,
    #[prost(string, tag = "3")]
    pub member: String,
}

/// A member on a network.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Attachment {
    #[prost(string, tag = "1")]
    pub network: String,
    #[prost(uint64, tag = "2")]
    pub time: u64,
    #[prost(string, tag = "3")]
    pub member: String,
    #[prost(bool, tag = "4")]
    pub is_leaving: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct BulkSync {
    #[prost(uint64, tag = "1")]
    pub time: u64,
    /// Whether an answer is wanted.
    #[prost(bool, tag = "2")]
    pub is_question: bool,
    #[prost(string, tag = "3")]
    pub member: String,
    #[prost(string, repeated, tag = "4")]
    pub networks: Vec<String>,
    #[prost(bytes = "vec", tag = "5")]
    pub payload: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Several {
    #[prost(message, repeated, tag = "1")]
    pub parts: Vec<Part>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Part {
    #[prost(bytes = "vec", tag = "1")]
    pub message: Vec<u8>,
}

/// Puts wrapped messages into one.
pub(crate) fn several(messages: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    let parts = messages.into_iter().map(|message| Part { message });
    Kind::Several.wrap(&Several {
        parts: parts.collect(),
    })
}

/// Where an address is: its hardware address and its node.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PeerRecord {
    /// With the length of the subnet's prefix: `10.0.1.7/24`.
    #[prost(string, tag = "1")]
    pub address: String,
    #[prost(string, tag = "2")]
    pub mac: String,
    /// The node's address on the data path.
    #[prost(string, tag = "3")]
    pub node_address: String,
}

/// The endpoint at an address: names, and the service that it belongs to.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct EndpointRecord {
    #[prost(string, tag = "1")]
    pub name: String,
    /// Empty outside of services, as the two after it.
    #[prost(string, tag = "2")]
    pub service_name: String,
    #[prost(string, tag = "3")]
    pub service_id: String,
    #[prost(string, tag = "4")]
    pub virtual_ip: String,
    /// Without the length of a prefix.
    #[prost(string, tag = "5")]
    pub address: String,
    /// On the ingress network only, in the managers' order.
    #[prost(message, repeated, tag = "6")]
    pub ports: Vec<PortRecord>,
    /// Of the service.
    #[prost(string, repeated, tag = "7")]
    pub aliases: Vec<String>,
    /// Of this endpoint alone.
    #[prost(string, repeated, tag = "8")]
    pub own_aliases: Vec<String>,
    /// Gets no new connections.
    #[prost(bool, tag = "9")]
    pub is_disabled: bool,
}

/// A published port.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PortRecord {
    #[prost(string, tag = "1")]
    pub name: String,
    /// As SwarmKit numbers them: TCP, UDP, SCTP.
    #[prost(int32, tag = "2")]
    pub protocol: i32,
    #[prost(uint32, tag = "3")]
    pub target: u32,
    #[prost(uint32, tag = "4")]
    pub published: u32,
}
