//! A client that sent all its input with the request.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use skep_async_trait::async_trait;
use skep_buildkit::files::{self, Folder, TransferError};
use skep_image::RegistryAuth;
use tokio::io::AsyncWrite;

use crate::client::{BuildClient, ClientError, Duplex, FolderRequest};

/// Credentials by registry, as the header `X-Registry-Config` has them.
#[derive(Clone, Default)]
pub struct Credentials(pub BTreeMap<String, RegistryAuth>);

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Credentials {
    /// Those for a registry, which clients may know by its URL.
    fn of(&self, registry: &str) -> RegistryAuth {
        let is_hub = registry.ends_with("docker.io");
        let is_meant = |name: &str| {
            let host = name.split_once("://").map_or(name, |(_, rest)| rest);
            let host = host.split('/').next().unwrap_or_default();
            host == registry || is_hub && host.ends_with("docker.io")
        };
        let found = self.0.iter().find(|(name, _)| is_meant(name));
        found.map(|(_, auth)| auth.clone()).unwrap_or_default()
    }
}

#[derive(Debug)]
pub(crate) struct ArchiveClient {
    /// The context, where the client sent it.
    context: Option<PathBuf>,
    credentials: Credentials,
}

impl ArchiveClient {
    pub fn new(context: Option<PathBuf>, credentials: Credentials) -> Self {
        Self {
            context,
            credentials,
        }
    }
}

#[async_trait]
impl BuildClient for ArchiveClient {
    fn sent_folder(&self, name: &str) -> Option<PathBuf> {
        self.context.clone().filter(|_| name == "context")
    }

    async fn sync_folder(&self, request: &FolderRequest, into: &Path) -> Result<(), ClientError> {
        let root = self.context.as_ref();
        let root = root.ok_or(ClientError::NotProvided("a build context"))?;
        let FolderRequest {
            include,
            exclude,
            follow,
            ..
        } = request;
        let folder = Folder::part(root, include, exclude, follow);
        let folder = folder.map_err(|error| ClientError::Refused(error.to_string()))?;
        let copied = files::mirror(folder, into.to_owned()).await;
        copied.map_err(|error| match error {
            TransferError::File(path, error) => ClientError::Io(path.display().to_string(), error),
            other => ClientError::Refused(other.to_string()),
        })
    }

    async fn secret(&self, _: &str) -> Result<Option<Vec<u8>>, ClientError> {
        Ok(None)
    }

    async fn ssh_agent(&self, _: &str) -> Result<Box<dyn Duplex>, ClientError> {
        Err(ClientError::NotProvided("an SSH agent"))
    }

    async fn credentials(&self, registry: &str) -> Result<RegistryAuth, ClientError> {
        Ok(self.credentials.of(registry))
    }

    async fn send_folder(&self, _: usize, _: &Path) -> Result<(), ClientError> {
        Err(ClientError::NotProvided("an output destination"))
    }

    async fn send_file(&self, _: usize) -> Result<Box<dyn AsyncWrite + Send + Unpin>, ClientError> {
        Err(ClientError::NotProvided("an output destination"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_found_by_host() {
        let auth = |name: &str| RegistryAuth {
            username: name.to_owned(),
            ..RegistryAuth::default()
        };
        let names = ["https://index.docker.io/v1/", "r.example:5000"];
        let credentials = names.map(|name| (name.to_owned(), auth(name)));
        let credentials = Credentials(credentials.into());
        assert_eq!(credentials.of("docker.io").username, names[0]);
        assert_eq!(credentials.of("r.example:5000").username, names[1]);
        assert_eq!(credentials.of("r.example").username, "");
    }
}
