//! Checks that every test belongs to a tier.
//!
//! `full` runs all that nextest lists. So a test is in no tier only if it is not compiled, or is ignored.

use anyhow::{Result, ensure};
use serde_json::Value;

use super::sources::Package;
use crate::command::repository;

/// The only reason to ignore a test. `full` runs these where it has the capability.
const ALLOWED_IGNORE: &str = "#[ignore = \"needs the capability SYS_RESOURCE";

/// `list` is nextest's list of all tests.
pub fn check(list: &Value, packages: &[Package]) -> Result<()> {
    let mut listed = Vec::new();
    for (_, suite) in list["rust-suites"].as_object().into_iter().flatten() {
        let package = suite["package-name"].as_str().unwrap_or_default();
        let tests = suite["testcases"].as_object().into_iter().flatten();
        listed.extend(tests.map(|(name, _)| (package, name.as_str())));
    }
    let missing = without_tier(&listed, packages);
    ensure!(
        missing.is_empty(),
        "these tests are in no tier, because they are ignored or not compiled: {missing:#?}"
    );
    let config = std::fs::read_to_string(repository().join(".config/nextest.toml"))?;
    let unused = unused_filters(&listed, &config);
    ensure!(
        unused.is_empty(),
        "these filters of .config/nextest.toml match no test: {unused:#?}"
    );
    Ok(())
}

fn without_tier(listed: &[(&str, &str)], packages: &[Package]) -> Vec<String> {
    let mut missing = Vec::new();
    for package in packages.iter().filter(|it| it.name != "xtask") {
        let own = listed.iter().filter(|it| it.0 == package.name);
        let mut names: Vec<_> = own.filter_map(|it| it.1.rsplit("::").next()).collect();
        for test in &package.tests {
            let is_ignored = test
                .attributes
                .replace(ALLOWED_IGNORE, "")
                .contains("ignore");
            // Two modules may have a test of the same name.
            let found = names
                .iter()
                .position(|it| *it == test.name)
                .map(|at| names.swap_remove(at));
            if is_ignored || found.is_none() {
                missing.push(format!(
                    "{} in {}",
                    test.name,
                    package.folder.join(&test.file).display()
                ));
            }
        }
    }
    missing
}

/// A renamed test would silently change its tier. Filters have the forms `test(PART)` and `test(/^PREFIX/)`.
fn unused_filters<'a>(listed: &[(&str, &str)], config: &'a str) -> Vec<&'a str> {
    let lines = config.lines().filter(|line| !line.starts_with('#'));
    let filters = lines.flat_map(|line| line.split("test(").skip(1));
    let filters = filters.filter_map(|rest| rest.split(')').next());
    let matches = |filter: &str, name: &str| match filter.strip_prefix("/^") {
        Some(prefix) => name.starts_with(prefix.trim_end_matches('/')),
        None => name.contains(filter),
    };
    filters
        .filter(|filter| !listed.iter().any(|it| matches(filter, it.1)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LISTED: [(&str, &str); 3] = [("a", "m::one"), ("a", "m::two"), ("b", "m::three")];

    #[test]
    fn a_test_that_is_ignored_or_not_compiled_is_found() {
        let code = "#[test]\nfn one() {}\n#[test]\n#[ignore]\nfn two() {}\n\
                    #[tokio::test]\nasync fn three() {}\nfn helper() {}";
        let packages = [Package::of_one_file("a", "a", "m.rs", code)];
        assert_eq!(
            without_tier(&LISTED, &packages),
            ["two in a/m.rs", "three in a/m.rs"]
        );
    }

    #[test]
    fn a_filter_without_a_test_is_found() {
        let config = "# test(x)\nfilter = 'kind(test) | test(tw) | test(four) | test(/^m::/) | test(/^one/)'";
        assert_eq!(unused_filters(&LISTED, config), ["four", "/^one/"]);
    }
}
