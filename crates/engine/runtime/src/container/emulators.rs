//! Finds the processors whose programs the kernel hands to an emulator (`binfmt_misc`).

use super::foreign::architecture_of;

const REGISTERED: &str = "/proc/sys/fs/binfmt_misc";

/// Go's names of the processors whose programs run in containers here by an emulator, in order.
#[must_use]
pub fn emulated_architectures() -> Vec<&'static str> {
    let entries = std::fs::read_dir(REGISTERED)
        .into_iter()
        .flatten()
        .flatten();
    let texts = entries.filter_map(|entry| std::fs::read_to_string(entry.path()).ok());
    let mut found: Vec<&str> = texts.filter_map(|text| emulated_by(&text)).collect();
    found.sort_unstable();
    found.dedup();
    found
}

/// Without the flag `F` the kernel looks for the emulator in the container, where it is not.
fn emulated_by(entry: &str) -> Option<&'static str> {
    let value = |key: &str| entry.lines().find_map(|line| line.strip_prefix(key));
    if !entry.starts_with("enabled\n") || !value("flags: ")?.contains('F') {
        return None;
    }
    let digits = value("magic ")?.as_bytes().chunks(2);
    let byte = |pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    architecture_of(&digits.map(byte).collect::<Option<Vec<u8>>>()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_emulator_counts_that_is_on_and_that_containers_find() {
        let entry = |state: &str, flags: &str| {
            let magic = "7f454c460201010000000000000000000200b700";
            format!("{state}\ninterpreter /qemu\nflags: {flags}\noffset 0\nmagic {magic}\n")
        };
        assert_eq!(emulated_by(&entry("enabled", "POCF")), Some("arm64"));
        assert_eq!(emulated_by(&entry("enabled", "OC")), None);
        assert_eq!(emulated_by(&entry("disabled", "F")), None);
        assert_eq!(emulated_by("enabled\n"), None);
    }
}
