//! The commit that the program was built from, and its time.
//!
//! git notes each commit that is checked out in a log, which the build script finds. It is read here,
//! when this small crate is compiled, so that a new commit has nothing else recompiled.

/// As long as Docker's.
const SHORT_LENGTH: usize = 7;

/// Lines of `OLD NEW WHO WHEN`, the newest last. Empty where the sources come without a repository.
const LOG: &[u8] = include!(concat!(env!("OUT_DIR"), "/commit_log.rs"));

const FOUND: Option<[u8; SHORT_LENGTH]> = newest(LOG);

/// The abbreviated commit hash. Packagers who build without a repository set `SKEP_COMMIT`.
pub const SHORT: &str = match (option_env!("SKEP_COMMIT"), &FOUND) {
    (Some(commit), _) => commit,
    (None, Some(commit)) => match std::str::from_utf8(commit) {
        Ok(commit) => commit,
        Err(_) => "unknown",
    },
    (None, None) => "unknown",
};

/// The second word of the last line, where that is a commit.
const fn newest(log: &[u8]) -> Option<[u8; SHORT_LENGTH]> {
    let mut start = log.len().saturating_sub(1);
    while start > 0 && log[start - 1] != b'\n' {
        start -= 1;
    }
    while start < log.len() && log[start] != b' ' {
        start += 1;
    }
    let mut commit = [0; SHORT_LENGTH];
    let mut at = 0;
    while at < SHORT_LENGTH {
        let place = start + 1 + at;
        if place >= log.len() || !log[place].is_ascii_hexdigit() {
            return None;
        }
        commit[at] = log[place];
        at += 1;
    }
    Some(commit)
}

/// When the commit was checked out to be built, in seconds since 1970. `SOURCE_DATE_EPOCH` says another time.
pub fn time() -> Option<i64> {
    match option_env!("SOURCE_DATE_EPOCH") {
        Some(text) => text.parse().ok(),
        None => time_in(LOG),
    }
}

/// The timestamp follows the email address in the last line.
fn time_in(log: &[u8]) -> Option<i64> {
    let text = std::str::from_utf8(log).ok()?;
    let (who, _) = text.lines().next_back()?.split_once('\t')?;
    let (_, time) = who.rsplit_once("> ")?;
    time.split(' ').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_line_of_the_log_names_the_commit() {
        let log = b"000 1111111aaa A <a@b> 1 +0000\tclone\n1111111aaa 2222222bbb A <a@b> 2 +0000\tcommit: x\n";
        assert_eq!(newest(log), Some(*b"2222222"));
        assert_eq!(time_in(log), Some(2));
        assert_eq!(time_in(b""), None);
        assert_eq!(newest(b"000 1111111aaa"), Some(*b"1111111"));
        assert_eq!(newest(b""), None);
        assert_eq!(newest(b"\n"), None);
        assert_eq!(newest(b"000 11111"), None);
        assert_eq!(newest(b"000 not-a-commit"), None);
    }
}
