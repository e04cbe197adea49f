//! Moves the time of day of one running process, on x86-64.
//!
//! Time namespaces cannot do that, and a static program ignores `LD_PRELOAD`. So `clock_gettime` in the process's own copy of
//! the vDSO is replaced. Programs that it starts have the true time.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use skep_testkit::{Host, eventually};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::soak::peers::run;
use crate::soak::site::get;

/// The addresses of a process's vDSO, if it still runs.
fn vdso(process: &str) -> Option<(u64, u64)> {
    let maps = fs::read_to_string(format!("/proc/{process}/maps")).ok()?;
    let line = maps.lines().find(|line| line.ends_with("[vdso]"))?;
    let mut numbers = line.split(['-', ' ']).map(|it| u64::from_str_radix(it, 16));
    numbers.next()?.ok().zip(numbers.next()?.ok())
}

/// The offset of `clock_gettime` in the vDSO, which is the same in all processes.
fn entry_offset() -> u64 {
    let (start, end) = vdso("self").unwrap();
    let mut image = vec![0; usize::try_from(end - start).unwrap()];
    File::open("/proc/self/mem")
        .unwrap()
        .read_exact_at(&mut image, start)
        .unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, image).unwrap();
    let symbols = run(Command::new("nm").arg("-D").arg(file.path()));
    let line = symbols
        .lines()
        .find(|line| line.contains(" __vdso_clock_gettime@"));
    u64::from_str_radix(line.unwrap().split(' ').next().unwrap(), 16).unwrap()
}

/// Sets the difference to the true time. A process that has ended is skipped.
pub fn shift(pid: Pid, seconds: i32) {
    let Some((start, end)) = vdso(&pid.to_string()) else {
        return;
    };
    let code = [
        &[0xb8, 0xe4, 0, 0, 0][..], // mov eax, SYS_clock_gettime
        &[0x0f, 0x05],              // syscall
        &[0x85, 0xff, 0x75, 0x07],  // to `ret`, unless the clock is CLOCK_REALTIME
        &[0x48, 0x81, 0x06],        // add to tv_sec:
        &seconds.to_le_bytes(),
        &[0xc3], // ret
    ]
    .concat();
    // The end of the last page is unused.
    let (entry, place) = (start + entry_offset(), end - 32);
    let distance = u32::try_from(place - entry - 5).unwrap();
    let jump = [&[0xe9][..], &distance.to_le_bytes()].concat();
    let memory = File::options()
        .write(true)
        .open(format!("/proc/{pid}/mem"))
        .unwrap();
    kill(pid, Signal::SIGSTOP).unwrap();
    eventually("the process is stopped", || {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
        status.contains("(stopped)").then_some(()).ok_or(status)
    });
    memory.write_all_at(&code, place).unwrap();
    memory.write_all_at(&jump, entry).unwrap();
    kill(pid, Signal::SIGCONT).unwrap();
}

/// The daemon reports the shifted time.
pub fn check(host: &Host, seconds: i32) {
    let info = get(host, "/info").unwrap();
    let shown = OffsetDateTime::parse(info["SystemTime"].as_str().unwrap(), &Rfc3339).unwrap();
    let difference = (shown - OffsetDateTime::now_utc()).whole_seconds();
    assert!((difference - i64::from(seconds)).abs() < 30, "{shown}");
}
