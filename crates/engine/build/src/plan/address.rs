//! URLs of the remote sources of `ADD`.

use percent_encoding::percent_decode_str;

use super::graph::Operation;
use super::repository::Repository;

/// What `ADD` fetches from other machines.
pub(super) enum Address {
    Repository(Repository),
    File(String),
}

impl Address {
    /// Reads an address; none if it is a path.
    pub fn of(text: &str) -> Result<Option<Self>, String> {
        if let Some(repository) = Repository::parse(text)? {
            return Ok(Some(Self::Repository(repository)));
        }
        if !text.starts_with("http://") && !text.starts_with("https://") {
            return Ok(None);
        }
        let (path, _) = text.split_once(['?', '#']).unwrap_or((text, ""));
        let path = path.splitn(4, '/').nth(3).unwrap_or_default();
        let path = percent_decode_str(path).decode_utf8_lossy();
        let name = path.trim_end_matches('/').rsplit('/').next();
        let name = name.filter(|name| !matches!(*name, "" | "." | ".."));
        Ok(Some(Self::File(name.unwrap_or("__unnamed__").to_owned())))
    }

    /// Where its files are, once it is fetched.
    pub fn path(&self) -> &str {
        match self {
            Self::Repository(_) => "/",
            Self::File(name) => name,
        }
    }

    pub fn fetch(
        self,
        address: &str,
        checksum: &str,
        keeps_git_dir: Option<bool>,
    ) -> Result<Operation, String> {
        let mut repository = match self {
            Self::Repository(repository) => repository,
            Self::File(name) => {
                return Ok(Operation::Download {
                    address: address.to_owned(),
                    name,
                    checksum: checksum.to_owned(),
                });
            }
        };
        let own = &repository.checksum;
        if !own.is_empty() && !checksum.is_empty() && own != checksum {
            return Err(format!("checksum mismatch {checksum:?} != {own:?}"));
        }
        if own.is_empty() {
            checksum.clone_into(&mut repository.checksum);
        }
        match (repository.keeps_git_dir, keeps_git_dir) {
            (Some(known), Some(given)) if known != given => {
                return Err("inconsistent keep-git-dir configuration".to_owned());
            }
            (None, given) => repository.keeps_git_dir = given,
            _ => {}
        }
        Ok(Operation::Git(repository))
    }
}

/// The digest that the only source must have.
pub(super) fn checksum_of<'a>(text: &'a str, sources: &[String]) -> Result<&'a str, String> {
    let source = match sources {
        _ if text.is_empty() => return Ok(text),
        [source] => source,
        _ => return Err("checksum can't be specified for multiple sources".to_owned()),
    };
    let is_digest = |text: &str| text.bytes().all(|digit| digit.is_ascii_hexdigit());
    match Address::of(source)? {
        None => Err("checksum requires HTTP(S) or Git sources".to_owned()),
        Some(Address::Repository(_)) if is_digest(text) => Ok(text),
        Some(Address::Repository(_)) => Err(format!(
            "invalid checksum {text} for Git URL, expected hex commit hash"
        )),
        Some(Address::File(_)) => match text.split_once(':') {
            Some(("sha256", digits)) if digits.len() == 64 && is_digest(digits) => Ok(text),
            Some((algorithm, _)) if algorithm != "sha256" => {
                Err("unsupported digest algorithm".to_owned())
            }
            _ => Err("invalid checksum digest format".to_owned()),
        },
    }
}
