//! Addresses of git repositories, as `ADD` and contexts have them.

use percent_encoding::percent_decode_str;
use serde::Serialize;
use url::Url;

/// The build argument by which a context keeps its `.git`.
pub(crate) const KEEP_GIT_DIR: &str = "BUILDKIT_CONTEXT_KEEP_GIT_DIR";

/// A repository, and which of its files are used.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Repository {
    pub remote: String,
    /// A branch, a tag, a commit or any other reference; empty for the default branch.
    pub reference: String,
    /// What the digest of the commit, or that of its tag, begins with; may be empty.
    pub checksum: String,
    /// The directory that is used; empty for all.
    pub directory: String,
    /// `.git` stays, or does not, if that was said.
    pub keeps_git_dir: Option<bool>,
    /// Submodules stay empty.
    pub skips_submodules: bool,
}

impl Repository {
    /// Reads an address: `https://HOST/PATH.git`, `git://`, `ssh://` and `USER@HOST:PATH`, each with
    /// `?branch=…&subdir=…` or `#REF:DIRECTORY`. Gives nothing for any other text.
    ///
    /// # Errors
    /// Queries that make no sense.
    pub fn parse(text: &str) -> Result<Option<Self>, String> {
        let (bare, fragment) = text.split_once('#').unwrap_or((text, ""));
        let (path, query) = bare.split_once('?').unwrap_or((bare, ""));
        let is_repository = match path.split_once("://") {
            Some(("http" | "https", path)) => path.contains('/') && path.ends_with(".git"),
            Some((scheme, _)) => matches!(scheme, "git" | "ssh"),
            None => is_short_ssh(path),
        };
        if !is_repository {
            return Ok(None);
        }
        let fragment = percent_decode_str(fragment).decode_utf8_lossy();
        let (reference, directory) = fragment.split_once(':').unwrap_or((&fragment, ""));
        let mut repository = Self {
            remote: path.to_owned(),
            reference: reference.to_owned(),
            directory: directory.to_owned(),
            ..Self::default()
        };
        // The part before the query does not matter.
        let queries = Url::parse(&format!("git://host/?{query}")).map_err(|why| why.to_string())?;
        for (key, value) in queries.query_pairs() {
            repository.set_query(&key, &value)?;
        }
        if repository.reference.is_empty() {
            repository.reference.clone_from(&repository.checksum);
        }
        Ok(Some(repository))
    }

    /// The same for a context, which may also be `github.com/USER/NAME`. `keeps_git_dir` is the build argument
    /// `BUILDKIT_CONTEXT_KEEP_GIT_DIR`.
    ///
    /// # Errors
    /// See [`Repository::parse`].
    pub fn of_context(text: &str, keeps_git_dir: Option<&str>) -> Result<Option<Self>, String> {
        let parsed = match text.strip_prefix("github.com/") {
            None => Self::parse(text)?,
            Some(path) => {
                let end = path.find(['?', '#']).unwrap_or(path.len());
                let (path, query) = path.split_at(end);
                let path = path.strip_suffix(".git").unwrap_or(path);
                Self::parse(&format!("https://github.com/{path}.git{query}"))?
            }
        };
        let Some(mut repository) = parsed else {
            return Ok(None);
        };
        if let (None, Some(text)) = (repository.keeps_git_dir, keeps_git_dir) {
            repository.keeps_git_dir = Some(switch(KEEP_GIT_DIR, text)?);
        }
        Ok(Some(repository))
    }

    /// The address with reference and directory, as a context has it.
    pub fn address(&self) -> String {
        match (&*self.reference, &*self.directory) {
            ("", "") => self.remote.clone(),
            (reference, "") => format!("{}#{reference}", self.remote),
            (reference, directory) => format!("{}#{reference}:{directory}", self.remote),
        }
    }

    /// The commit, if it is known by its whole digest.
    pub fn commit(&self) -> Option<&str> {
        let is_whole = |digest: &&str| {
            matches!(digest.len(), 40 | 64) && digest.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        [&*self.checksum, &*self.reference]
            .into_iter()
            .find(is_whole)
    }

    fn set_query(&mut self, key: &str, value: &str) -> Result<(), String> {
        let full = |begin: &str| match value.starts_with(begin) {
            true => value.to_owned(),
            false => format!("{begin}{value}"),
        };
        match key {
            "keep-git-dir" => self.keeps_git_dir = Some(switch(key, value)?),
            "submodules" => self.skips_submodules = !switch(key, value)?,
            "ref" | "tag" | "branch" | "subdir" | "checksum" | "commit" if value.is_empty() => {
                return Err(format!("query {key:?} has no value"));
            }
            "ref" => set("ref", &mut self.reference, value.to_owned())?,
            "tag" => set("ref", &mut self.reference, full("refs/tags/"))?,
            "branch" => set("ref", &mut self.reference, full("refs/heads/"))?,
            "subdir" => set("subdir", &mut self.directory, value.to_owned())?,
            "checksum" | "commit" => set("checksum", &mut self.checksum, value.to_owned())?,
            _ => return Err(format!("unexpected query {key:?}")),
        }
        Ok(())
    }

    /// Whether it is reached by SSH.
    #[must_use]
    pub fn is_ssh(&self) -> bool {
        self.remote.starts_with("ssh://") || !self.remote.contains("://")
    }
}

/// Parses a boolean as Go does; an empty value is true.
fn switch(key: &str, value: &str) -> Result<bool, String> {
    match value {
        "" | "1" | "t" | "T" | "true" | "True" | "TRUE" => Ok(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Ok(false),
        _ => Err(format!("invalid {key} value: {value:?}")),
    }
}

/// Refuses a second value that differs.
fn set(what: &str, old: &mut String, new: String) -> Result<(), String> {
    match old.is_empty() || *old == new {
        true => *old = new,
        false => return Err(format!("{what} conflicts: {old:?} vs {new:?}")),
    }
    Ok(())
}

/// `USER@HOST:PATH`.
fn is_short_ssh(text: &str) -> bool {
    let is_name = |name: &str, more: &str| {
        let mut letters = name.chars();
        !name.is_empty()
            && letters.all(|letter| letter.is_ascii_alphanumeric() || more.contains(letter))
    };
    let parts = text
        .split_once('@')
        .and_then(|(user, place)| Some((user, place.split_once(':')?)));
    parts.is_some_and(|(user, (host, path))| {
        is_name(user, "-_") && is_name(host, "-_.") && !path.is_empty()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Repository {
        Repository::parse(text)
            .unwrap()
            .unwrap_or_else(|| panic!("{text}"))
    }

    #[test]
    fn queries_and_fragments_say_what_is_meant() {
        let check = |text: &str, reference: &str, directory: &str| {
            let found = parse(&format!("https://example.com/a/b.git{text}"));
            assert_eq!(found.remote, "https://example.com/a/b.git", "{text}");
            assert_eq!(found.reference, reference, "{text}");
            assert_eq!(found.directory, directory, "{text}");
        };
        check("", "", "");
        check("#v1", "v1", "");
        check("#:docker", "", "docker");
        check("#pull/42/head:a/b", "pull/42/head", "a/b");
        check("?branch=x&subdir=y", "refs/heads/x", "y");
        check("?tag=v1", "refs/tags/v1", "");
        check("?ref=pull/42/head", "pull/42/head", "");
        check("?checksum=d4f088e", "d4f088e", "");
        let found = parse("https://h/a.git?tag=v1&commit=abc&keep-git-dir&submodules=false");
        assert_eq!(
            (found.checksum.as_str(), found.keeps_git_dir),
            ("abc", Some(true))
        );
        assert!(found.skips_submodules);
    }

    #[test]
    fn the_address_names_what_is_meant() {
        let address = |text: &str| parse(&format!("https://h/a.git{text}")).address();
        assert_eq!(
            address("?branch=x&subdir=y"),
            "https://h/a.git#refs/heads/x:y"
        );
        assert_eq!(address("#:y"), "https://h/a.git#:y");
        assert_eq!(address(""), "https://h/a.git");
        let commit = "1f".repeat(20);
        let found = parse(&format!("https://h/a.git?tag=v1&commit={commit}"));
        assert_eq!(found.commit(), Some(&*commit));
        assert_eq!(parse("https://h/a.git?tag=v1&commit=1f1f").commit(), None);
    }

    #[test]
    fn only_some_addresses_are_those_of_repositories() {
        for text in [
            "git://h/a",
            "ssh://git@h:22/a",
            "git@h.com:a/b.git#c",
            "me@h:a",
        ] {
            assert!(Repository::parse(text).unwrap().is_some(), "{text}");
        }
        for text in [
            "https://h/a.tar.gz",
            "https://h/a?x=b.git",
            "github.com/a/b",
            "a.git",
            "./a@b:c",
        ] {
            assert_eq!(Repository::parse(text).unwrap(), None, "{text}");
        }
        let github = Repository::of_context("github.com/a/b#c", Some("1"));
        let github = github.unwrap().unwrap();
        assert_eq!(github.keeps_git_dir, Some(true));
        assert_eq!(github.remote, "https://github.com/a/b.git");
        assert!(parse("git@h:a").is_ssh() && !parse("git://h/a").is_ssh());
    }

    #[test]
    fn questions_that_make_no_sense_are_refused() {
        let check = |text: &str, expect: &str| {
            let why = Repository::parse(&format!("https://h/a.git{text}")).unwrap_err();
            assert!(why.contains(expect), "{why}");
        };
        check("?branch=", "\"branch\" has no value");
        check("?colour=red", "unexpected query \"colour\"");
        check("?tag=a&branch=b", "ref conflicts");
        check("?branch=a#b", "ref conflicts");
        check("?submodules=no", "invalid submodules value");
    }
}
