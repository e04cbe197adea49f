//! Runs the programs that keep credentials of registries: `docker-credential-NAME get|store|erase|list`.

use std::io::Write as _;
use std::process::{Command, Stdio};

use serde_json::Value;

use super::Credentials;

/// The user name that marks a secret as a token.
pub(super) const TOKEN_USER: &str = "<token>";

/// The helper program that keeps a registry's credentials.
pub(super) fn helper<'a>(config: &'a Value, key: &str) -> Option<&'a str> {
    config["credHelpers"][key]
        .as_str()
        .or_else(|| config["credsStore"].as_str())
        .filter(|name| !name.is_empty())
}

/// The helper's credentials replace those of the file.
pub(super) fn from_helper(answer: &[u8], key: &str, in_file: Credentials) -> Credentials {
    let answer: Value = serde_json::from_slice(answer).unwrap_or_default();
    let text = |field: &str| answer[field].as_str().unwrap_or_default().to_owned();
    let (user, secret) = (text("Username"), text("Secret"));
    let (user, password, token) = match user.as_str() {
        TOKEN_USER => (String::new(), String::new(), secret),
        _ => (user, secret, String::new()),
    };
    Credentials {
        user,
        password,
        token,
        server: key.to_owned(),
        ..in_file
    }
}

/// Runs a helper. Returns its output, or its error.
pub(super) fn run_helper(name: &str, verb: &str, input: &str) -> Result<Vec<u8>, String> {
    let program = format!("docker-credential-{name}");
    let mut child = Command::new(&program)
        .arg(verb)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::inherit())
        .spawn()
        .map_err(|error| match error.kind() {
            std::io::ErrorKind::NotFound => {
                format!("err: exec: \"{program}\": executable file not found in $PATH, out: ``")
            }
            _ => format!("err: {error}, out: ``"),
        })?;
    if let Some(mut stdin) = child.stdin.take() {
        // A helper that stops reading has its reason in its output.
        let _ = stdin.write_all(input.as_bytes());
    }
    let output = child
        .wait_with_output()
        .map_err(|error| format!("err: {error}, out: ``"))?;
    match output.status.success() {
        true => Ok(output.stdout),
        false => Err(format!(
            "err: {}, out: `{}`",
            output.status,
            String::from_utf8_lossy(&output.stdout).trim()
        )),
    }
}
