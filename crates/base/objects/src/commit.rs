//! The commit that the program was built from, and when. Only `main` knows them, so that nothing else is
//! recompiled when they change.

use std::sync::OnceLock;

static COMMIT: OnceLock<&str> = OnceLock::new();
static BUILT: OnceLock<Option<i64>> = OnceLock::new();

/// Sets the commit. Only the first call has an effect.
pub fn set_commit(commit: &'static str) {
    let _ = COMMIT.set(commit);
}

/// The first digits of the commit, or `unknown`.
pub fn commit() -> &'static str {
    COMMIT.get().copied().unwrap_or("unknown")
}

/// Sets the time of the build, in seconds since 1970, if it is known. Only the first call has an
/// effect.
pub fn set_build_time(seconds: Option<i64>) {
    let _ = BUILT.set(seconds);
}

/// The time of the build in the form of RFC 3339. Empty if it is not known.
pub fn build_time() -> String {
    let seconds = BUILT.get().copied().flatten();
    seconds.map_or_else(String::new, |seconds| {
        crate::api::encode::unix_time(seconds, 0)
    })
}
