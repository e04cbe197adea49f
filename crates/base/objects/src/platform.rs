//! Platforms, `os/architecture/variant`: parsed, normalized and compared as containerd does.

use std::fmt;

const SYSTEMS: [&str; 16] = [
    "aix",
    "android",
    "darwin",
    "dragonfly",
    "freebsd",
    "hurd",
    "illumos",
    "ios",
    "js",
    "linux",
    "netbsd",
    "openbsd",
    "plan9",
    "solaris",
    "windows",
    "zos",
];
const ARCHITECTURES: [&str; 19] = [
    "386", "amd64", "arm", "arm64", "loong64", "mips", "mips64", "mips64le", "mipsle", "ppc",
    "ppc64", "ppc64le", "riscv", "riscv64", "s390", "s390x", "sparc", "sparc64", "wasm",
];

/// Why a text names no platform. The texts are Docker's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlatformError {
    /// A single unknown word.
    #[error("{0:?}: unknown operating system or architecture: invalid argument")]
    Unknown(String),
    /// More than three parts.
    #[error("{0:?}: cannot parse platform specifier: invalid argument")]
    Format(String),
    /// A part is empty or has invalid characters.
    #[error(
        "{0:?} is an invalid component of {1:?}: platform specifier component must match \
         \"^[A-Za-z0-9_.-]+$\": invalid argument"
    )]
    Part(String, String),
    /// The same for the first part, which may have a version in brackets.
    #[error(
        "{0:?} is an invalid OS component of {1:?}: OSAndVersion specifier component must match \
         {pattern:?}: invalid argument",
        pattern = SYSTEM_PATTERN
    )]
    System(String, String),
}

const SYSTEM_PATTERN: &str =
    r"^([A-Za-z0-9_-]+)(?:\(([A-Za-z0-9_.%-]*)((?:\+[A-Za-z0-9_.%-]+)*)\))?$";

/// The platform of an image, with Go's names. The default variant is left out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Platform {
    /// `linux` and others.
    pub os: String,
    /// `amd64`, `arm64` and others.
    pub architecture: String,
    /// For example `v7` for `arm`.
    pub variant: String,
}

impl Platform {
    /// Brings names that mean the same into one form: `x86_64` is `amd64`, `arm64/v8` is `arm64`.
    #[must_use]
    pub fn new(os: &str, architecture: &str, variant: &str) -> Self {
        let os = match os.to_ascii_lowercase().as_str() {
            "" => "linux".to_owned(),
            "macos" => "darwin".to_owned(),
            other => other.to_owned(),
        };
        let (architecture, variant) = (architecture.to_lowercase(), variant.to_lowercase());
        let (architecture, variant) = match (architecture.as_str(), variant.as_str()) {
            ("i386", _) => ("386", String::new()),
            ("x86_64" | "x86-64" | "amd64", "v1") => ("amd64", String::new()),
            ("x86_64" | "x86-64", _) => ("amd64", variant),
            ("aarch64" | "arm64", "8" | "v8") => ("arm64", String::new()),
            ("aarch64", _) => ("arm64", variant),
            ("armhf", _) | ("arm", "" | "7") => ("arm", "v7".to_owned()),
            ("armel", _) => ("arm", "v6".to_owned()),
            ("arm", "5" | "6" | "8") => ("arm", format!("v{variant}")),
            (other, _) => (other, variant),
        };
        Self {
            os,
            architecture: architecture.to_owned(),
            variant,
        }
    }

    /// The platform of this program.
    #[must_use]
    pub fn host() -> Self {
        let architecture = match std::env::consts::ARCH {
            "x86" => "386",
            "powerpc64" => "ppc64le",
            other => other,
        };
        Self::new(std::env::consts::OS, architecture, "")
    }

    /// Parses `linux/arm64/v8`, `linux/amd64`, `linux` or `amd64`. Missing parts are those of this
    /// host.
    ///
    /// # Errors
    /// The text is not a platform, or a single unknown word.
    pub fn parse(text: &str) -> Result<Self, PlatformError> {
        let parts: Vec<&str> = text.split('/').collect();
        let is_name = |part: &&str| {
            let letter = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
            !part.is_empty() && part.chars().all(letter)
        };
        let bad = parts.iter().position(|part| !is_name(part));
        match bad.map(|at| (at, parts[at].to_owned())) {
            Some((0, bad)) => return Err(PlatformError::System(bad, text.to_owned())),
            Some((_, bad)) => return Err(PlatformError::Part(bad, text.to_owned())),
            None => {}
        }
        let host = Self::host();
        match parts.as_slice() {
            [word] => {
                let system = Self::new(word, &host.architecture, &host.variant);
                let processor = Self::new(&host.os, word, "");
                if SYSTEMS.contains(&system.os.as_str()) {
                    Ok(system)
                } else if ARCHITECTURES.contains(&processor.architecture.as_str()) {
                    Ok(processor)
                } else {
                    Err(PlatformError::Unknown(text.to_owned()))
                }
            }
            [os, architecture] => Ok(Self::new(os, architecture, "")),
            [os, architecture, variant] => Ok(Self::new(os, architecture, variant)),
            _ => Err(PlatformError::Format(text.to_owned())),
        }
    }

    /// How well `image` matches this platform: 0 is exact, higher is older; `None` if it cannot run.
    #[must_use]
    pub fn distance_to(&self, image: &Self) -> Option<u32> {
        if self.os != image.os {
            return None;
        }
        let (own, other) = (self.level(), image.level());
        let older = |own: u32, other: u32| own.checked_sub(other);
        match (self.architecture.as_str(), image.architecture.as_str()) {
            ("amd64", "386") => Some(own),
            // Most 64-bit ARM processors run 32-bit programs too. Newer variants are preferred.
            ("arm64", "arm") => older(8, other).map(|distance| 100 + distance),
            ("amd64" | "arm" | "arm64", same) if same == self.architecture => older(own, other),
            (one, same) if one == same && self.variant == image.variant => Some(0),
            _ => None,
        }
    }

    /// The variant as a number. For `arm64` it is multiplied by 10, because there is `v8.2`.
    fn level(&self) -> u32 {
        let number = self.variant.trim_start_matches('v');
        match self.architecture.as_str() {
            "amd64" => number.parse().unwrap_or(1),
            "arm" => number.parse().unwrap_or(7),
            "arm64" => {
                let (whole, part) = number.split_once('.').unwrap_or((number, "0"));
                whole.parse().unwrap_or(8) * 10 + part.parse().unwrap_or(0)
            }
            _ => 0,
        }
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.os, self.architecture)?;
        if !self.variant.is_empty() {
            write!(f, "/{}", self.variant)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_one_platform_are_one() {
        let host = Platform::host();
        for (text, expect) in [
            ("linux/x86_64", "linux/amd64"),
            ("linux/AMD64/v1", "linux/amd64"),
            ("linux/arm64/v8", "linux/arm64"),
            ("linux/aarch64", "linux/arm64"),
            ("linux/arm", "linux/arm/v7"),
            ("linux/arm/6", "linux/arm/v6"),
            ("linux/armhf", "linux/arm/v7"),
            ("macos/arm64", "darwin/arm64"),
            ("arm64", &format!("{}/arm64", host.os)),
            ("windows", &format!("windows/{}", host.architecture)),
        ] {
            assert_eq!(Platform::parse(text).unwrap().to_string(), expect, "{text}");
        }
    }

    #[test]
    fn what_is_no_platform_is_reported_in_docker_s_words() {
        for (text, expect) in [
            (
                "nonsense",
                "\"nonsense\": unknown operating system or architecture: invalid argument",
            ),
            (
                "a/b/c/d",
                "\"a/b/c/d\": cannot parse platform specifier: invalid argument",
            ),
            (
                "   ",
                r#""   " is an invalid OS component of "   ": OSAndVersion specifier component must match "^([A-Za-z0-9_-]+)(?:\\(([A-Za-z0-9_.%-]*)((?:\\+[A-Za-z0-9_.%-]+)*)\\))?$": invalid argument"#,
            ),
            (
                "linux/",
                r#""" is an invalid component of "linux/": platform specifier component must match "^[A-Za-z0-9_.-]+$": invalid argument"#,
            ),
        ] {
            assert_eq!(Platform::parse(text).unwrap_err().to_string(), expect);
        }
        for text in ["", "linux/", "lin ux/amd64", "*/amd64"] {
            assert!(Platform::parse(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn older_variants_run_too_and_newer_do_not() {
        let check = |wanted: &str, image: &str, expect: Option<u32>| {
            let [wanted, image] = [wanted, image].map(|text| Platform::parse(text).unwrap());
            assert_eq!(wanted.distance_to(&image), expect, "{wanted} {image}");
        };
        check("linux/amd64", "linux/amd64", Some(0));
        check("linux/amd64/v3", "linux/amd64/v2", Some(1));
        check("linux/amd64", "linux/amd64/v2", None);
        check("linux/amd64", "linux/386", Some(1));
        check("linux/arm/v7", "linux/arm/v6", Some(1));
        check("linux/arm/v6", "linux/arm/v7", None);
        check("linux/arm64", "linux/arm/v7", Some(101));
        check("linux/arm64/v8.2", "linux/arm64", Some(2));
        check("linux/s390x", "linux/s390x", Some(0));
        check("linux/amd64", "linux/arm64", None);
        check("linux/amd64", "windows/amd64", None);
    }
}
