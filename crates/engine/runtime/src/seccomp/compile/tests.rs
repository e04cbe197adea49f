use super::*;

/// Runs a program as the kernel would.
fn run(program: &[Instruction], arch: u32, number: u32, args: [u64; 6]) -> u32 {
    let mut data = [0u32; 16];
    (data[0], data[1]) = (number, arch);
    for (i, arg) in args.iter().enumerate() {
        data[4 + 2 * i] = (arg & 0xffff_ffff) as u32;
        data[5 + 2 * i] = (arg >> 32) as u32;
    }
    let (mut at, mut a) = (0usize, 0u32);
    loop {
        let i = program[at];
        at += 1;
        let skip = |yes: bool| usize::from(if yes { i.jt } else { i.jf });
        match i.code {
            LOAD => a = data[i.k as usize / 4],
            AND => a &= i.k,
            JUMP => at += i.k as usize,
            JUMP_EQUAL => at += skip(a == i.k),
            JUMP_GREATER => at += skip(a > i.k),
            JUMP_GREATER_OR_EQUAL => at += skip(a >= i.k),
            RETURN => return i.k,
            other => panic!("instruction {other:#x}"),
        }
    }
}

const ALLOW: u32 = 0x7fff_0000;
const fn errno(n: u32) -> u32 {
    0x0005_0000 | n
}

fn native(program: &[Instruction], name: &str, args: [u64; 6]) -> u32 {
    run(program, NATIVE.0, numbers(NATIVE.1)[name], args)
}

#[test]
fn the_default_profile_decides_as_dockers() {
    let program = compile(&Profile::docker_default(&["CAP_CHOWN"]));
    assert!(program.len() < 4096, "{} instructions", program.len());
    let no = [0; 6];
    assert_eq!(native(&program, "read", no), ALLOW);
    assert_eq!(native(&program, "mount", no), errno(1));
    assert_eq!(native(&program, "clone3", no), errno(38));
    assert_eq!(native(&program, "clone", [0x11, 0, 0, 0, 0, 0]), ALLOW);
    assert_eq!(
        native(&program, "clone", [0x1000_0011, 0, 0, 0, 0, 0]),
        errno(1),
        "CLONE_NEWUSER"
    );
    assert_eq!(native(&program, "socket", [2, 0, 0, 0, 0, 0]), ALLOW);
    for family in 0..64 {
        let is_closed = matches!(family, 12 | 19 | 20 | 23 | 25 | 34 | 37 | 38 | 40 | 46..);
        let expect = if is_closed { errno(1) } else { ALLOW };
        let got = native(&program, "socket", [family, 0, 0, 0, 0, 0]);
        assert_eq!(got, expect, "family {family}");
    }
    assert_eq!(native(&program, "personality", [8, 0, 0, 0, 0, 0]), ALLOW);
    assert_eq!(
        native(&program, "personality", [9, 0, 0, 0, 0, 0]),
        errno(1)
    );
    assert_eq!(
        native(&program, "personality", [1 << 32, 0, 0, 0, 0, 0]),
        errno(1)
    );
    assert_eq!(
        run(&program, NATIVE.0, 9999, no),
        errno(38),
        "a call of the future"
    );
    assert_eq!(
        run(&program, 0x1234, 0, no),
        0x8000_0000,
        "another architecture"
    );
}

#[test]
fn capabilities_open_what_belongs_to_them() {
    let program = compile(&Profile::docker_default(&["CAP_SYS_ADMIN"]));
    assert_eq!(native(&program, "mount", [0; 6]), ALLOW);
    assert_eq!(native(&program, "clone3", [0; 6]), ALLOW);
    assert_eq!(
        native(&program, "clone", [0x1000_0000, 0, 0, 0, 0, 0]),
        ALLOW
    );
    assert_eq!(native(&program, "reboot", [0; 6]), errno(1));
}

#[test]
fn every_call_of_every_architecture_is_decided_as_its_rule_says() {
    let profile = Profile::docker_default(&[]);
    let program = compile(&profile);
    let plain: Vec<&String> = profile.rules[0].names.iter().collect();
    for (arch, column) in [Some(NATIVE), COMPAT].into_iter().flatten() {
        for (name, number) in numbers(column) {
            let got = run(&program, arch, number, [0; 6]);
            if plain.iter().any(|n| *n == name) {
                assert_eq!(got, ALLOW, "{name}");
            } else if !["socket", "personality", "clone", "clone3"].contains(&name) {
                assert!(got == errno(1) || got == errno(38), "{name}: {got:#x}");
            }
        }
    }
}

fn check(op: &str, value: u64, two: u64, argument: u64, expect: bool) {
    let json = format!(
        r#"{{"defaultAction":"SCMP_ACT_KILL_PROCESS","syscalls":[{{"names":["read"],"action":"SCMP_ACT_ALLOW",
            "args":[{{"index":2,"value":{value},"valueTwo":{two},"op":"SCMP_CMP_{op}"}}]}}]}}"#
    );
    let program = compile(&Profile::parse(json.as_bytes(), &[]).unwrap());
    let got = native(&program, "read", [0, 0, argument, 0, 0, 0]);
    assert_eq!(
        got == ALLOW,
        expect,
        "{op} {value:#x}/{two:#x} of {argument:#x}"
    );
}

#[test]
fn arguments_are_compared_in_64_bits() {
    let big = 0x1_0000_0005;
    for (argument, less, equal) in [
        (5, true, false),
        (big - 1, true, false),
        (big, false, true),
        (big + 1, false, false),
    ] {
        check("EQ", big, 0, argument, equal);
        check("NE", big, 0, argument, !equal);
        check("LT", big, 0, argument, less);
        check("LE", big, 0, argument, less || equal);
        check("GT", big, 0, argument, !less && !equal);
        check("GE", big, 0, argument, !less);
    }
    check(
        "MASKED_EQ",
        0xff00_0000_00ff,
        0x1200_0000_0034,
        0x12ab_0000_cd34,
        true,
    );
    check(
        "MASKED_EQ",
        0xff00_0000_00ff,
        0x1200_0000_0034,
        0x13ab_0000_cd34,
        false,
    );
}

#[test]
fn a_bad_profile_is_refused_by_name() {
    let bad = |json: &str| {
        Profile::parse(json.as_bytes(), &[])
            .unwrap_err()
            .to_string()
    };
    assert_eq!(
        bad(r#"{"defaultAction":"NONSENSE"}"#),
        "Decoding seccomp profile failed: invalid seccomp action NONSENSE"
    );
    assert!(bad("{").starts_with("Decoding seccomp profile failed: "));
}
