//! The platform that this host is, for which images are chosen.

use skep_objects::platform::Platform;

/// The platform of this host, with the level of its processor. Some images contain programs for newer
/// processors.
pub fn host_platform() -> Platform {
    #[cfg(target_arch = "x86_64")]
    if let Some(level) = x86_64_level() {
        return Platform {
            variant: format!("v{level}"),
            ..Platform::host()
        };
    }
    Platform::host()
}

/// The level of the x86-64 psABI that the processor reaches; nothing for the first.
#[cfg(target_arch = "x86_64")]
fn x86_64_level() -> Option<u32> {
    use std::arch::is_x86_feature_detected as has;
    let second = has!("cmpxchg16b")
        && has!("popcnt")
        && has!("sse3")
        && has!("sse4.1")
        && has!("sse4.2")
        && has!("ssse3");
    let third = has!("avx")
        && has!("avx2")
        && has!("bmi1")
        && has!("bmi2")
        && has!("f16c")
        && has!("fma")
        && has!("lzcnt")
        && has!("movbe");
    let fourth = has!("avx512f")
        && has!("avx512bw")
        && has!("avx512cd")
        && has!("avx512dq")
        && has!("avx512vl");
    match (second, third, fourth) {
        (false, ..) => None,
        (true, false, _) => Some(2),
        (true, true, false) => Some(3),
        (true, true, true) => Some(4),
    }
}
