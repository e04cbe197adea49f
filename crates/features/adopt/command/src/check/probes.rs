//! Looks at running containers through the kernel, without their programs noticing.

use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::time::{Duration, Instant};

use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use serde_json::Value;
use skep_netlink::Netns;

use crate::json::{each, entries};

/// The state of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";
/// Where both engines serve names, in a container's network namespace.
const NAME_SERVER: &str = "127.0.0.11:53";
/// For all containers that are asked together. An engine passes a name that it does not know to the host's name servers, which may be slow.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(1);
/// Well below the usual limit of open files.
const MAX_SOCKETS: usize = 256;
const MAX_ANSWER_BYTES: usize = 4096;

/// The published TCP ports on which a container listens. Reads the socket tables, so that its program sees no connection.
pub(super) fn listening(container: &Value) -> BTreeSet<u16> {
    let published = entries(&container["NetworkSettings"]["Ports"])
        .filter(|(_, bindings)| each(bindings).next().is_some());
    let published: BTreeSet<u16> = published
        .filter_map(|(port, _)| port.strip_suffix("/tcp")?.parse().ok())
        .collect();
    if published.is_empty() {
        return published;
    }
    let read = |table| {
        std::fs::read_to_string(format!("/proc/{}/net/{table}", container["State"]["Pid"])).ok()
    };
    let tables: String = ["tcp", "tcp6"].into_iter().filter_map(read).collect();
    let ports = tables.lines().filter_map(|line| {
        let mut fields = line.split_whitespace();
        let (_, port) = fields.nth(1)?.split_once(':')?;
        u16::from_str_radix(port, 16)
            .ok()
            .filter(|_| fields.nth(1) == Some(LISTEN))
    });
    ports.filter(|port| published.contains(port)).collect()
}

/// For each container, those of its names that its name server resolves.
pub(super) fn resolve_all(questions: &[(&Value, Vec<String>)]) -> Vec<Vec<String>> {
    questions
        .chunks(MAX_SOCKETS)
        .flat_map(resolve_together)
        .collect()
}

fn resolve_together(questions: &[(&Value, Vec<String>)]) -> Vec<Vec<String>> {
    // A container may have ended since it was inspected.
    let sockets = Vec::from_iter(
        questions
            .iter()
            .map(|(container, names)| ask(container, names)),
    );
    let deadline = Instant::now() + RESOLVE_TIMEOUT;
    let asked = sockets.iter().zip(questions);
    asked
        .map(|(socket, (_, names))| {
            let answers = socket
                .as_ref()
                .map(|socket| read_answers(socket, names, deadline));
            answers.unwrap_or_default()
        })
        .collect()
}

/// Sends a query for each name, whose ID is the name's position.
fn ask(container: &Value, names: &[String]) -> Option<UdpSocket> {
    if names.is_empty() {
        return None;
    }
    let path = format!("/proc/{}/ns/net", container["State"]["Pid"]);
    let netns = Netns::open(Path::new(&path)).ok()??;
    let socket = netns
        .run(|| UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)))
        .ok()?
        .ok()?;
    for (id, name) in (0..).zip(names) {
        // A container's name need not be valid in the DNS.
        let Ok(name) = Name::from_labels(name.split('.').map(str::as_bytes)) else {
            continue;
        };
        let mut query = Message::query();
        query.metadata.id = id;
        query.add_query(Query::query(name, RecordType::A));
        socket.send_to(&query.to_vec().ok()?, NAME_SERVER).ok()?;
    }
    Some(socket)
}

fn read_answers(socket: &UdpSocket, names: &[String], deadline: Instant) -> Vec<String> {
    let mut buffer = [0; MAX_ANSWER_BYTES];
    let mut receive = || -> io::Result<Option<Message>> {
        // After the deadline, only answers that have arrived are read.
        let left = deadline.saturating_duration_since(Instant::now());
        socket.set_nonblocking(left.is_zero())?;
        socket.set_read_timeout(Some(left).filter(|left| !left.is_zero()))?;
        let length = socket.recv(&mut buffer)?;
        Ok(Message::from_vec(&buffer[..length]).ok())
    };
    let answers = names.iter().map_while(|_| receive().ok()).flatten();
    answers
        .filter(|answer| !answer.answers.is_empty())
        .filter_map(|answer| names.get(usize::from(answer.metadata.id)).cloned())
        .collect()
}
