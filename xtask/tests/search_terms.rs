//! An operator who searches the manual for a standard term finds it, also where the feature is not supported.

use std::fs;
use std::path::Path;

/// Terms by the page that explains them. The index and the generated pages do not count: a mention there explains nothing.
const TERMS: &[(&str, &[&str])] = &[
    (
        "reverse-proxy.md",
        &[
            "reverse proxy",
            "domain",
            "wildcard",
            "self-signed",
            "ACME",
            "HTTP-01",
            "DNS-01",
            "SNI",
            "staging",
            "middleware",
        ],
    ),
    (
        "replicated-volumes.md",
        &["failover", "fencing", "primary", "replica", "lease"],
    ),
    ("volume-backups.md", &["retention", "repository", "cron"]),
    ("getting-started.md", &["high availability", "quorum"]),
    (
        "services.md",
        &["rolling update", "zero downtime", "autoscaling"],
    ),
    ("networks.md", &["service discovery", "routing mesh"]),
    ("dashboard.md", &["RBAC", "SSO", "API key", "audit log"]),
    ("monitoring.md", &["alert", "notification", "Prometheus"]),
    ("security.md", &["user namespace", "rootless"]),
    ("install.md", &["uninstall"]),
];

#[test]
fn pages_contain_the_terms_that_operators_search_for() {
    let manual = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/manual");
    let mut missing = Vec::new();
    for (page, terms) in TERMS {
        let text = fs::read_to_string(manual.join(page)).unwrap();
        let absent = terms.iter().filter(|term| !contains(&text, term));
        missing.extend(absent.map(|term| format!("{term} in {page}")));
    }
    assert!(missing.is_empty(), "missing terms: {missing:#?}");
}

#[test]
fn a_term_counts_only_at_the_start_of_a_word() {
    assert!(contains("## Single sign-on (SSO)", "SSO"));
    assert!(contains("## Rolling updates", "rolling update"));
    assert!(!contains("a processor", "SSO"));
    assert!(!contains("the release", "lease"));
}

/// Whether a word starts with the term, in any case. A term that is split over two lines does not count, as in `grep`.
fn contains(text: &str, term: &str) -> bool {
    let text = text.to_lowercase();
    text.match_indices(&term.to_lowercase())
        .any(|(at, _)| !text[..at].ends_with(char::is_alphanumeric))
}
