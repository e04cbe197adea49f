//! `bpf(2)`: instructions, and loading a program.

use std::ffi::CStr;
use std::io;
use std::os::fd::{FromRawFd, OwnedFd};

#[repr(C)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Insn {
    pub code: u8,
    /// Destination in the low half, source in the high half.
    pub registers: u8,
    pub offset: i16,
    pub immediate: i32,
}

pub(crate) fn insn(code: u8, registers: u8, offset: i16, immediate: i32) -> Insn {
    Insn {
        code,
        registers,
        offset,
        immediate,
    }
}

/// One command. Its result is a new descriptor, or nothing of interest.
pub(crate) fn bpf<T>(command: libc::c_int, attr: &T) -> io::Result<libc::c_long> {
    // SAFETY: attr is the prefix of `union bpf_attr` for this command, as long as said.
    super::check(unsafe {
        libc::syscall(
            libc::SYS_bpf,
            command,
            std::ptr::from_ref(attr),
            size_of::<T>(),
        )
    })
}

/// As [`bpf`], for commands that return a descriptor.
pub(crate) fn bpf_fd<T>(command: libc::c_int, attr: &T) -> io::Result<OwnedFd> {
    let fd = i32::try_from(bpf(command, attr)?);
    let fd = fd.map_err(|_| io::Error::from_raw_os_error(libc::EOVERFLOW))?;
    // SAFETY: the kernel gave us this new descriptor.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

/// Has the kernel check a program and keep it.
pub(crate) fn load(kind: u32, program: &[Insn], license: &'static CStr) -> io::Result<OwnedFd> {
    const BPF_PROG_LOAD: libc::c_int = 5;
    #[repr(C)]
    struct Attr {
        program_type: u32,
        count: u32,
        instructions: u64,
        license: u64,
        log_level: u32,
        log_size: u32,
        log: u64,
        kernel_version: u32,
        flags: u32,
    }
    let attr = Attr {
        program_type: kind,
        count: u32::try_from(program.len())
            .map_err(|_| io::Error::from_raw_os_error(libc::E2BIG))?,
        instructions: program.as_ptr() as u64,
        license: license.as_ptr() as u64,
        log_level: 0,
        log_size: 0,
        log: 0,
        kernel_version: 0,
        flags: 0,
    };
    bpf_fd(BPF_PROG_LOAD, &attr)
}
