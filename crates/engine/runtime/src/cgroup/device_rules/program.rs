//! Device rules of version 2: a BPF program that the kernel runs at each access to a device.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::Path;

use oci_spec::runtime::LinuxDeviceCgroup;

use super::{CgroupError, Rule, rules};
pub(super) use crate::sys::bpf::Insn;
use crate::sys::bpf::{self, insn};

/// Builds a program that returns 1 (allow) or 0. The last matching rule is tested first.
///
/// The context is `{ u32 access_type; u32 major; u32 minor; }`, the type in the low 16 bits of
/// `access_type` (1 block, 2 character) and the access in the high 16.
pub(super) fn program(rules: &[Rule]) -> Vec<Insn> {
    const LOAD: u8 = 0x61; // r = *(u32 *)(ctx + offset)
    const MOVE: u8 = 0xbf;
    const MOVE_NUMBER: u8 = 0xb7;
    const AND: u8 = 0x57;
    const SHIFT_RIGHT: u8 = 0x77;
    const JUMP_NOT_EQUAL: u8 = 0x55;
    const EXIT: u8 = 0x95;
    // r2 type, r3 access, r4 major, r5 minor, r1 the context, then scratch.
    let mut out = vec![
        insn(LOAD, 0x12, 0, 0),
        insn(MOVE, 0x23, 0, 0),
        insn(AND, 0x02, 0, 0xffff),
        insn(SHIFT_RIGHT, 0x03, 0, 16),
        insn(LOAD, 0x14, 4, 0),
        insn(LOAD, 0x15, 8, 0),
    ];
    for rule in rules.iter().rev() {
        let mut tests = Vec::new();
        if rule.kind != 'a' {
            tests.push(insn(
                JUMP_NOT_EQUAL,
                0x02,
                0,
                if rule.kind == 'b' { 1 } else { 2 },
            ));
        }
        if rule.access != 7 {
            // An allow rule must cover every asked bit; a deny rule strikes on any.
            let wanted = if rule.allow {
                7 & !rule.access
            } else {
                rule.access
            };
            tests.push(insn(MOVE, 0x31, 0, 0));
            tests.push(insn(AND, 0x01, 0, wanted.into()));
            tests.push(if rule.allow {
                insn(JUMP_NOT_EQUAL, 0x01, 0, 0)
            } else {
                insn(0x15, 0x01, 0, 0)
            });
        }
        let number = |n: u32| i32::from_ne_bytes(n.to_ne_bytes());
        if let Some(major) = rule.major {
            tests.push(insn(JUMP_NOT_EQUAL, 0x04, 0, number(major)));
        }
        if let Some(minor) = rule.minor {
            tests.push(insn(JUMP_NOT_EQUAL, 0x05, 0, number(minor)));
        }
        let length = tests.len();
        for (at, test) in tests.iter_mut().enumerate() {
            if test.code == JUMP_NOT_EQUAL || test.code == 0x15 {
                // Past the other tests and the two instructions of the verdict.
                test.offset = i16::try_from(length - at - 1 + 2).expect("at most five tests");
            }
        }
        out.append(&mut tests);
        out.push(insn(MOVE_NUMBER, 0x00, 0, rule.allow.into()));
        out.push(insn(EXIT, 0, 0, 0));
        if length == 0 {
            // Earlier rules can never match, and the verifier refuses unreachable code.
            return out;
        }
    }
    out.push(insn(MOVE_NUMBER, 0x00, 0, 0));
    out.push(insn(EXIT, 0, 0, 0));
    out
}

/// Loads the program for `list` and puts it on the version 2 cgroup `dir`, in place of our last one.
pub(in crate::cgroup) fn attach_v2(
    dir: &Path,
    list: &[LinuxDeviceCgroup],
) -> Result<(), CgroupError> {
    let fail = |source| CgroupError::DeviceFilter {
        path: dir.into(),
        source,
    };
    let program = program(&rules(list)?);
    let cgroup = std::fs::File::open(dir).map_err(fail)?;
    let loaded = load(&program).map_err(fail)?;
    attach(&cgroup, &loaded).map_err(fail)
}

const BPF_PROG_ATTACH: libc::c_int = 8;

const BPF_PROG_TYPE_CGROUP_DEVICE: u32 = 15;

const BPF_CGROUP_DEVICE: u32 = 6;

pub(super) fn load(program: &[Insn]) -> io::Result<OwnedFd> {
    bpf::load(BPF_PROG_TYPE_CGROUP_DEVICE, program, c"Apache")
}

fn attach(cgroup: &std::fs::File, program: &OwnedFd) -> io::Result<()> {
    #[repr(C)]
    struct Attr {
        target: u32,
        program: u32,
        attach_type: u32,
        flags: u32,
    }
    // Exclusive (flags 0): attaching again takes the place of the one before.
    bpf::bpf(
        BPF_PROG_ATTACH,
        &Attr {
            target: cgroup.as_raw_fd().cast_unsigned(),
            program: program.as_raw_fd().cast_unsigned(),
            attach_type: BPF_CGROUP_DEVICE,
            flags: 0,
        },
    )
    .map(drop)
}
