//! Compiles a seccomp profile to the kernel's BPF instructions.
//!
//! The compiled program checks the architecture, then finds the system call's number by bisection. So a
//! call costs a dozen instructions, however long the profile is. (The kernel also caches which numbers
//! are always allowed, and skips the program for them.)

use std::collections::BTreeMap;

use crate::seccomp::profile::{Action, Compare, Condition, ENOSYS, EPERM, Profile, Rule};
use crate::sys::privilege::Instruction;

/// Numbers by name for one architecture.
type Numbers = BTreeMap<&'static str, u32>;

const TABLE: &str = include_str!("../syscalls.txt");

#[cfg(target_arch = "x86_64")]
const NATIVE: (u32, usize) = (0xc000_003e, 1);
#[cfg(target_arch = "aarch64")]
const NATIVE: (u32, usize) = (0xc000_00b7, 3);
/// The 32-bit architecture beside the native one, and its column of the table.
#[cfg(target_arch = "x86_64")]
const COMPAT: Option<(u32, usize)> = Some((0x4000_0003, 2));
#[cfg(target_arch = "aarch64")]
const COMPAT: Option<(u32, usize)> = Some((0x4000_0028, 4));
/// 32-bit ARM has a few numbers of its own from here on, far behind all others.
const ARM_OWN: u32 = 0x000f_0000;
/// Numbers from here on belong to the x32 ABI, which is not in use.
const X32_BIT: u32 = 0x4000_0000;

const LOAD: u16 = 0x20;
const AND: u16 = 0x54;
const JUMP: u16 = 0x05;
const JUMP_EQUAL: u16 = 0x15;
const JUMP_GREATER: u16 = 0x25;
const JUMP_GREATER_OR_EQUAL: u16 = 0x35;
const RETURN: u16 = 0x06;

/// Where `struct seccomp_data` has things.
const NUMBER: u32 = 0;
const ARCHITECTURE: u32 = 4;
const ARGUMENTS: u32 = 16;

/// `SECCOMP_RET_USER_NOTIF`.
const NOTIFY: u32 = 0x7fc0_0000;

/// Whether a program ever notifies a userspace listener.
pub(super) fn notifies(program: &[Instruction]) -> bool {
    program.contains(&op(RETURN, NOTIFY))
}

fn op(code: u16, k: u32) -> Instruction {
    Instruction {
        code,
        jt: 0,
        jf: 0,
        k,
    }
}

fn jump(code: u16, k: u32, jt: u8, jf: u8) -> Instruction {
    Instruction { code, jt, jf, k }
}

fn return_action(action: Action) -> Instruction {
    op(
        RETURN,
        match action {
            Action::KillProcess => 0x8000_0000,
            Action::KillThread => 0,
            Action::Trap => 0x0003_0000,
            Action::Errno(n) => 0x0005_0000 | u32::from(n),
            Action::Trace(n) => 0x7ff0_0000 | u32::from(n),
            Action::Log => 0x7ffc_0000,
            Action::Notify => NOTIFY,
            Action::Allow => 0x7fff_0000,
        },
    )
}

fn numbers(column: usize) -> Numbers {
    TABLE
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| {
            let mut fields = line.split(' ');
            let name = fields.next()?;
            Some((name, fields.nth(column - 1)?.parse().ok()?))
        })
        .collect()
}

/// The whole program.
pub(super) fn compile(profile: &Profile) -> Vec<Instruction> {
    let mut program = vec![op(LOAD, ARCHITECTURE)];
    let native = section(profile, &numbers(NATIVE.1));
    append_architecture(&mut program, NATIVE.0, native);
    if let Some((arch, column)) = COMPAT.filter(|_| profile.allows_compat) {
        let compat = section(profile, &numbers(column));
        append_architecture(&mut program, arch, compat);
    }
    program.push(return_action(Action::KillProcess));
    program
}

fn append_architecture(program: &mut Vec<Instruction>, arch: u32, section: Vec<Instruction>) {
    program.push(jump(JUMP_EQUAL, arch, 1, 0));
    program.push(op(JUMP, length(&section)));
    program.extend(section);
}

fn length(code: &[Instruction]) -> u32 {
    u32::try_from(code.len()).expect("programs are short")
}

/// What one number, or a run of numbers, comes to.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Leaf {
    first: u32,
    code: Vec<Instruction>,
}

fn section(profile: &Profile, numbers: &Numbers) -> Vec<Instruction> {
    let mut by_number: BTreeMap<u32, Vec<&Rule>> = BTreeMap::new();
    for rule in &profile.rules {
        for number in rule
            .names
            .iter()
            .filter_map(|name| numbers.get(name.as_str()))
        {
            by_number.entry(*number).or_default().push(rule);
        }
    }
    // A system call unknown to the profile is reported as nonexistent rather than forbidden: C libraries try
    // new calls and fall back only on that error.
    let beyond = match profile.default {
        Action::Errno(errno) if errno != ENOSYS => Action::Errno(ENOSYS),
        other => other,
    };
    let known_end = by_number.keys().last().map_or(0, |n| n + 1);
    let mut leaves: Vec<Leaf> = Vec::new();
    let mut add = |first: u32, code: Vec<Instruction>| match leaves.last() {
        Some(last) if last.code == code => {}
        _ => leaves.push(Leaf { first, code }),
    };
    let mut next = 0;
    for (number, rules) in &by_number {
        if *number > next {
            let gap = if *number > ARM_OWN && next < ARM_OWN {
                beyond
            } else {
                profile.default
            };
            add(next, vec![return_action(gap)]);
        }
        add(*number, decide(rules, profile.default));
        next = number + 1;
    }
    add(known_end, vec![return_action(beyond)]);
    if cfg!(target_arch = "x86_64") {
        add(X32_BIT, vec![return_action(Action::Errno(EPERM))]);
    }
    let mut code = vec![op(LOAD, NUMBER)];
    code.extend(bisect(&leaves));
    code
}

/// Conditional rules in order, then the unconditional one or else the default.
fn decide(rules: &[&Rule], default: Action) -> Vec<Instruction> {
    if let Some(rule) = rules.iter().find(|r| r.conditions.is_empty()) {
        return vec![return_action(rule.action)];
    }
    let mut code: Vec<Instruction> = rules.iter().flat_map(|rule| guarded(rule)).collect();
    code.push(return_action(default));
    code
}

fn bisect(leaves: &[Leaf]) -> Vec<Instruction> {
    let [first, ..] = leaves else {
        return Vec::new();
    };
    if leaves.len() == 1 {
        return first.code.clone();
    }
    let (low, high) = leaves.split_at(leaves.len() / 2);
    let boundary = high[0].first;
    let (low, high) = (bisect(low), bisect(high));
    let mut code = match u8::try_from(low.len()) {
        Ok(distance) => vec![jump(JUMP_GREATER_OR_EQUAL, boundary, distance, 0)],
        Err(_) => vec![
            jump(JUMP_GREATER_OR_EQUAL, boundary, 0, 1),
            op(JUMP, length(&low)),
        ],
    };
    code.extend(low);
    code.extend(high);
    code
}

/// The next instruction after a comparison.
#[derive(Debug, Clone, Copy)]
enum JumpTarget {
    Next,
    Pass,
    Fail,
}

struct Step(Instruction, JumpTarget, JumpTarget);

/// The tests of a rule, then its verdict; falls out at the end when a test fails.
fn guarded(rule: &Rule) -> Vec<Instruction> {
    let tests: Vec<Vec<Step>> = rule.conditions.iter().map(compare).collect();
    let total: usize = tests.iter().map(Vec::len).sum();
    let mut code: Vec<Instruction> = Vec::new();
    let mut end_of_test = 0;
    for test in tests {
        end_of_test += test.len();
        for Step(mut instruction, yes, no) in test {
            let after = code.len() + 1;
            let distance = |to| {
                let target = match to {
                    JumpTarget::Next => after,
                    JumpTarget::Pass => end_of_test,
                    JumpTarget::Fail => total + 1,
                };
                u8::try_from(target - after).expect("six comparisons are short")
            };
            (instruction.jt, instruction.jf) = (distance(yes), distance(no));
            code.push(instruction);
        }
    }
    code.push(return_action(rule.action));
    code
}

/// A comparison of 64 bits by two halves of 32.
#[expect(clippy::cast_possible_truncation, reason = "the two halves of 64 bits")]
fn compare(condition: &Condition) -> Vec<Step> {
    use JumpTarget::{Fail, Next, Pass};
    let low_at = ARGUMENTS + 8 * condition.argument;
    let halves = |v: u64| ((v >> 32) as u32, v as u32);
    let (high, low) = halves(condition.value);
    let load = |at| Step(op(LOAD, at), Next, Next);
    let test = |code, k, yes, no| Step(op(code, k), yes, no);
    let equal = |yes, no| {
        vec![
            load(low_at + 4),
            test(JUMP_EQUAL, high, Next, no),
            load(low_at),
            test(JUMP_EQUAL, low, yes, no),
        ]
    };
    let ordered = |code, yes, no| {
        vec![
            load(low_at + 4),
            test(JUMP_GREATER, high, yes, Next),
            test(JUMP_EQUAL, high, Next, no),
            load(low_at),
            test(code, low, yes, no),
        ]
    };
    match condition.compare {
        Compare::Equal => equal(Pass, Fail),
        Compare::NotEqual => equal(Fail, Pass),
        Compare::GreaterOrEqual => ordered(JUMP_GREATER_OR_EQUAL, Pass, Fail),
        Compare::Less => ordered(JUMP_GREATER_OR_EQUAL, Fail, Pass),
        Compare::Greater => ordered(JUMP_GREATER, Pass, Fail),
        Compare::LessOrEqual => ordered(JUMP_GREATER, Fail, Pass),
        Compare::MaskedEqual => {
            let (rest_high, rest_low) = halves(condition.value_two & condition.value);
            vec![
                load(low_at + 4),
                test(AND, high, Next, Next),
                test(JUMP_EQUAL, rest_high, Next, Fail),
                load(low_at),
                test(AND, low, Next, Next),
                test(JUMP_EQUAL, rest_low, Pass, Fail),
            ]
        }
    }
}

#[cfg(test)]
mod tests;
