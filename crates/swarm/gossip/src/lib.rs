//! dockerd's gossip: how its nodes tell each other where containers are. With it a skep node takes part.
//!
//! [`Member`] runs one member. Everything below it is protocol without clock, socket or randomness:
//!
//! - `member` - sockets, streams and the clock around the state machine.
//! - `gossip` - the state machine: what comes in, what goes out.
//! - `announcer` - the own endpoints as entries; `database` - the entries of all, and who is on which network.
//! - `members` - who takes part, and who has gone; `visits`, `rounds` - who receives what, and when.
//! - `joins` - whose answer is missing on a network that this member has come to.
//! - `message`, `record`, `frame` - the formats.
//!
//! Invariants: whatever is received, memory and the work for one message are bounded. Unencrypted messages are not read.

mod announcer;
mod database;
mod dice;
mod frame;
#[doc(hidden)]
pub mod fuzz;
mod gossip;
mod joins;
mod member;
mod members;
mod message;
mod record;
mod rounds;
mod visits;

pub use announcer::OwnEndpoint;
pub use frame::GossipKey;
pub use gossip::AnnouncedEndpoint;
pub use joins::JOIN_TIMEOUT;
pub use member::{Member, MemberConfig, NetworkNews, PORT, Part};
pub use record::{EndpointRecord, PeerRecord, PortRecord};
