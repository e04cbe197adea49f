//! Gives the program `git` a stack's credentials, without a file on disk or an argument that other processes can read.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use ring::digest;
use skep_manager::support::newest_secret;
use skep_objects::REGISTRY_LABEL;
use skep_objects::automation::{GitSource, GitUrl, Transport};
use skep_store::View;

const SSH_OPTIONS: &str = "-F /dev/null -o BatchMode=yes -o IdentitiesOnly=yes -o IdentityAgent=none -o ConnectTimeout=15 \
    -o GlobalKnownHostsFile=/dev/null -o UpdateHostKeys=no -o CheckHostIP=no -o HashKnownHosts=no -o LogLevel=ERROR";

pub enum Access {
    Public,
    /// The value of the `Authorization` header.
    Token(String),
    Ssh {
        /// `None` for a server that needs no login.
        key: Option<MemoryFile>,
        /// Empty at the first contact, when `ssh` writes the server's key to it.
        known_hosts: MemoryFile,
        is_pinned: bool,
    },
}

/// A file that exists only in memory, and that only root can open.
pub struct MemoryFile(File);

impl Access {
    pub fn of(view: &View, source: &GitSource, url: &GitUrl) -> Result<Self, String> {
        let name = &source.secret;
        let secret = (!name.is_empty())
            .then(|| secret_text(view, name))
            .transpose()?;
        match (url.transport, secret) {
            (Transport::Https | Transport::Plain, None) => Ok(Self::Public),
            (Transport::Plain, Some(_)) => Err("--git-secret needs https:// or SSH, because other protocols would send it unencrypted".to_owned()),
            (Transport::Https, Some(token)) if token.contains('\n') => Err(format!("secret {name} has several lines, but an https:// URL needs TOKEN or USER:TOKEN")),
            (Transport::Https, Some(token)) => {
                // GitHub, GitLab and Gitea accept an access token with any user name.
                let user = if token.contains(':') { "" } else { "x-access-token:" };
                Ok(Self::Token(format!("Basic {}", STANDARD.encode(format!("{user}{token}")))))
            }
            (Transport::Ssh, Some(key)) if !key.contains("PRIVATE KEY-----") => Err(format!("secret {name} is not a private key, which an SSH URL needs")),
            (Transport::Ssh, key) => Self::by_ssh(key, &source.host_key).map_err(|error| format!("prepare the SSH key: {error}")),
        }
    }

    fn by_ssh(key: Option<String>, host_key: &str) -> io::Result<Self> {
        let is_pinned = !host_key.is_empty();
        let known_hosts = if is_pinned {
            format!("* {host_key}\n")
        } else {
            String::new()
        };
        Ok(Self::Ssh {
            // `ssh` refuses a key with Windows line ends, or without the last one.
            key: key
                .map(|key| MemoryFile::new(&format!("{}\n", key.replace('\r', ""))))
                .transpose()?,
            known_hosts: MemoryFile::new(&known_hosts)?,
            is_pinned,
        })
    }

    /// The variables for a `git` that talks to the stack's own server.
    pub fn variables(&self) -> Vec<(&'static str, String)> {
        match self {
            Self::Public => Vec::new(),
            Self::Token(authorization) => vec![
                ("GIT_CONFIG_COUNT", "2".to_owned()),
                ("GIT_CONFIG_KEY_0", "http.extraHeader".to_owned()),
                (
                    "GIT_CONFIG_VALUE_0",
                    format!("Authorization: {authorization}"),
                ),
                // Git would send the header to the other server too.
                ("GIT_CONFIG_KEY_1", "http.followRedirects".to_owned()),
                ("GIT_CONFIG_VALUE_1", "false".to_owned()),
            ],
            Self::Ssh {
                key,
                known_hosts,
                is_pinned,
            } => {
                let identity = key.as_ref().map_or("none".to_owned(), MemoryFile::path);
                let checking = if *is_pinned { "yes" } else { "accept-new" };
                let hosts = known_hosts.path();
                let command = format!(
                    "ssh {SSH_OPTIONS} -o IdentityFile={identity} -o StrictHostKeyChecking={checking} -o UserKnownHostsFile={hosts}"
                );
                vec![
                    ("GIT_SSH_COMMAND", command),
                    ("GIT_SSH_VARIANT", "ssh".to_owned()),
                ]
            }
        }
    }

    /// The key that the SSH server has shown.
    pub fn host_key(&self) -> Option<String> {
        let Self::Ssh { known_hosts, .. } = self else {
            return None;
        };
        parse_host_key(&std::fs::read_to_string(known_hosts.path()).ok()?)
    }
}

impl MemoryFile {
    fn new(content: &str) -> io::Result<Self> {
        let mut file = File::from(rustix::fs::memfd_create(
            "git",
            rustix::fs::MemfdFlags::CLOEXEC,
        )?);
        rustix::fs::fchmod(&file, rustix::fs::Mode::RUSR | rustix::fs::Mode::WUSR)?;
        file.write_all(content.as_bytes())?;
        Ok(Self(file))
    }

    /// `ssh` closes inherited descriptors, so it opens this process's.
    fn path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd())
    }
}

fn secret_text(view: &View, name: &str) -> Result<String, String> {
    let secret = newest_secret(view, name).ok_or_else(|| format!("secret not found: {name}"))?;
    if secret
        .annotations()
        .is_some_and(|annotations| annotations.labels.contains_key(REGISTRY_LABEL))
    {
        return Err(format!(
            "secret {name} holds registry credentials, which are not sent to Git servers"
        ));
    }
    let data = secret
        .spec
        .as_ref()
        .map(|spec| &spec.data[..])
        .unwrap_or_default();
    Ok(String::from_utf8_lossy(data)
        .trim_start_matches('\u{feff}')
        .trim()
        .to_owned())
}

/// The type and the Base64 text in a line of a `.pub` file, of `known_hosts` or of `ssh-keyscan`.
pub fn parse_host_key(line: &str) -> Option<String> {
    let words = Vec::from_iter(line.split_whitespace());
    let is_key = |pair: &&[&str]| {
        // The encoded key begins with the length of its type, and that type.
        STANDARD.decode(pair[1]).is_ok_and(|key| {
            key.get(4..)
                .is_some_and(|rest| rest.starts_with(pair[0].as_bytes()))
        })
    };
    words.windows(2).find(is_key).map(|pair| pair.join(" "))
}

/// As `ssh-keygen -l` and the forges show it.
pub fn fingerprint(host_key: &str) -> String {
    let (kind, encoded) = host_key.split_once(' ').unwrap_or_default();
    let hash = digest::digest(
        &digest::SHA256,
        &STANDARD.decode(encoded).unwrap_or_default(),
    );
    format!("{kind} SHA256:{}", STANDARD_NO_PAD.encode(hash))
}
