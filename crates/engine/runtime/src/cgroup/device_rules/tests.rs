use super::program::{Insn, load, program};
use super::*;

fn device(json: &str) -> LinuxDeviceCgroup {
    serde_json::from_str(json).unwrap()
}

fn sample() -> Vec<LinuxDeviceCgroup> {
    vec![
        device(r#"{"allow":false,"access":"rwm"}"#),
        device(r#"{"allow":true,"type":"c","major":1,"minor":3,"access":"rwm"}"#),
        device(r#"{"allow":true,"type":"b","major":8,"access":"r"}"#),
        device(r#"{"allow":true,"type":"c","access":"m"}"#),
    ]
}

#[test]
fn version_1_gets_a_line_a_rule() {
    let lines = v1_lines(&sample()).unwrap();
    let want = [
        ("devices.deny", "a"),
        ("devices.allow", "c 1:3 rwm"),
        ("devices.allow", "b 8:* r"),
        ("devices.allow", "c *:* m"),
    ];
    assert_eq!(lines[..4], want.map(|(f, l)| (f, l.to_owned())));
    assert!(
        lines.contains(&("devices.allow", "c 136:* rwm".into())),
        "the default devices too"
    );
    assert_eq!(lines.iter().filter(|(_, l)| l == "c 1:3 rwm").count(), 1);
}

/// Runs the program as the kernel would.
fn run(program: &[Insn], access: u32, kind: u32, major: u32, minor: u32) -> bool {
    let context = [access << 16 | kind, major, minor];
    let mut r = [0u64; 6];
    let mut at = 0usize;
    loop {
        let i = program[at];
        let (dst, src) = (usize::from(i.registers & 15), usize::from(i.registers >> 4));
        let imm = i64::from(i.immediate) as u64;
        at += 1;
        match i.code {
            0x61 => r[dst] = context[usize::try_from(i.offset).unwrap() / 4].into(),
            0xbf => r[dst] = r[src],
            0xb7 => r[dst] = imm,
            0x57 => r[dst] &= imm,
            0x77 => r[dst] >>= imm,
            0x55 if r[dst] != imm => at += usize::try_from(i.offset).unwrap(),
            0x15 if r[dst] == imm => at += usize::try_from(i.offset).unwrap(),
            0x55 | 0x15 => {}
            0x95 => return r[0] == 1,
            other => panic!("instruction {other:#x}"),
        }
    }
}

#[test]
fn the_last_rule_that_matches_decides() {
    let program = program(&rules(&sample()).unwrap());
    let (block, char) = (1, 2);
    assert!(run(&program, 2, char, 1, 3), "read null");
    assert!(run(&program, 7, char, 1, 3), "all of null");
    assert!(run(&program, 2, char, 1, 5), "read zero, a default device");
    assert!(!run(&program, 2, char, 10, 1), "read a mouse");
    assert!(
        run(&program, 1, char, 9, 9),
        "mknod of any character device"
    );
    assert!(run(&program, 2, block, 8, 1), "read a disk");
    assert!(!run(&program, 6, block, 8, 1), "write a disk");
}

#[test]
fn the_kernel_takes_the_program() {
    load(&program(&rules(&sample()).unwrap())).expect("needs root: the verifier accepts it");
}
