//! Turns `[CRATE] [FILTER]` into the packages to build and the tests to run.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail, ensure};

use super::sources::{Package, TestFunction};
use crate::command::{output, repository};

/// Selecting this package gives all dependencies the features that they have in a build of the whole workspace.
pub const FEATURES: &str = "--package=skep-features";

/// Arguments for nextest.
pub struct Selection(Vec<String>);

impl Selection {
    /// xtask's own tests are among the source checks.
    pub fn all() -> Self {
        Self(vec!["--workspace".to_owned(), "--exclude=xtask".to_owned()])
    }

    pub fn parse(args: &[String], packages: &[Package]) -> Result<Self> {
        let named = packages.iter().find(|it| Some(&it.name) == args.first());
        match (named, args) {
            (_, []) => Self::changed(packages),
            (Some(package), [_]) => Ok(Self::new(&[package], None)),
            (Some(package), [_, filter]) => {
                Ok(Self::new(&[package], Some(format!("test({filter})"))))
            }
            (None, [filter]) => Self::matching(filter, packages),
            (None, [name, _]) => bail!("no crate is named {name:?}"),
            _ => bail!("expected at most a crate and a filter"),
        }
    }

    pub fn is_all(&self) -> bool {
        self.0 == Self::all().0
    }

    pub fn arguments(&self) -> &[String] {
        &self.0
    }

    fn new(packages: &[&Package], filter: Option<String>) -> Self {
        let packages = packages.iter().map(|it| format!("--package={}", it.name));
        let filter = filter.map(|it| format!("--filterset={it}"));
        Self(
            packages
                .chain([FEATURES.to_owned()])
                .chain(filter)
                .collect(),
        )
    }

    fn changed(packages: &[Package]) -> Result<Self> {
        let status = [
            "status",
            "--porcelain",
            "-z",
            "--no-renames",
            "--untracked-files",
        ];
        let status = output(Command::new("git").args(status).current_dir(repository()))?;
        let files = || {
            status
                .split('\0')
                .filter_map(|it| it.get(3..))
                .map(Path::new)
        };
        let is_changed = |it: &&Package| files().any(|file| file.starts_with(&it.folder));
        let changed: Vec<_> = packages.iter().filter(is_changed).collect();
        ensure!(
            !changed.is_empty(),
            "no crate has uncommitted changes: name a crate or a filter"
        );
        Ok(Self::new(&changed, None))
    }

    /// The tests whose names contain the filter, and all tests of the crates in a folder of that name.
    fn matching(filter: &str, packages: &[Package]) -> Result<Self> {
        let may_match = |test: &TestFunction| {
            let path = format!("{} tests {}", test.file.display(), test.name);
            filter.split("::").all(|part| path.contains(part))
        };
        let (mut chosen, mut expression) = (Vec::new(), format!("test({filter})"));
        for package in packages {
            if package.folder.iter().any(|folder| folder == filter) {
                expression += &format!(" or package(={})", package.name);
                chosen.push(package);
            } else if package.tests.iter().any(may_match) {
                chosen.push(package);
            }
        }
        ensure!(
            !chosen.is_empty(),
            "no crate, area or test matches {filter:?}"
        );
        Ok(Self::new(&chosen, Some(expression)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(line: &str) -> String {
        let packages = [
            Package::of_one_file("a", "crates/proxy/a", "src/lib.rs", "#[test]\nfn one() {}"),
            Package::of_one_file(
                "b",
                "crates/b",
                "tests/proxy/mod.rs",
                "#[test]\nfn two() {}",
            ),
        ];
        let args: Vec<_> = line.split(' ').map(str::to_owned).collect();
        match Selection::parse(&args, &packages) {
            Ok(selection) => selection.0.join(" ").replace(FEATURES, "+"),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn only_packages_with_matching_tests_are_built() {
        assert_eq!(select("a"), "--package=a +");
        assert_eq!(select("a x"), "--package=a + --filterset=test(x)");
        assert_eq!(
            select("proxy::tw"),
            "--package=b + --filterset=test(proxy::tw)"
        );
        assert_eq!(
            select("proxy"),
            "--package=a --package=b + --filterset=test(proxy) or package(=a)"
        );
        assert_eq!(select("three"), "no crate, area or test matches \"three\"");
        assert_eq!(select("c one"), "no crate is named \"c\"");
    }
}
