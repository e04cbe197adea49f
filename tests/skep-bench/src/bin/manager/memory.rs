//! What each task takes of a manager's memory.

use std::fs::File;
use std::io::{BufReader, BufWriter, Read as _, Write as _};
use std::path::Path;
use std::process::Command;

use prost::Message as _;
use skep_objects::swarmkit::{Network, Node, Service, Task};
use skep_store::{Store, View};

use crate::row;
use crate::swarm::{filled, write};

/// What each task adds: to a manager that receives it, as followers do, and to a leader that made
/// it, with what the leader's loops remember.
pub fn memory(runtime: &tokio::runtime::Runtime, services: usize, replicas: u64) {
    let before = resident_bytes();
    let (leader, stages) = filled(runtime, services, replicas);
    let tasks = leader.view().tasks().count();
    let of_leader = resident_bytes().saturating_sub(before) / tasks.max(1);
    drop(stages);
    let file = tempfile::NamedTempFile::new().expect("a file");
    write_objects(&leader.view(), file.path()).expect("objects in a file");
    // Another process: what this one freed would be used again, and not be counted.
    let program = std::env::current_exe().expect("this program");
    let follower = Command::new(program)
        .arg(FOLLOWER)
        .arg(file.path())
        .output();
    let bytes = String::from_utf8(follower.expect("a manager").stdout).expect("text");
    row(
        &format!("memory of a manager, each of {tasks} tasks"),
        &format!("{} B", bytes.trim()),
        "1024 B",
    );
    let what = "of the leader, with what its loops know and used";
    row(what, &format!("{of_leader} B"), "");
}

/// First argument of the process that gets a swarm's objects as followers do.
pub const FOLLOWER: &str = "follower";

/// Objects as followers get them: a byte for the kind, four for the length, the message.
fn write_objects(view: &View, path: &Path) -> std::io::Result<()> {
    let mut out = BufWriter::new(File::create(path)?);
    let mut write = |kind: u8, bytes: Vec<u8>| {
        let length = u32::try_from(bytes.len()).expect("no large objects");
        out.write_all(&[kind])?;
        out.write_all(&length.to_le_bytes())?;
        out.write_all(&bytes)
    };
    for network in view.networks() {
        write(0, network.encode_to_vec())?;
    }
    for node in view.nodes() {
        write(3, node.encode_to_vec())?;
    }
    for service in view.services() {
        write(1, service.encode_to_vec())?;
    }
    for task in view.tasks() {
        write(2, task.encode_to_vec())?;
    }
    out.flush()
}

/// Reads a swarm's objects into a store, and prints what each task took.
pub fn follow(runtime: &tokio::runtime::Runtime, path: &str) -> std::io::Result<()> {
    let mut input = BufReader::new(File::open(path)?);
    let store = Store::in_memory();
    let mut before = None;
    let mut next = |bytes: &mut Vec<u8>| -> Option<u8> {
        let mut head = [0; 5];
        input.read_exact(&mut head).ok()?;
        let length = u32::from_le_bytes([head[1], head[2], head[3], head[4]]);
        bytes.resize(usize::try_from(length).ok()?, 0);
        input.read_exact(bytes).ok()?;
        if head[0] == 2 {
            before.get_or_insert_with(resident_bytes);
        }
        Some(head[0])
    };
    let (mut more, mut bytes) = (true, Vec::new());
    while more {
        write(runtime, &store, |tx| {
            for _ in 0..200 {
                match next(&mut bytes) {
                    None => more = false,
                    Some(0) => drop(tx.create(Network::decode(&bytes[..]).expect("a network"))?),
                    Some(1) => drop(tx.create(Service::decode(&bytes[..]).expect("a service"))?),
                    Some(3) => drop(tx.create(Node::decode(&bytes[..]).expect("a node"))?),
                    Some(_) => drop(tx.create(Task::decode(&bytes[..]).expect("a task"))?),
                }
            }
            Ok(())
        });
    }
    let grown = resident_bytes().saturating_sub(before.unwrap_or(0));
    println!("{}", grown / store.view().tasks().count().max(1));
    Ok(())
}

fn resident_bytes() -> usize {
    let statm = std::fs::read_to_string("/proc/self/statm").expect("statm");
    let pages = statm.split_whitespace().nth(1).expect("resident pages");
    pages.parse::<usize>().expect("a number") * 4096
}
