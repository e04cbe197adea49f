//! Volumes in image files: a file holds an ext4 file system, which the kernel mounts through a loop device.
//!
//! - `loop_device`: the device in front of a file.
//! - `ext4`: freezes, shuts down and grows a mounted file system.
//! - `mounting`: mounts an image so that no second file system of it lives on elsewhere.
//! - `holders`: processes that have a file system mounted, wherever that is.
//! - [`mirror_process`]: isolates and stops the process in front of the image of a synchronous volume.
//! - [`watchdog`]: the process that fences an image when its lease expires.
//! - [`written`]: which blocks of a loop device were written.

mod ext4;
mod holders;
mod loop_device;
pub mod mirror_process;
mod mounting;
pub mod watchdog;
pub mod written;

pub use ext4::{
    Frozen, end_writing, grow, is_in_service, stands_on, sync, sync_unless_stalled, thaw,
};
pub use loop_device::LoopDevice;
pub use mounting::{
    BLOCK, ImageError, can_grow_to, can_make, end_others, grow_at_rest, make, mount, unmount,
    unmount_leftovers,
};

use std::io;
use std::os::fd::AsRawFd;

/// `ioctl(2)` with a pointer to a value that the kernel reads or writes.
fn control<T>(file: &impl AsRawFd, request: u32, value: &mut T) -> io::Result<i32> {
    let (file, value) = (file.as_raw_fd(), std::ptr::from_mut(value));
    // SAFETY: each request of this module takes a pointer to the structure that it is called with.
    let result = unsafe { libc::ioctl(file, request.into(), value) };
    match result {
        0.. => Ok(result),
        _ => Err(io::Error::last_os_error()),
    }
}

/// `ioctl(2)` with a number.
fn control_by_number(file: &impl AsRawFd, request: u32, number: i32) -> io::Result<i32> {
    let file = file.as_raw_fd();
    // SAFETY: each request of this module that is called this way takes a number, or nothing.
    let result = unsafe { libc::ioctl(file, request.into(), number) };
    match result {
        0.. => Ok(result),
        _ => Err(io::Error::last_os_error()),
    }
}
