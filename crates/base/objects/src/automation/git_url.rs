//! The address of a Git repository, with its branch and directory.

use std::path::{Component, Path};

/// `URL#BRANCH:DIRECTORY`, checked so that no part can be taken for an option or a local path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GitUrl {
    /// What `git` gets.
    pub remote: String,
    pub transport: Transport,
    /// The host with its port, and for SSH without its user.
    pub server: String,
    /// Empty for the repository's default branch.
    pub branch: String,
    /// Empty for the repository's root.
    pub directory: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    Https,
    Ssh,
    /// `http://` and `git://`, which neither encrypt nor authenticate.
    Plain,
}

impl GitUrl {
    /// The error does not quote the address, which may have a password.
    pub fn parse(address: &str) -> Result<Self, String> {
        let (remote, fragment) = address.split_once('#').unwrap_or((address, ""));
        let (branch, directory) = fragment.split_once(':').unwrap_or((fragment, ""));
        if remote.contains(|letter: char| letter.is_whitespace() || letter.is_control()) {
            return Err("a Git URL cannot contain spaces".to_owned());
        }
        let (transport, server) = server_of(remote)?;
        let is_forbidden = |letter: char| letter.is_control() || " ~^:?*[\\".contains(letter);
        if branch.contains(is_forbidden) || branch.contains("..") {
            return Err(format!("invalid branch {branch:?}"));
        }
        let directory = directory.trim_matches('/');
        let is_inside = |part| matches!(part, Component::Normal(_) | Component::CurDir);
        if !Path::new(directory).components().all(is_inside) || directory.contains(char::is_control)
        {
            return Err(format!(
                "the directory {directory:?} is not in the repository"
            ));
        }
        Ok(Self {
            remote: remote.to_owned(),
            transport,
            server: server.to_owned(),
            branch: branch.to_owned(),
            directory: directory.to_owned(),
        })
    }

    /// The full name of the reference that is followed.
    #[must_use]
    pub fn reference(&self) -> String {
        if self.branch.is_empty() {
            return "HEAD".to_owned();
        }
        format!("refs/heads/{}", self.branch)
    }

    /// The address of a submodule. One that begins with `./` or `../` is relative to this repository.
    pub fn of_submodule(&self, url: &str) -> Result<Self, String> {
        if !url.starts_with("./") && !url.starts_with("../") {
            return Self::parse(url);
        }
        let path_start = match self.remote.split_once("://") {
            Some((scheme, rest)) => {
                scheme.len() + "://".len() + rest.find('/').map_or(rest.len(), |at| at + 1)
            }
            None => self.remote.find(':').map_or(0, |at| at + 1),
        };
        let (server, path) = self.remote.split_at(path_start);
        let mut segments = Vec::from_iter(path.trim_end_matches('/').split('/'));
        for segment in url.split('/') {
            match segment {
                "." | "" => {}
                ".." => _ = segments.pop(),
                name => segments.push(name),
            }
        }
        Self::parse(&format!("{server}{}", segments.join("/")))
    }
}

fn server_of(remote: &str) -> Result<(Transport, &str), String> {
    let unsupported = || {
        "a Git URL must begin with https://, ssh://, http:// or git://, or be USER@HOST:PATH"
            .to_owned()
    };
    let (transport, authority) = match remote.split_once("://") {
        Some((scheme, rest)) => {
            let transport = match scheme {
                "https" => Transport::Https,
                "ssh" => Transport::Ssh,
                "http" | "git" => Transport::Plain,
                _ => return Err(unsupported()),
            };
            (transport, rest.split('/').next().unwrap_or_default())
        }
        None => {
            let (authority, _) = remote.split_once(':').ok_or_else(unsupported)?;
            if !authority.contains('@') || authority.contains('/') || remote.contains("::") {
                return Err(unsupported());
            }
            (Transport::Ssh, authority)
        }
    };
    let (user, server) = authority.rsplit_once('@').unwrap_or(("", authority));
    if !user.is_empty() && (transport != Transport::Ssh || user.contains(':')) {
        return Err("a Git URL cannot contain credentials, because every user can read it: put them into the secret of --git-secret".to_owned());
    }
    let is_valid = |letter: char| letter.is_ascii_alphanumeric() || "-._:[]".contains(letter);
    if server.is_empty()
        || server.starts_with('-')
        || user.starts_with('-')
        || !server.chars().all(is_valid)
    {
        return Err("the Git URL has no valid host".to_owned());
    }
    Ok((transport, server))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_branch_and_a_directory() {
        for (address, server, reference, directory) in [
            ("https://git.test/a.git", "git.test", "HEAD", ""),
            (
                "git@git.test:a.git#main:deploy/",
                "git.test",
                "refs/heads/main",
                "deploy",
            ),
            (
                "ssh://git@git.test:2222/a#release/1",
                "git.test:2222",
                "refs/heads/release/1",
                "",
            ),
            ("git://[::1]/a#:a/b", "[::1]", "HEAD", "a/b"),
        ] {
            let url = GitUrl::parse(address).unwrap();
            assert_eq!(
                (&*url.server, &*url.reference(), &*url.directory),
                (server, reference, directory)
            );
        }
    }

    #[test]
    fn what_is_no_network_address_or_has_a_password_is_refused() {
        for address in [
            "/srv/a.git",
            "../a@b:c",
            "file:///srv/a.git",
            "ext::sh",
            "a@ext::sh",
            "-oProxyCommand=a@b:c",
            "ssh://-oProxyCommand=a/b",
            "https://ann:hush@git.test/a",
            "https://hush@git.test/a",
            "https://git.test/a#main:../..",
            "https://git.test/a#*",
        ] {
            assert!(
                !GitUrl::parse(address).unwrap_err().contains("hush"),
                "{address}"
            );
        }
    }

    #[test]
    fn a_relative_submodule_stays_on_its_server() {
        for (remote, url, expected) in [
            (
                "https://git.test/a/b.git",
                "../c.git",
                "https://git.test/a/c.git",
            ),
            ("https://git.test/a", "../../../c", "https://git.test/c"),
            ("git@git.test:a/b.git", "../../c/d", "git@git.test:c/d"),
        ] {
            assert_eq!(
                GitUrl::parse(remote)
                    .unwrap()
                    .of_submodule(url)
                    .unwrap()
                    .remote,
                expected
            );
        }
    }
}
