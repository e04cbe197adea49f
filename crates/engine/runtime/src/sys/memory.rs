//! Returns memory that this process does not use to the kernel.

/// Gives freed memory back to the kernel.
pub fn trim_heap() {
    // SAFETY: malloc_trim has no preconditions.
    unsafe { libc::malloc_trim(0) };
}

/// Unmaps the program's code until it runs again. The pages stay in the page cache, but lose the protection from reclaim
/// that mapped code has. The kernel maps 64 kB around each fault, so most of them never ran.
pub fn unmap_code() {
    unsafe extern "C" {
        static __executable_start: u8;
        static etext: u8;
    }
    let (start, end) = (&raw const __executable_start, &raw const etext);
    // SAFETY: the linker puts only read-only segments between these symbols, so each page is read back unchanged.
    unsafe {
        libc::madvise(
            start.cast_mut().cast(),
            end.addr() - start.addr(),
            libc::MADV_DONTNEED,
        )
    };
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU8, Ordering};

    #[test]
    fn constants_are_unmapped_and_variables_keep_their_values() {
        static CONSTANT: [u8; 4 << 20] = [1; 4 << 20];
        static VARIABLE: AtomicU8 = AtomicU8::new(1);
        let resident_kb = || {
            let text = std::fs::read_to_string("/proc/self/smaps").unwrap();
            let sizes = text.lines().filter_map(|line| line.strip_prefix("Rss:"));
            // The program's first two segments.
            sizes
                .take(2)
                .map(|it| it.trim_matches([' ', 'k', 'B']).parse::<u64>().unwrap())
                .sum::<u64>()
        };
        assert!(!std::hint::black_box(&CONSTANT).contains(&0));
        VARIABLE.store(2, Ordering::SeqCst);
        let before = resident_kb();
        super::unmap_code();
        assert!(resident_kb() < before);
        assert_eq!(VARIABLE.load(Ordering::SeqCst), 2);
        assert!(!std::hint::black_box(&CONSTANT).contains(&0));
    }
}
