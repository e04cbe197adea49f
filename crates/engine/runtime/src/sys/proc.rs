//! Reading `/proc`.

/// Start time of a process in clock ticks since boot, `None` when it is gone or a zombie.
pub(crate) fn start_time(pid: i32) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name in parentheses may hold anything, so count from the last one.
    let mut fields = stat.get(stat.rfind(')')? + 2..)?.split(' ');
    if matches!(fields.next()?, "Z" | "X") {
        return None;
    }
    fields.nth(18)?.parse().ok()
}

/// An argument of this process, where lists of processes read it.
#[derive(Debug)]
pub(crate) struct Argument(&'static mut [u8]);

impl Argument {
    /// Replaces it; what has no room is left out.
    pub(crate) fn write(&mut self, text: &[u8]) {
        self.0.fill(0);
        let length = text.len().min(self.0.len());
        self.0[..length].copy_from_slice(&text[..length]);
        // Process lists should end here. Without the privilege to set that, they show empty arguments.
        let end = self.0.as_ptr().addr() + length + 1;
        // SAFETY: plain numbers, of which the kernel checks that they are an address of this process.
        unsafe { libc::prctl(libc::PR_SET_MM, libc::PR_SET_MM_ARG_END, end, 0, 0) };
    }
}

/// Finds the argument that consists of this many blanks. Call it once, in a process that no longer reads its arguments.
pub(crate) fn blank_argument(count: usize) -> Option<Argument> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let mut fields = stat.get(stat.rfind(')')? + 2..)?.split(' ');
    let start: usize = fields.nth(45)?.parse().ok()?;
    let end: usize = fields.next()?.parse().ok()?;
    if start == 0 || end <= start {
        return None;
    }
    // SAFETY: the kernel has put the arguments there, on the stack of the first thread, above all that
    // runs; they are writable and stay as long as the process. By this function's contract nothing
    // else reads them.
    let all = unsafe {
        std::slice::from_raw_parts_mut(
            std::ptr::with_exposed_provenance_mut::<u8>(start),
            end - start,
        )
    };
    let is_meant = |word: &[u8]| word.len() == count && word.iter().all(|byte| *byte == b' ');
    all.split_mut(|byte| *byte == 0)
        .find(|word| is_meant(word))
        .map(Argument)
}

/// Copies a descriptor of another process.
pub(crate) fn take_descriptor(pid: i32, number: i32) -> std::io::Result<std::os::fd::OwnedFd> {
    use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
    let pid = Pid::from_raw(pid).ok_or(rustix::io::Errno::SRCH)?;
    let pidfd = pidfd_open(pid, PidfdFlags::empty())?;
    Ok(pidfd_getfd(pidfd, number, PidfdGetfdFlags::empty())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_has_a_start_time_while_it_lives() {
        let own = i32::try_from(std::process::id()).unwrap();
        assert!(start_time(own).is_some());
        assert_eq!(start_time(i32::MAX), None);
    }
}
