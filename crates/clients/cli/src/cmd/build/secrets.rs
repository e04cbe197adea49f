//! `--secret` and `--ssh`: secrets and SSH agents that steps can use while they run.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::caller::env;
use crate::error::CliError;
use crate::opts::fields;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SecretSource {
    File(PathBuf),
    Variable(String),
    /// A stack file has supplied it.
    Content(Vec<u8>),
}

impl SecretSource {
    pub fn read(&self) -> std::io::Result<Vec<u8>> {
        match self {
            Self::File(path) => std::fs::read(path),
            Self::Content(content) => Ok(content.clone()),
            Self::Variable(name) => Ok(env(name).unwrap_or_default().into_bytes()),
        }
    }
}

/// `id=NAME[,src=FILE|env=VARIABLE]`.
pub(super) fn secrets(given: &[String]) -> Result<BTreeMap<String, SecretSource>, CliError> {
    let mut secrets = BTreeMap::new();
    for text in given {
        let (mut id, mut file, mut variable, mut kind) = (None, None, None, String::new());
        for part in fields(text)? {
            let pair = part.split_once('=');
            let (name, value) = pair.ok_or_else(|| {
                CliError::new(format!("invalid field '{part}' must be a key=value pair"))
            })?;
            match name.to_lowercase().as_str() {
                "id" => id = Some(value.to_owned()),
                "src" | "source" => file = Some(value.to_owned()),
                "env" => variable = Some(value.to_owned()),
                "type" if matches!(value, "file" | "env") => value.clone_into(&mut kind),
                "type" => {
                    return Err(CliError::new(format!("unsupported secret type {value:?}")));
                }
                _ => {
                    let why = format!("unexpected key '{name}' in '{part}'");
                    return Err(CliError::new(why));
                }
            }
        }
        if kind == "env" && variable.is_none() {
            variable = file.take();
        }
        let id = id.or_else(|| variable.clone()).or_else(|| file.clone());
        let id = id.ok_or_else(|| CliError::new("secret missing id"))?;
        let source = match (file, variable) {
            (Some(file), _) => SecretSource::File(PathBuf::from(file)),
            (None, Some(variable)) => SecretSource::Variable(variable),
            // Without a type, a variable of that name comes before a file.
            (None, None) if kind != "file" && env(&id).is_some() => {
                SecretSource::Variable(id.clone())
            }
            (None, None) => SecretSource::File(PathBuf::from(&id)),
        };
        if let SecretSource::File(path) = &source
            && !path.is_file()
        {
            let why = format!("failed to stat {}: no such file", path.display());
            return Err(CliError::new(why));
        }
        secrets.insert(id, source);
    }
    Ok(secrets)
}

/// `default`, or `ID=SOCKET`: sockets of SSH agents. Keys in files are an agent's business.
pub(super) fn ssh_agents(given: &[String]) -> Result<BTreeMap<String, PathBuf>, CliError> {
    let mut agents = BTreeMap::new();
    for text in given {
        let (id, socket) = text.split_once('=').unwrap_or((text, ""));
        let socket = match socket {
            "" => env("SSH_AUTH_SOCK").ok_or_else(|| {
                CliError::new("invalid empty ssh agent socket: make sure SSH_AUTH_SOCK is set")
            })?,
            socket => socket.to_owned(),
        };
        use std::os::unix::fs::FileTypeExt as _;
        let is_socket = std::fs::metadata(&socket).is_ok_and(|it| it.file_type().is_socket());
        if !is_socket {
            return Err(CliError::new(format!(
                "{socket} is not an SSH agent socket: add the keys to an agent with ssh-add"
            )));
        }
        let id = if id.is_empty() { "default" } else { id };
        agents.insert(id.to_owned(), PathBuf::from(socket));
    }
    Ok(agents)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_files_or_variables() {
        let read = |text: &str| secrets(&[text.to_owned()]);
        let told = |text| read(text).unwrap_err().message;
        assert!(told("id=a,src=/dev/null").contains("/dev/null"), "no file");
        let variable = read("id=a,env=HOME").unwrap();
        assert_eq!(variable["a"], SecretSource::Variable("HOME".to_owned()));
        assert_eq!(
            told("id=a,colour=red"),
            "unexpected key 'colour' in 'colour=red'"
        );
        assert_eq!(told("type=x"), "unsupported secret type \"x\"");
        assert_eq!(told("type=file"), "secret missing id");
    }
}
