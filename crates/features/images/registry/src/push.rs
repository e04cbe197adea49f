//! Handles manifest uploads and deletions.

use http::{HeaderName, StatusCode, header};
use skep_image::{PushedManifest, Repository};

use crate::access::Action;
use crate::answer::{Answer, CONTENT_DIGEST, Response};
use crate::call::{Call, Content, at, at_digest, read_manifest};
use crate::error::{ErrorCode, RegistryError};
use crate::manifest::PushedDocument;
use crate::registry::{Backend, Registry};

impl Registry {
    pub(crate) async fn put_manifest(
        &self,
        call: &Call<'_>,
        name: &str,
        tag_or_digest: &str,
        body: Content,
    ) -> Result<Response, RegistryError> {
        let whole = call.repository(name)?;
        let reference = at(&whole, tag_or_digest)?;
        call.check(Action::Push, &reference).await?;
        let content = read_manifest(body).await?;
        let document = PushedDocument::parse(&content, call.header(header::CONTENT_TYPE))?;
        let found = skep_image::digest_of(&content);
        if reference.digest().is_some_and(|digest| digest != found) {
            let why = format!("manifest has the digest {found}");
            return Err(RegistryError::new(ErrorCode::DigestInvalid, why));
        }
        let missing = |error| RegistryError::of_image(ErrorCode::ManifestBlobUnknown, &error);
        let digest = match self.backend {
            Backend::Images => {
                let received = self
                    .images
                    .receive(&reference, &document.media_type, content);
                received.await.map_err(missing)?
            }
            Backend::Repositories => {
                let repository = reference.canonical_name();
                let record = PushedManifest {
                    is_copy: self.takes_copies,
                    ..document.record(content.len() as u64)
                };
                self.bring_parts(&whole, &record, 0).await?;
                let lacks = |it: &Repository| missing_part(it, &record);
                let lacking = self.images.with_repository(&repository, lacks);
                let lacking =
                    lacking.unwrap_or_else(|| missing_part(&Repository::default(), &record));
                if let Some(part) = lacking {
                    let why = format!("{part} was not pushed to {name}");
                    return Err(RegistryError::new(ErrorCode::ManifestBlobUnknown, why));
                }
                self.undelete(&whole, &found, &record).await?;
                if self.tags.is_some() {
                    // Other hosts learn of the tag when its content is here, and then it holds here too.
                    let digest = self
                        .images
                        .put_pushed_manifest(&repository, None, &content, record.clone())
                        .map_err(missing)?;
                    let subject = document.subject();
                    self.share(&whole, reference.tag(), &digest, subject)
                        .await?;
                }
                self.images
                    .put_pushed_manifest(&repository, reference.tag(), &content, record)
                    .map_err(missing)?
            }
        };
        let location = call.location(&format!("{name}/manifests/{digest}"));
        let mut answer = Answer::new(StatusCode::CREATED)
            .header(header::LOCATION, &location)
            .header(CONTENT_DIGEST, &digest);
        if let Some(subject) = document.subject() {
            // So the client need not keep a list of its own.
            answer = answer.header(HeaderName::from_static("oci-subject"), subject);
        }
        Ok(answer.finish())
    }

    /// Deleting a tag removes only the tag. Deleting a manifest also removes its tags.
    pub(crate) async fn delete_manifest(
        &self,
        call: &Call<'_>,
        name: &str,
        tag_or_digest: &str,
    ) -> Result<Response, RegistryError> {
        let whole = call.repository(name)?;
        let reference = at(&whole, tag_or_digest)?;
        call.check(Action::Delete, &reference).await?;
        self.check_removes()?;
        let was_shared = self.unshare(&whole, tag_or_digest).await?;
        let repository = reference.canonical_name();
        let remove = |it: &mut Repository| match reference.digest() {
            // What clients have pushed here stays when another node removes its own.
            _ if self.takes_copies && it.is_own(tag_or_digest) => false,
            Some(digest) => it.remove_manifest(digest),
            None => it.remove_tag(tag_or_digest),
        };
        let removed = self.images.remove_pushed(&repository, remove);
        let removed =
            removed.map_err(|error| RegistryError::of_image(ErrorCode::Unknown, &error))?;
        match removed || was_shared {
            true => Ok(Answer::new(StatusCode::ACCEPTED).finish()),
            false => {
                let why = format!("manifest {tag_or_digest} of {name} is not known");
                Err(RegistryError::new(ErrorCode::ManifestUnknown, why))
            }
        }
    }

    /// Blobs are removed with the manifests that reference them. An unreferenced blob can be deleted earlier.
    pub(crate) async fn delete_blob(
        &self,
        call: &Call<'_>,
        name: &str,
        digest: &str,
    ) -> Result<Response, RegistryError> {
        let reference = at_digest(&call.repository(name)?, digest)?;
        call.check(Action::Delete, &reference).await?;
        self.check_removes()?;
        let repository = reference.canonical_name();
        // Another endpoint forwards its client's request with this parameter.
        let is_by_replication = self.takes_copies && call.query.get("forwarded").is_none();
        let remove = |it: &mut Repository| {
            let is_loose = it.release_blob(digest, is_by_replication);
            (is_loose, it.has_blob(digest))
        };
        let removed = self.images.remove_pushed(&repository, remove);
        match removed.map_err(|error| RegistryError::of_image(ErrorCode::Unknown, &error))? {
            (true, false) => Ok(Answer::new(StatusCode::ACCEPTED).finish()),
            (_, true) => Err(RegistryError::blob_in_use()),
            (false, false) => {
                let why = format!("blob {digest} is not in {name}");
                Err(RegistryError::new(ErrorCode::BlobUnknown, why))
            }
        }
    }

    /// Containers may need the engine's images: its own API removes them.
    fn check_removes(&self) -> Result<(), RegistryError> {
        match self.backend {
            Backend::Repositories => Ok(()),
            Backend::Images => Err(RegistryError::unsupported(
                "removing images of an engine through this API",
            )),
        }
    }
}

/// The first thing that a manifest names and the repository does not have.
fn missing_part(repository: &Repository, manifest: &PushedManifest) -> Option<String> {
    let mut blobs = manifest.blobs.iter();
    let blob = blobs.find(|blob| !repository.has_blob(blob));
    let mut manifests = manifest.manifests.iter();
    let manifest = manifests.find(|digest| !repository.manifests.contains_key(*digest));
    let blob = blob.map(|digest| format!("blob {digest}"));
    blob.or_else(|| manifest.map(|digest| format!("manifest {digest}")))
}
