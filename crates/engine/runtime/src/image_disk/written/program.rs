//! The program that the kernel runs whenever a request goes to a disk. It marks the blocks that are written.

use std::collections::BTreeMap;
use std::io;

use super::btf::Btf;
use crate::sys::bpf::{Insn, insn};

pub(super) const TRACEPOINT: &str = "block_rq_issue";
/// A request with more marks than this is noted as too long.
const MAX_MARKS: i32 = 512;
const ATOMIC_OR: i32 = 0x40;

/// Where the running kernel keeps what the program reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Offsets {
    /// From a request to its disk.
    way_to_disk: Vec<i32>,
    major: i32,
    flags: i32,
    length: i32,
    sector: i32,
    /// In the program's context.
    request: i16,
}

impl Offsets {
    /// # Errors
    /// The kernel does not describe itself, or is unlike all that are known.
    pub(super) fn of(btf: &[u8]) -> io::Result<Self> {
        let unlike = |what: &str| io::Error::other(format!("the kernel's BTF has no {what}"));
        let btf = Btf::parse(btf).ok_or_else(|| unlike("types"))?;
        let members = btf.members(&["request", "request_queue", "gendisk"]);
        let get = |name: &str| members.get(name).copied().ok_or_else(|| unlike(name));
        let arguments = btf.arguments_of(TRACEPOINT);
        let arguments = arguments.ok_or_else(|| unlike(TRACEPOINT))?;
        Ok(Self {
            way_to_disk: way_to_disk(&members).ok_or_else(|| unlike("disk of a request"))?,
            major: get("gendisk.major")?,
            flags: get("request.cmd_flags")?,
            length: get("request.__data_len")?,
            sector: get("request.__sector")?,
            // Older kernels pass on the queue first.
            request: if arguments > 1 { 8 } else { 0 },
        })
    }
}

fn way_to_disk(members: &BTreeMap<String, i32>) -> Option<Vec<i32>> {
    let get = |name: &str| members.get(name).copied();
    if let Some(disk) = get("request.rq_disk") {
        return Some(vec![disk]);
    }
    Some(vec![get("request.q")?, get("request_queue.disk")?])
}

/// One step: an instruction, or a jump to the end whose distance is not known yet.
enum Step {
    Do(Insn),
    /// The code and registers of the condition, and the number that it compares with.
    Leave(u8, u8, i32),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Target {
    /// The device's number within the loop devices.
    pub minor: u32,
    /// The descriptor of the map.
    pub map: i32,
    /// How many bits there are for marks; whole words.
    pub marks: u32,
    /// A mark stands for two to this power bytes.
    pub shift: u8,
}

/// Builds the program. Registers: r6 the request, then a counter; r0 the next mark; r9 the
/// end; r5 the marks.
pub(super) fn program(offsets: &Offsets, target: Target) -> Vec<Insn> {
    const LOOP_MAJOR: i32 = 7;
    let number = |number: u32| i32::from_ne_bytes(number.to_ne_bytes());
    let marks = number(target.marks);
    let mut steps = vec![Step::Do(insn(0x79, 0x16, offsets.request, 0))];
    let mut from = 6;
    for member in &offsets.way_to_disk {
        read(&mut steps, from, *member);
        steps.push(Step::Do(insn(0xbf, 0x07, 0, 0)));
        from = 7;
    }
    // Major and minor number are adjacent.
    read(&mut steps, 7, offsets.major);
    steps.extend([
        Step::Do(insn(0x18, 0x01, 0, LOOP_MAJOR)),
        Step::Do(insn(0, 0, 0, number(target.minor))),
        Step::Leave(0x5d, 0x10, 0),
    ]);
    read(&mut steps, 6, offsets.flags);
    // The low byte is the operation; 0 reads.
    steps.extend([Step::Do(insn(0x57, 0, 0, 255)), Step::Leave(0x15, 0, 0)]);
    read(&mut steps, 6, offsets.length);
    steps.extend([
        Step::Do(insn(0xbf, 0x09, 0, 0)),
        Step::Do(insn(0x67, 0x09, 0, 32)),
        Step::Do(insn(0x77, 0x09, 0, 32)),
        // A flush has no length.
        Step::Leave(0x15, 0x09, 0),
    ]);
    read(&mut steps, 6, offsets.sector);
    let shift = i32::from(target.shift);
    steps.extend(
        [
            insn(0x67, 0x00, 0, 9),
            insn(0x0f, 0x09, 0, 0),
            insn(0x07, 0x09, 0, (1 << shift) - 1),
            insn(0x77, 0x00, 0, shift),
            insn(0x77, 0x09, 0, shift),
            // r5 = the map's memory.
            insn(0x18, 0x25, 0, target.map),
            insn(0, 0, 0, 0),
            insn(0xb7, 0x06, 0, 0),
        ]
        .map(Step::Do),
    );
    // The loop. r1 = the mark's place within its word, r7 = the word, r2 = the mark.
    steps.extend([Step::Leave(0x3d, 0x90, 0), Step::Leave(0x35, 0x00, marks)]);
    steps.extend(
        [
            insn(0xbf, 0x01, 0, 0),
            insn(0x77, 0x01, 0, 6),
            insn(0x67, 0x01, 0, 3),
            insn(0xbf, 0x57, 0, 0),
            insn(0x0f, 0x17, 0, 0),
            insn(0xbf, 0x01, 0, 0),
            insn(0x57, 0x01, 0, 63),
            insn(0xb7, 0x02, 0, 1),
            insn(0x6f, 0x12, 0, 0),
            insn(0xdb, 0x27, 0, ATOMIC_OR),
            insn(0x07, 0x00, 0, 1),
            insn(0x07, 0x06, 0, 1),
            // Back to the two conditions.
            insn(0xa5, 0x06, -15, MAX_MARKS),
            // The word after the marks says that one range was too long.
            insn(0x07, 0x05, 0, marks.div_euclid(64) * 8),
            insn(0x7a, 0x05, 0, 1),
        ]
        .map(Step::Do),
    );
    let end = steps.len();
    let mut program: Vec<Insn> = Vec::with_capacity(end + 2);
    for (at, step) in steps.into_iter().enumerate() {
        program.push(match step {
            Step::Do(insn) => insn,
            Step::Leave(code, registers, than) => {
                let distance = i16::try_from(end - at - 1).expect("about seventy instructions");
                insn(code, registers, distance, than)
            }
        });
    }
    program.extend([insn(0xb7, 0, 0, 0), insn(0x95, 0, 0, 0)]);
    program
}

/// r0 = the 8 bytes at an offset of what register `base` points to.
fn read(steps: &mut Vec<Step>, base: u8, offset: i32) {
    const PROBE_READ_KERNEL: i32 = 113;
    steps.extend(
        [
            insn(0xbf, base << 4 | 3, 0, 0),
            insn(0x07, 0x03, 0, offset),
            insn(0xbf, 0xa1, 0, 0),
            insn(0x07, 0x01, 0, -8),
            insn(0xb7, 0x02, 0, 8),
            insn(0x85, 0, 0, PROBE_READ_KERNEL),
            insn(0x79, 0xa0, -8, 0),
        ]
        .map(Step::Do),
    );
}
