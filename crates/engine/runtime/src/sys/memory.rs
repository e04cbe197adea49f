//! Returns memory that this process does not use to the kernel.

/// Gives freed memory back to the kernel.
pub fn trim_heap() {
    // SAFETY: malloc_trim has no preconditions.
    unsafe { libc::malloc_trim(0) };
}
