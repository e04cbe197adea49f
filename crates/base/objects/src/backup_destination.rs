//! The syntax of backup destinations: skep's own, and that of restic's `-r`.

use std::path::PathBuf;

/// A parsed destination: the backend, and the location of the repository in it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum DestinationKind {
    Folder(PathBuf),
    S3(Bucket),
    Sftp(SshFolder),
}

/// `s3://bucket/path` with the endpoint of the credentials, or `s3:https://server/bucket/path`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bucket {
    /// With its scheme.
    pub endpoint: Option<String>,
    /// The name of the bucket.
    pub name: String,
    /// Without slashes at its ends.
    pub prefix: String,
}

/// `sftp:user@host:path` or `sftp://user@host:port/path`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SshFolder {
    /// With the user's name, as `ssh` takes it.
    pub host: String,
    /// `None` leaves the choice to `ssh`.
    pub port: Option<u16>,
    /// Absolute, or relative to the user's home.
    pub path: String,
}

/// Parses a destination. The error says what is wrong with it.
pub fn parse(text: &str) -> Result<DestinationKind, &'static str> {
    if let Some(rest) = text.strip_prefix("s3:") {
        return bucket(rest).map(DestinationKind::S3);
    }
    if let Some(rest) = text.strip_prefix("sftp:") {
        return ssh_folder(rest).map(DestinationKind::Sftp);
    }
    let path = PathBuf::from(text.strip_prefix("local:").unwrap_or(text));
    match path.is_absolute() {
        true => Ok(DestinationKind::Folder(path)),
        false => Err("use an absolute path, s3://BUCKET/PATH or sftp://USER@HOST/PATH"),
    }
}

fn bucket(text: &str) -> Result<Bucket, &'static str> {
    let (endpoint, path) = match text.split_once("://") {
        // `s3://bucket/path` has no server; `s3:https://server/bucket/path` has.
        None => match text.strip_prefix("//") {
            Some(path) => (None, path),
            None => {
                let (server, path) = text.split_once('/').ok_or("the bucket is missing")?;
                (Some(format!("https://{server}")), path)
            }
        },
        Some((scheme @ ("http" | "https"), rest)) => {
            let (server, path) = rest.split_once('/').ok_or("the bucket is missing")?;
            (Some(format!("{scheme}://{server}")), path)
        }
        Some(_) => return Err("the endpoint must use http or https"),
    };
    if endpoint.as_ref().is_some_and(|it| it.ends_with("://")) {
        return Err("the server is missing");
    }
    let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    if name.is_empty() || !name.chars().all(is_name) {
        return Err("the bucket is missing");
    }
    Ok(Bucket {
        endpoint,
        name: name.to_owned(),
        prefix: prefix.trim_matches('/').to_owned(),
    })
}

fn ssh_folder(text: &str) -> Result<SshFolder, &'static str> {
    let (host, port, path) = match text.strip_prefix("//") {
        None => {
            let (host, path) = text.split_once(':').ok_or("the path is missing")?;
            (host, None, path)
        }
        Some(rest) => {
            let (host, path) = rest.split_once('/').ok_or("the path is missing")?;
            match host
                .rsplit_once(':')
                .filter(|(_, port)| !port.ends_with(']'))
            {
                None => (host, None, path),
                Some((host, port)) => {
                    let port = port.parse().map_err(|_| "invalid port")?;
                    (host, Some(port), path)
                }
            }
        }
    };
    // `ssh` would take it for an option.
    if host.is_empty() || host.starts_with('-') || path.is_empty() {
        return Err("the host or the path is missing");
    }
    Ok(SshFolder {
        host: host.replace(['[', ']'], ""),
        port,
        path: path.to_owned(),
    })
}
