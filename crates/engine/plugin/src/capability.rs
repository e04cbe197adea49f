//! What plugins can do for the daemon.

/// A function of the daemon that plugins can provide.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Capability {
    Volume,
    Network,
    Ipam,
    Log,
    Authorization,
    Metrics,
    Secret,
    CsiController,
    CsiNode,
}

const NAMES: [(Capability, &str); 9] = [
    (Capability::Volume, "volumedriver"),
    (Capability::Network, "networkdriver"),
    (Capability::Ipam, "ipamdriver"),
    (Capability::Log, "logdriver"),
    (Capability::Authorization, "authz"),
    (Capability::Metrics, "metricscollector"),
    (Capability::Secret, "secretprovider"),
    (Capability::CsiController, "csicontroller"),
    (Capability::CsiNode, "csinode"),
];

impl Capability {
    /// Reads `VolumeDriver`, as plugins name it when they are activated, and `docker.volumedriver/1.0`, as images of
    /// plugins do. Nothing if it is unknown, or of a version that does not exist yet.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (name, version) = text.split_once('/').unwrap_or((text, "1.0"));
        let name = name.strip_prefix("docker.").unwrap_or(name);
        let known = NAMES
            .iter()
            .find(|(_, known)| known.eq_ignore_ascii_case(name));
        let is_first = version == "1" || version.starts_with("1.");
        known
            .filter(|_| is_first)
            .map(|(capability, _)| *capability)
    }

    /// Docker's name for it, in small letters: `volumedriver`.
    #[must_use]
    pub fn name(self) -> &'static str {
        let known = NAMES.iter().find(|(capability, _)| *capability == self);
        known.map_or("", |(_, name)| name)
    }
}

#[cfg(test)]
mod tests {
    use super::Capability;

    #[test]
    fn both_spellings_are_read_with_their_version() {
        for (text, expected) in [
            ("VolumeDriver", Some(Capability::Volume)),
            ("docker.volumedriver/1.0", Some(Capability::Volume)),
            ("authz", Some(Capability::Authorization)),
            ("docker.volumedriver/2.0", None),
            ("docker.dummy/1.0", None),
        ] {
            assert_eq!(Capability::parse(text), expected, "{text}");
        }
    }
}
