//! The seed of a test's random choices.

/// `SKEP_SEED`, or the seed that `cargo xtask full` chose for its run, or else always the same one.
pub fn seed() -> u64 {
    let variable = |name| std::env::var(name).ok()?.parse().ok();
    let seed = variable("SKEP_SEED")
        .or_else(|| variable("SKEP_RUN_SEED"))
        .unwrap_or(1);
    eprintln!("SKEP_SEED={seed} replays this");
    seed
}
