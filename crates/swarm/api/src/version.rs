//! Versions of the Engine API.

/// For example 1.43.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ApiVersion(pub u32, pub u32);

impl std::fmt::Display for ApiVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.0, self.1)
    }
}

impl ApiVersion {
    /// The newest that the daemon speaks.
    pub const NEWEST: Self = Self(1, 57);
    /// The oldest that the daemon speaks.
    pub const OLDEST: Self = Self(1, 24);

    /// A parameter of a query, if this version knows it: it came with version 1.`since`.
    pub fn knows<T>(self, since: u32, parameter: Option<T>) -> Option<T> {
        parameter.filter(|_| self >= Self(1, since))
    }

    /// Reads `1.43`.
    pub fn parse(text: &str) -> Option<Self> {
        let (major, minor) = text.split_once('.')?;
        let number = |text: &str| {
            text.bytes()
                .all(|b| b.is_ascii_digit())
                .then(|| text.parse().ok())
                .flatten()
        };
        Some(Self(number(major)?, number(minor)?))
    }
}
