//! A client whose folders are directories of this host.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use skep_async_trait::async_trait;
use skep_build::BuildClient;
use skep_build::client::{ClientError, Duplex, FolderRequest};
use skep_buildkit::files::{self, Folder};
use skep_image::RegistryAuth;
use tokio::io::{AsyncRead, AsyncWrite};

#[derive(Debug, Default)]
pub struct FolderClient {
    /// By the names that are asked for; any other is the first.
    pub folders: BTreeMap<String, PathBuf>,
    pub secrets: BTreeMap<String, Vec<u8>>,
    pub out: PathBuf,
    /// A socket of an SSH agent.
    pub agent: Option<PathBuf>,
}

#[async_trait]
impl BuildClient for FolderClient {
    async fn sync_folder(&self, request: &FolderRequest, into: &Path) -> Result<(), ClientError> {
        let from = self
            .folders
            .get(&request.name)
            .or(self.folders.values().next());
        let from = from.ok_or(ClientError::NotProvided("that folder"))?;
        let FolderRequest {
            include,
            exclude,
            follow,
            ..
        } = request;
        let folder = Folder::part(from, include, exclude, follow);
        let folder = folder.map_err(|why| ClientError::Refused(why.to_string()))?;
        let copied = files::mirror(folder, into.to_owned()).await;
        copied.map_err(|why| ClientError::Refused(why.to_string()))
    }

    async fn secret(&self, id: &str) -> Result<Option<Vec<u8>>, ClientError> {
        Ok(self.secrets.get(id).cloned())
    }

    async fn ssh_agent(&self, _id: &str) -> Result<Box<dyn Duplex>, ClientError> {
        let agent = self
            .agent
            .as_ref()
            .ok_or(ClientError::NotProvided("an SSH agent"))?;
        let stream = tokio::net::UnixStream::connect(agent).await;
        let stream = stream.map_err(|error| ClientError::Io("agent".to_owned(), error))?;
        Ok(Box::new(stream))
    }

    async fn credentials(&self, _registry: &str) -> Result<RegistryAuth, ClientError> {
        Ok(RegistryAuth::default())
    }

    async fn send_folder(&self, export: usize, from: &Path) -> Result<(), ClientError> {
        let into = self.out.join(export.to_string());
        std::fs::create_dir_all(&into).unwrap();
        let copied = files::mirror(Folder::whole(from), into).await;
        copied.map_err(|why| ClientError::Refused(why.to_string()))
    }

    async fn send_file(
        &self,
        export: usize,
    ) -> Result<Box<dyn AsyncWrite + Send + Unpin>, ClientError> {
        let file = tokio::fs::File::create(self.out.join(format!("{export}.tar"))).await;
        let file = file.map_err(|error| ClientError::Io("send".to_owned(), error))?;
        Ok(Box::new(file))
    }

    async fn read_blob(
        &self,
        store: &str,
        digest: &str,
    ) -> Result<Box<dyn AsyncRead + Send + Unpin>, ClientError> {
        let file = tokio::fs::File::open(blob(store, digest)).await;
        let file = file.map_err(|error| ClientError::Io("read".to_owned(), error))?;
        Ok(Box::new(file))
    }

    async fn write_blob(
        &self,
        store: &str,
        digest: &str,
        _bytes: u64,
    ) -> Result<Option<Box<dyn AsyncWrite + Send + Unpin>>, ClientError> {
        let file = tokio::fs::File::create(blob(store, digest)).await;
        let file = file.map_err(|error| ClientError::Io("write".to_owned(), error))?;
        Ok(Some(Box::new(file)))
    }
}

fn blob(store: &str, digest: &str) -> PathBuf {
    Path::new(store.strip_prefix("local:").unwrap()).join(digest)
}
