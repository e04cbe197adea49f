//! Tells whether the whole host is going down, for a daemon that is asked to stop.

use std::mem::{offset_of, size_of};

use skep_dbus::BusError;

use crate::systemd;

/// Whether the host is shutting down or rebooting. Without systemd, this checks the runlevel that a System V
/// init has recorded.
///
/// # Errors
/// systemd does not answer.
pub fn is_near() -> Result<bool, BusError> {
    if systemd::runs_here() {
        return systemd::is_shutting_down();
    }
    let records = std::fs::read("/run/utmp").or_else(|_| std::fs::read("/var/run/utmp"));
    Ok(matches!(
        runlevel(&records.unwrap_or_default()),
        Some(b'0' | b'6')
    ))
}

/// The runlevel in a file of login records, as utmp(5) lays them out.
fn runlevel(records: &[u8]) -> Option<u8> {
    let (records, _) = records.as_chunks::<{ size_of::<libc::utmpx>() }>();
    records.iter().find_map(|record| {
        let kind = record.get(offset_of!(libc::utmpx, ut_type)..)?;
        let kind = i16::from_ne_bytes(*kind.first_chunk()?);
        // The lowest byte of the pid is the level, the next the one before.
        let level = record.get(offset_of!(libc::utmpx, ut_pid)..)?;
        let level = i32::from_ne_bytes(*level.first_chunk()?);
        (kind == libc::RUN_LVL).then(|| level.to_le_bytes()[0])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_runlevel_stands_among_the_logins() {
        let record = |kind: i16, pid: i32| {
            let mut record = vec![0; size_of::<libc::utmpx>()];
            let (at, value) = (offset_of!(libc::utmpx, ut_type), kind.to_ne_bytes());
            record[at..at + 2].copy_from_slice(&value);
            let (at, value) = (offset_of!(libc::utmpx, ut_pid), pid.to_ne_bytes());
            record[at..at + 4].copy_from_slice(&value);
            record
        };
        let login = record(7, 4711);
        let level = |now: u8, before: u8| record(1, i32::from(before) << 8 | i32::from(now));
        assert_eq!(runlevel(&login), None);
        let file = [login, level(b'6', b'5')].concat();
        assert_eq!(runlevel(&file), Some(b'6'));
        assert_eq!(runlevel(&file[..file.len() - 1]), None);
    }
}
