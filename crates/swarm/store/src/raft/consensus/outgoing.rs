//! The messages that wait to be sent.

use skep_objects::raftpb::{Message, MessageType};

/// Messages to other members.
#[derive(Debug)]
pub(super) struct Outgoing {
    from: u64,
    messages: Vec<Message>,
}

impl Outgoing {
    pub(super) fn new(from: u64) -> Self {
        Outgoing {
            from,
            messages: Vec::new(),
        }
    }

    /// Adds a message. `body` has the fields that its type needs; absent ones are zero to every reader.
    pub(super) fn push(&mut self, kind: MessageType, to: u64, term: u64, body: Message) {
        self.messages.push(Message {
            r#type: Some(kind as i32),
            to: Some(to),
            from: Some(self.from),
            term: Some(term),
            ..body
        });
    }

    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(super) fn take(&mut self) -> Vec<Message> {
        std::mem::take(&mut self.messages)
    }
}
