//! The messages of members: a byte for the kind, and a map.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::frame::msgpack::{Fields, Value, write};

const PING: u8 = 0;
const INDIRECT_PING: u8 = 1;
const ACK: u8 = 2;
const SUSPECT: u8 = 3;
const ALIVE: u8 = 4;
const DEAD: u8 = 5;
const PUSH_PULL: u8 = 6;
const SEVERAL: u8 = 7;
const USER: u8 = 8;
const NACK: u8 = 11;

/// Lowest, highest and spoken version of the members' protocol, and of what is carried.
const VERSIONS: [u8; 6] = [1, 5, 2, 0, 0, 0];
/// Names are ids of nodes, or twelve hexadecimal digits.
const MAX_NAME_BYTES: usize = 128;

/// What is believed of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Belief {
    Alive,
    Suspect,
    Dead,
    Left,
}

/// News of a member, as they are passed on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct News {
    pub belief: Belief,
    pub name: String,
    pub incarnation: u32,
    /// Known of living members only.
    pub address: Option<SocketAddr>,
    pub from: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Message {
    Ping {
        number: u32,
        /// The intended recipient; empty means any.
        name: String,
        /// Where the answer goes, if not to the sender.
        source: Option<SocketAddr>,
        from: String,
    },
    IndirectPing {
        number: u32,
        name: String,
        target: SocketAddr,
        source: Option<SocketAddr>,
    },
    Ack(u32),
    Nack(u32),
    News(News),
    User(Vec<u8>),
}

/// The address in a message; None if there is none.
fn address(fields: &Fields<'_>, ip: &str, port: &str) -> Option<SocketAddr> {
    let bytes = fields.bytes(ip);
    let ip = match bytes.len() {
        4 => IpAddr::from(<[u8; 4]>::try_from(bytes).ok()?),
        16 => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
        _ => return None,
    };
    let port = u16::try_from(fields.number(port)).ok()?;
    (port != 0 && !ip.is_unspecified()).then_some(SocketAddr::new(ip, port))
}

fn ip_bytes(ip: IpAddr) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => Ipv4Addr::octets(&ip).to_vec(),
        IpAddr::V6(ip) => Ipv6Addr::octets(&ip).to_vec(),
    }
}

fn name(fields: &Fields<'_>, field: &str) -> Option<String> {
    let text = std::str::from_utf8(fields.bytes(field)).ok()?;
    (text.len() <= MAX_NAME_BYTES).then(|| text.to_owned())
}

impl Message {
    /// Reads the messages of a packet. What cannot be read is left out.
    pub fn read_all(packet: &[u8]) -> Vec<Message> {
        let Some(rest) = packet.strip_prefix(&[SEVERAL]) else {
            return Message::read(packet).into_iter().collect();
        };
        let Some((count, rest)) = rest.split_first() else {
            return Vec::new();
        };
        let Some((lengths, mut bodies)) = rest.split_at_checked(usize::from(*count) * 2) else {
            return Vec::new();
        };
        let mut messages = Vec::new();
        for length in lengths.as_chunks::<2>().0 {
            let length = usize::from(u16::from_be_bytes(*length));
            let Some((body, after)) = bodies.split_at_checked(length) else {
                break;
            };
            messages.extend(Message::read(body));
            bodies = after;
        }
        messages
    }

    fn read(message: &[u8]) -> Option<Message> {
        let (kind, mut body) = message.split_first()?;
        if *kind == USER {
            return Some(Message::User(body.to_vec()));
        }
        let fields = Fields::read(&mut body)?;
        let (number, named) = (fields.short("SeqNo"), name(&fields, "Node")?);
        let source = address(&fields, "SourceAddr", "SourcePort");
        Some(match *kind {
            PING => Message::Ping {
                number,
                name: named,
                source,
                from: name(&fields, "SourceNode")?,
            },
            INDIRECT_PING => Message::IndirectPing {
                number,
                name: named,
                target: address(&fields, "Target", "Port")?,
                source,
            },
            ACK => Message::Ack(number),
            NACK => Message::Nack(number),
            ALIVE | SUSPECT | DEAD => Message::News(News::read(*kind, named, &fields)?),
            _ => return None,
        })
    }

    pub fn write(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let number = |number: &u32| ("SeqNo", Value::Number((*number).into()));
        match self {
            Message::Ping {
                number: sequence,
                name,
                source,
                from,
            } => {
                out.push(PING);
                let (ip, port) = parts(source.as_ref());
                let fields = [
                    number(sequence),
                    ("Node", Value::Bytes(name.as_bytes())),
                    ("SourceAddr", Value::Bytes(&ip)),
                    ("SourcePort", port),
                    ("SourceNode", Value::Bytes(from.as_bytes())),
                ];
                write(&mut out, &fields);
            }
            Message::IndirectPing {
                number: sequence,
                name,
                target,
                source,
            } => {
                out.push(INDIRECT_PING);
                let (target, port) = parts(Some(target));
                let (ip, source_port) = parts(source.as_ref());
                let fields = [
                    number(sequence),
                    ("Target", Value::Bytes(&target)),
                    ("Port", port),
                    ("Node", Value::Bytes(name.as_bytes())),
                    ("Nack", Value::Bool(true)),
                    ("SourceAddr", Value::Bytes(&ip)),
                    ("SourcePort", source_port),
                ];
                write(&mut out, &fields);
            }
            Message::Ack(sequence) => {
                out.push(ACK);
                write(&mut out, &[number(sequence), ("Payload", Value::Nil)]);
            }
            Message::Nack(sequence) => {
                out.push(NACK);
                write(&mut out, &[number(sequence)]);
            }
            Message::News(news) => news.write(&mut out),
            Message::User(body) => {
                out.push(USER);
                out.extend(body);
            }
        }
        out
    }
}

fn parts(address: Option<&SocketAddr>) -> (Vec<u8>, Value<'static>) {
    let ip = address.map(|address| ip_bytes(address.ip()));
    let port = address.map_or(0, SocketAddr::port);
    (ip.unwrap_or_default(), Value::Number(port.into()))
}

impl News {
    fn read(kind: u8, named: String, fields: &Fields<'_>) -> Option<News> {
        let from = name(fields, "From")?;
        let belief = match kind {
            ALIVE => Belief::Alive,
            SUSPECT => Belief::Suspect,
            _ if from == named => Belief::Left,
            _ => Belief::Dead,
        };
        let address = address(fields, "Addr", "Port");
        if named.is_empty() || (belief == Belief::Alive && address.is_none()) {
            return None;
        }
        Some(News {
            belief,
            name: named,
            incarnation: fields.short("Incarnation"),
            address,
            from,
        })
    }

    fn write(&self, out: &mut Vec<u8>) {
        let incarnation = ("Incarnation", Value::Number(self.incarnation.into()));
        let name = ("Node", Value::Bytes(self.name.as_bytes()));
        if self.belief == Belief::Alive {
            out.push(ALIVE);
            let (ip, port) = parts(self.address.as_ref());
            let fields = [
                incarnation,
                name,
                ("Addr", Value::Bytes(&ip)),
                ("Port", port),
                ("Meta", Value::Bytes(&[])),
                ("Vsn", Value::Bytes(&VERSIONS)),
            ];
            return write(out, &fields);
        }
        let is_suspicion = self.belief == Belief::Suspect;
        out.push(if is_suspicion { SUSPECT } else { DEAD });
        let from = ("From", Value::Bytes(self.from.as_bytes()));
        write(out, &[incarnation, name, from]);
    }
}

/// Puts messages into one packet. There are at most 255.
pub(crate) fn packet(messages: &[Vec<u8>]) -> Vec<u8> {
    if let [one] = messages {
        return one.clone();
    }
    let mut out = vec![SEVERAL, u8::try_from(messages.len()).unwrap_or(u8::MAX)];
    for message in messages {
        let length = u16::try_from(message.len()).unwrap_or(u16::MAX);
        out.extend(length.to_be_bytes());
    }
    out.extend(messages.iter().flatten());
    out
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StreamMessage {
    Ping(u32),
    Ack(u32),
    /// Everything a member believes of all, and what is carried for others.
    PushPull {
        members: Vec<News>,
        state: Vec<u8>,
    },
    User(Vec<u8>),
}

impl StreamMessage {
    pub fn read(message: &[u8]) -> Option<StreamMessage> {
        let (kind, mut rest) = message.split_first()?;
        let head = Fields::read(&mut rest)?;
        match *kind {
            PING => Some(StreamMessage::Ping(head.short("SeqNo"))),
            ACK => Some(StreamMessage::Ack(head.short("SeqNo"))),
            USER => {
                let length = usize::try_from(head.number("UserMsgLen")).ok()?;
                Some(StreamMessage::User(rest.get(..length)?.to_vec()))
            }
            PUSH_PULL => {
                let count = head.number("Nodes");
                let mut members = Vec::new();
                for _ in 0..count {
                    members.extend(member(&Fields::read(&mut rest)?));
                }
                let length = usize::try_from(head.number("UserStateLen")).ok()?;
                let state = rest.get(..length)?.to_vec();
                Some(StreamMessage::PushPull { members, state })
            }
            _ => None,
        }
    }

    pub fn write(&self, is_joining: bool) -> Vec<u8> {
        let mut out = Vec::new();
        let length = |bytes: &[u8]| Value::Number(bytes.len() as u64);
        match self {
            StreamMessage::Ping(number) | StreamMessage::Ack(number) => {
                let is_ping = matches!(self, StreamMessage::Ping(_));
                out.push(if is_ping { PING } else { ACK });
                write(&mut out, &[("SeqNo", Value::Number((*number).into()))]);
            }
            StreamMessage::User(body) => {
                out.push(USER);
                write(&mut out, &[("UserMsgLen", length(body))]);
                out.extend(body);
            }
            StreamMessage::PushPull { members, state } => {
                out.push(PUSH_PULL);
                let head = [
                    ("Nodes", Value::Number(members.len() as u64)),
                    ("UserStateLen", length(state)),
                    ("Join", Value::Bool(is_joining)),
                ];
                write(&mut out, &head);
                members.iter().for_each(|news| write_member(&mut out, news));
                out.extend(state);
            }
        }
        out
    }
}

/// A member in the state of another. One without an address is of no use.
fn member(fields: &Fields<'_>) -> Option<News> {
    let name = name(fields, "Name").filter(|name| !name.is_empty())?;
    let belief = match fields.number("State") {
        0 => Belief::Alive,
        1 => Belief::Suspect,
        2 => Belief::Dead,
        _ => Belief::Left,
    };
    Some(News {
        belief,
        name,
        incarnation: fields.short("Incarnation"),
        address: Some(address(fields, "Addr", "Port")?),
        from: String::new(),
    })
}

fn write_member(out: &mut Vec<u8>, news: &News) {
    let (ip, port) = parts(news.address.as_ref());
    let fields = [
        ("Name", Value::Bytes(news.name.as_bytes())),
        ("Addr", Value::Bytes(&ip)),
        ("Port", port),
        ("Meta", Value::Bytes(&[])),
        ("Incarnation", Value::Number(news.incarnation.into())),
        ("State", Value::Number(news.belief as u64)),
        ("Vsn", Value::Bytes(&VERSIONS)),
    ];
    write(out, &fields);
}

#[cfg(test)]
mod tests;
