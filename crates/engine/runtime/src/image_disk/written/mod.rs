//! Which blocks of a loop device were written since the last poll.
//!
//! A mark is set when a write is handed to the device, which is before it completes. So the copier takes the marks,
//! waits until the device has no write in flight, and then reads.

mod btf;
mod program;

use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::ptr::NonNull;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::mm::{MapFlags, ProtFlags};

use self::program::{Offsets, Target};
use crate::sys::bpf;

const BTF: &str = "/sys/kernel/btf/vmlinux";
const PAGE: usize = 4096;
/// Older kernels have no larger maps. Where there would be more marks, each stands for more blocks.
const MAX_MARKS: u64 = (4 * 1024 * 1024 - PAGE as u64) * 8;
const BLOCK_SHIFT: u8 = 12;
/// The kernel skips a program that it has interrupted on the same processor. Another copy of it still runs.
const PROGRAMS: usize = 3;
/// The longest range that is reported in one piece, in bytes.
const LONGEST: u64 = 1024 * 1024;

/// The dirty block marks of one device. Tracking stops when this is dropped.
#[derive(Debug)]
pub struct Written {
    memory: Memory,
    marks: usize,
    shift: u8,
    programs: Vec<OwnedFd>,
    /// How often each program had been skipped at the last check.
    skipped: [AtomicU64; PROGRAMS],
    links: Vec<OwnedFd>,
}

/// A range of bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Range {
    pub offset: u64,
    pub length: u64,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Taken {
    /// In order, none longer than 1 MiB.
    pub ranges: Vec<Range>,
    /// Something was written that has no mark: only a comparison of everything finds it.
    pub is_incomplete: bool,
}

/// Why this host cannot track writes. It loads the program once, since some kernels with BTF refuse it.
#[must_use]
pub fn obstacle() -> Option<String> {
    static IS_LOADABLE: OnceLock<()> = OnceLock::new();
    if !std::path::Path::new(BTF).exists() {
        return Some("its kernel has no BTF".to_owned());
    }
    if IS_LOADABLE.get().is_none()
        && let Err(error) = Written::load(0, 1 << BLOCK_SHIFT)
    {
        return Some(format!(
            "its kernel refuses the BPF program that tracks writes: {error}"
        ));
    }
    IS_LOADABLE.get_or_init(|| ());
    None
}

fn offsets() -> &'static Result<Offsets, String> {
    static OFFSETS: OnceLock<Result<Offsets, String>> = OnceLock::new();
    OFFSETS.get_or_init(|| {
        let btf = std::fs::read(BTF).map_err(|error| format!("{BTF}: {error}"))?;
        Offsets::of(&btf).map_err(|error| error.to_string())
    })
}

impl Written {
    /// Marks what is written to the loop device `minor`, of `bytes` bytes, from now on.
    ///
    /// # Errors
    /// The kernel has no BTF, or refuses the program.
    pub fn watch(minor: u32, bytes: u64) -> io::Result<Self> {
        let mut written = Self::load(minor, bytes)?;
        let links = written.programs.iter().map(attach);
        written.links = links.collect::<io::Result<_>>()?;
        Ok(written)
    }

    fn load(minor: u32, bytes: u64) -> io::Result<Self> {
        const BPF_RAW_TRACEPOINT: u32 = 17;
        let offsets = offsets().as_ref();
        let offsets = offsets.map_err(|why| io::Error::other(why.clone()))?;
        let (marks, shift) = marks_for(bytes);
        let memory = Memory::new(marks / 8 + size_of::<u64>())?;
        let target = Target {
            minor,
            map: memory.map.as_raw_fd(),
            marks: u32::try_from(marks).map_err(io::Error::other)?,
            shift,
        };
        let code = program::program(offsets, target);
        // The kernel lets only GPL-licensed programs read its memory.
        let load = |_| bpf::load(BPF_RAW_TRACEPOINT, &code, c"Dual MIT/GPL");
        let programs = (0..PROGRAMS).map(load).collect::<io::Result<Vec<_>>>()?;
        Ok(Self {
            memory,
            marks,
            shift,
            programs,
            skipped: Default::default(),
            links: Vec::new(),
        })
    }

    /// Whether there is any mark.
    #[must_use]
    pub fn has_any(&self) -> bool {
        self.memory
            .words()
            .iter()
            .any(|word| word.load(Ordering::Relaxed) != 0)
    }

    #[must_use]
    pub fn bytes(&self) -> u64 {
        let words = self.memory.words().iter();
        let marked = words.map(|word| u64::from(word.load(Ordering::Relaxed).count_ones()));
        marked.sum::<u64>() << self.shift
    }

    /// Clears the marks, and returns what was marked.
    #[must_use]
    pub fn take(&self) -> Taken {
        let mut taken = Taken {
            is_incomplete: self.has_skipped(),
            ..Taken::default()
        };
        let size = 1 << self.shift;
        for (at, word) in self.memory.words().iter().enumerate() {
            if word.load(Ordering::Relaxed) == 0 {
                continue;
            }
            let mut marked = word.swap(0, Ordering::AcqRel);
            if at >= self.marks / 64 {
                taken.is_incomplete |= marked != 0;
                continue;
            }
            while marked != 0 {
                let offset = (at as u64 * 64 + u64::from(marked.trailing_zeros())) << self.shift;
                marked &= marked - 1;
                match taken.ranges.last_mut() {
                    Some(last) if last.offset + last.length == offset && last.length < LONGEST => {
                        last.length += size;
                    }
                    _ => taken.ranges.push(Range {
                        offset,
                        length: size,
                    }),
                }
            }
        }
        taken
    }

    /// Whether a write may have gone by without any of the programs, since the last look.
    fn has_skipped(&self) -> bool {
        let was_skipped = |(program, before): &(&OwnedFd, &AtomicU64)| {
            skips(program).map_or(true, |now| before.swap(now, Ordering::Relaxed) != now)
        };
        let programs = self.programs.iter().zip(&self.skipped);
        programs.filter(was_skipped).count() == PROGRAMS
    }
}

/// How many marks a device gets, and how much each stands for.
fn marks_for(bytes: u64) -> (usize, u8) {
    let mut shift = BLOCK_SHIFT;
    while bytes.div_ceil(1 << shift) > MAX_MARKS {
        shift += 1;
    }
    let marks = bytes.div_ceil(1 << shift).next_multiple_of(64);
    (usize::try_from(marks).unwrap_or(usize::MAX), shift)
}

fn attach(program: &OwnedFd) -> io::Result<OwnedFd> {
    const BPF_RAW_TRACEPOINT_OPEN: libc::c_int = 17;
    #[repr(C)]
    struct Attr {
        name: u64,
        program: u32,
        padding: u32,
    }
    bpf::bpf_fd(
        BPF_RAW_TRACEPOINT_OPEN,
        &Attr {
            name: c"block_rq_issue".as_ptr() as u64,
            program: program.as_raw_fd().cast_unsigned(),
            padding: 0,
        },
    )
}

/// How often the kernel has left out a program.
fn skips(program: &OwnedFd) -> io::Result<u64> {
    const BPF_OBJ_GET_INFO_BY_FD: libc::c_int = 15;
    /// The offset of `recursion_misses` in `struct bpf_prog_info`.
    const MISSES: usize = 208 / 8;
    #[repr(C)]
    struct Attr {
        program: u32,
        length: u32,
        info: u64,
    }
    let mut info = [0u64; 29];
    let attr = Attr {
        program: program.as_raw_fd().cast_unsigned(),
        length: u32::try_from(size_of_val(&info)).unwrap_or(0),
        info: info.as_mut_ptr() as u64,
    };
    bpf::bpf(BPF_OBJ_GET_INFO_BY_FD, &attr)?;
    Ok(std::hint::black_box(&info)[MISSES])
}

/// An array of bytes that the program writes and this process reads.
#[derive(Debug)]
struct Memory {
    map: OwnedFd,
    address: NonNull<u8>,
    length: usize,
}

// SAFETY: the memory is of atomics, which any thread may use.
unsafe impl Send for Memory {}
// SAFETY: as above.
unsafe impl Sync for Memory {}

impl Memory {
    fn new(bytes: usize) -> io::Result<Self> {
        const BPF_MAP_CREATE: libc::c_int = 0;
        const BPF_MAP_TYPE_ARRAY: u32 = 2;
        const BPF_F_MMAPABLE: u32 = 1 << 10;
        #[repr(C)]
        struct Attr {
            kind: u32,
            key: u32,
            value: u32,
            entries: u32,
            flags: u32,
        }
        let length = bytes.next_multiple_of(PAGE);
        let attr = Attr {
            kind: BPF_MAP_TYPE_ARRAY,
            key: 4,
            value: u32::try_from(length).map_err(io::Error::other)?,
            entries: 1,
            flags: BPF_F_MMAPABLE,
        };
        let map = bpf::bpf_fd(BPF_MAP_CREATE, &attr)?;
        // SAFETY: a new mapping at an address that the kernel chooses.
        let address = unsafe {
            rustix::mm::mmap(
                std::ptr::null_mut(),
                length,
                ProtFlags::READ | ProtFlags::WRITE,
                MapFlags::SHARED,
                map.as_fd(),
                0,
            )
        }?;
        let address = NonNull::new(address.cast()).ok_or(io::ErrorKind::OutOfMemory)?;
        Ok(Self {
            map,
            address,
            length,
        })
    }

    fn words(&self) -> &[AtomicU64] {
        // SAFETY: the mapping begins and ends with a page and lives as long as this; others write to it by atomic
        // instructions.
        unsafe { std::slice::from_raw_parts(self.address.as_ptr().cast(), self.length / 8) }
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        // SAFETY: no references into it remain.
        let _ = unsafe { rustix::mm::munmap(self.address.as_ptr().cast(), self.length) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_devices_have_coarser_marks() {
        let gibibyte = 1 << 30;
        assert_eq!(marks_for(10 * gibibyte), (2_621_440, 12));
        let (marks, shift) = marks_for(1024 * gibibyte);
        assert!(marks as u64 <= MAX_MARKS && shift == 16);
    }
}
