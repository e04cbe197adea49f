//! Buffers for direct I/O, which needs an aligned address.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

const ALIGNMENT: usize = 4096;

pub fn with_buffer<T>(length: usize, work: impl FnOnce(&mut [u8]) -> T) -> T {
    let mut buffer = vec![0; length + ALIGNMENT];
    let start = buffer.as_ptr().align_offset(ALIGNMENT);
    work(&mut buffer[start..start + length])
}

/// `data` may have any address.
pub fn write_direct(file: &File, data: &[u8], offset: u64) -> io::Result<()> {
    with_buffer(data.len(), |buffer| {
        buffer.copy_from_slice(data);
        file.write_all_at(buffer, offset)
    })
}
