//! Exports images through the running dockerd, for storage drivers whose folders skep cannot use.

use std::collections::BTreeSet;
use std::io::{self, Read};

use futures::StreamExt as _;
use serde_json::Value;
use skep_client::url;
use skep_image::{Adoption, ForeignImage, Images, Progress};
use skep_objects::reference::Reference;

use crate::error::{AdoptError, Result};
use crate::host::{Api, Host};

/// An image as dockerd lists it.
#[derive(Debug, Clone)]
pub(crate) struct ListedImage {
    pub id: String,
    pub names: Vec<Reference>,
    /// Bytes of its files; layers that several images have are in each.
    pub bytes: u64,
}

/// Images that have a name, or that a container was made from.
pub(crate) fn list(host: &Host, used: &BTreeSet<String>) -> Result<Vec<ListedImage>> {
    let all = host.dockerd.get("/images/json?all=1&digests=1")?;
    let images = all.as_array().into_iter().flatten().map(|image| {
        let names = ["RepoTags", "RepoDigests"].into_iter();
        let names = names.flat_map(|list| image[list].as_array().into_iter().flatten());
        let names = names.filter_map(Value::as_str);
        ListedImage {
            id: image["Id"].as_str().unwrap_or_default().to_owned(),
            // Untagged images are listed as `<none>:<none>`, which is not a reference.
            names: names
                .filter_map(|name| Reference::parse(name).ok())
                .collect(),
            bytes: image["Size"].as_u64().unwrap_or(0),
        }
    });
    Ok(images
        .filter(|image| !image.names.is_empty() || used.contains(&image.id))
        .collect())
}

impl ListedImage {
    /// Exports it from dockerd and loads the archive. `read` receives the number of bytes read.
    pub fn take(
        &self,
        host: &Host,
        images: &Images,
        adoption: &mut Adoption,
        read: &mut dyn FnMut(u64),
    ) -> Result<()> {
        if images.record_of(&self.id).is_err() {
            let path = url("/images/get", &[("names", &self.id)]);
            let api = &host.dockerd;
            let get = api.client().stream(http::Method::GET, &path, &[], None);
            let stream = api.wait(get).map_err(|error| AdoptError::Api {
                request: path,
                why: error.message,
            })?;
            let archive = BodyReader {
                api,
                stream,
                chunk: io::Cursor::default(),
                read,
            };
            images.load(archive, None, &Progress::none(), &Progress::none())?;
        }
        let record = images.record_of(&self.id)?;
        adoption.image(ForeignImage {
            config: record.config().to_owned(),
            id: record.id,
            manifest: Some((record.manifest, record.manifest_type)),
            layers: record.layers,
            names: self.names.clone(),
            last_tagged: record.last_tagged,
            attestations: record.attestations,
        });
        Ok(())
    }
}

/// A response body as a blocking reader.
struct BodyReader<'a, S, C> {
    api: &'a Api,
    stream: S,
    chunk: io::Cursor<C>,
    read: &'a mut dyn FnMut(u64),
}

impl<S, C, E> Read for BodyReader<'_, S, C>
where
    S: futures::Stream<Item = std::result::Result<C, E>> + Unpin,
    C: AsRef<[u8]>,
    E: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.chunk.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            match self.api.wait(self.stream.next()) {
                Some(chunk) => {
                    let chunk = chunk.map_err(io::Error::other)?;
                    (self.read)(chunk.as_ref().len() as u64);
                    self.chunk = io::Cursor::new(chunk);
                }
                None => return Ok(0),
            }
        }
    }
}
