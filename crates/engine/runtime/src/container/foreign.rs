//! Tells for which platform a program was made that the kernel does not execute.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

/// A script may be interpreted by a script.
const MAX_SCRIPTS: usize = 4;

/// The platforms of a program and of this host, if they differ; none if the program is something else.
pub(super) fn explain(program: &Path) -> Option<String> {
    let mut program = program.to_owned();
    for _ in 0..MAX_SCRIPTS {
        let mut head = [0; 256];
        let read = File::open(&program).ok()?.read(&mut head).ok()?;
        let head = head.get(..read)?;
        if let Some(architecture) = architecture_of(head) {
            let own = match std::env::consts::ARCH {
                "x86" => "386",
                "x86_64" => "amd64",
                "aarch64" => "arm64",
                other => other,
            };
            return (own != architecture).then(|| {
                format!("the image is for linux/{architecture}, and this host is linux/{own}")
            });
        }
        program = interpreter_of(head)?;
    }
    None
}

/// Go's name for the processor of an ELF file.
pub(super) fn architecture_of(head: &[u8]) -> Option<&'static str> {
    let fields = head.strip_prefix(b"\x7fELF")?;
    let is_little = fields.get(1) == Some(&1);
    let machine = [*fields.get(14)?, *fields.get(15)?];
    let machine = match is_little {
        true => u16::from_le_bytes(machine),
        false => u16::from_be_bytes(machine),
    };
    Some(match (machine, is_little) {
        (3, _) => "386",
        (8, true) => "mips64le",
        (8, false) => "mips64",
        (21, true) => "ppc64le",
        (21, false) => "ppc64",
        (22, _) => "s390x",
        (40, _) => "arm",
        (62, _) => "amd64",
        (183, _) => "arm64",
        (243, _) => "riscv64",
        (258, _) => "loong64",
        _ => return None,
    })
}

fn interpreter_of(head: &[u8]) -> Option<PathBuf> {
    let line = head.strip_prefix(b"#!")?.split(|byte| *byte == b'\n');
    let line = std::str::from_utf8(line.into_iter().next()?).ok()?;
    line.split_whitespace().next().map(PathBuf::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_for_another_processor_is_reported_also_behind_a_script() {
        let dir = std::env::temp_dir().join(format!("skep-foreign-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let write = |name: &str, content: &[u8]| {
            std::fs::write(dir.join(name), content).unwrap();
            dir.join(name)
        };
        let elf = |machine: u8| {
            let mut head = b"\x7fELF\x02\x01\x01".to_vec();
            head.resize(18, 0);
            head.extend([machine, 0]);
            head
        };
        let foreign = write("foreign", &elf(22));
        let script = write(
            "script",
            format!("#! {} -e\n", foreign.display()).as_bytes(),
        );
        let expect = "the image is for linux/s390x, and this host is linux/";
        for program in [foreign, script] {
            let told = explain(&program).unwrap();
            assert!(told.starts_with(expect), "{told}");
        }
        let own = explain(&std::env::current_exe().unwrap());
        let other = [write("short", b"\x7fELF nonsense"), write("text", b"echo")];
        let other = other.iter().map(|program| explain(program));
        let none: Vec<_> = other.chain([own]).collect();
        std::fs::remove_dir_all(dir).unwrap();
        assert_eq!(none, [None, None, None]);
    }
}
