//! Compares driver names: the one in a volume's spec, the one that a driver reports, and a plugin's image name.

/// The kind under which a node lists drivers that can create and attach volumes.
pub const CONTROLLER_KIND: &str = "CSIController";

/// A plugin's name without the default tag.
#[must_use]
pub fn bare(name: &str) -> &str {
    name.strip_suffix(":latest").unwrap_or(name)
}

/// Whether both names mean one driver.
#[must_use]
pub fn is_same(one: &str, other: &str) -> bool {
    !one.is_empty() && bare(one) == bare(other)
}

#[cfg(test)]
mod tests {
    use super::is_same;

    #[test]
    fn a_tag_that_is_the_default_says_nothing() {
        assert!(is_same("vendor/nfs", "vendor/nfs:latest"));
        assert!(is_same("nfs.csi.k8s.io", "nfs.csi.k8s.io"));
        assert!(!is_same("vendor/nfs:1", "vendor/nfs"));
        assert!(!is_same("", ""));
    }
}
