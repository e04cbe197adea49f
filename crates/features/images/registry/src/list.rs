//! Lists tags, repositories, and the referrers of a manifest.

use std::collections::BTreeSet;

use http::{HeaderName, StatusCode, header};
use serde_json::{Value, json};
use skep_image::OWN_REGISTRY;

use crate::access::Action;
use crate::answer::{Answer, Response};
use crate::call::{Call, at_digest};
use crate::error::RegistryError;
use crate::manifest::{OCI_INDEX, PushedDocument};
use crate::registry::{Backend, Registry};
use crate::shared_tags::is_tag;

/// Names that are given at a time when the client asks for more, or for all of the repositories.
const MAX_NAMES: usize = 10_000;

impl Registry {
    pub(crate) async fn tags(
        &self,
        call: &Call<'_>,
        name: &str,
    ) -> Result<Response, RegistryError> {
        let repository = call.repository(name)?;
        call.check(Action::Pull, &repository).await?;
        let full_name = repository.canonical_name();
        let tags: BTreeSet<String> = match self.backend {
            Backend::Images => {
                let tags = self.images.tag_names().into_iter();
                let ours = tags.filter(|tag| tag.canonical_name() == full_name);
                ours.filter_map(|tag| tag.tag().map(str::to_owned))
                    .collect()
            }
            Backend::Repositories => {
                let own = self
                    .images
                    .with_repository(&full_name, |it| it.tags.keys().cloned().collect());
                match &self.tags {
                    None => own.ok_or_else(|| RegistryError::unknown(name))?,
                    Some(tags) => {
                        let all = tags.all(repository.path()).await?;
                        if all.is_empty() && own.is_none() {
                            return Err(RegistryError::unknown(name));
                        }
                        all.into_keys().filter(|name| is_tag(name)).collect()
                    }
                }
            }
        };
        if tags.is_empty() && self.backend == Backend::Images {
            return Err(RegistryError::unknown(name));
        }
        let (tags, link) = page(call, &format!("{name}/tags/list"), tags);
        Ok(listed(&json!({"name": name, "tags": tags}), link))
    }

    pub(crate) async fn catalog(&self, call: &Call<'_>) -> Result<Response, RegistryError> {
        call.access.check(Action::List, None).await?;
        let names: BTreeSet<String> = match self.backend {
            Backend::Images => {
                let domain = call.domain.as_deref();
                let domain = domain.unwrap_or(skep_objects::reference::DEFAULT_DOMAIN);
                let tags = self.images.tag_names().into_iter();
                let ours = tags.filter(|tag| tag.domain() == domain);
                ours.map(|tag| tag.path().to_owned()).collect()
            }
            Backend::Repositories => match &self.tags {
                Some(tags) => tags.repositories().await?,
                None => {
                    let names = self.images.repository_names().into_iter();
                    let own = names.filter_map(|name| {
                        let path = name.strip_prefix(OWN_REGISTRY)?.strip_prefix('/')?;
                        Some(path.to_owned())
                    });
                    own.collect()
                }
            },
        };
        let (names, link) = page(call, "_catalog", names);
        Ok(listed(&json!({"repositories": names}), link))
    }

    /// Referrers: manifests that refer to another one, such as signatures and SBOMs.
    pub(crate) async fn referrers(
        &self,
        call: &Call<'_>,
        name: &str,
        digest: &str,
    ) -> Result<Response, RegistryError> {
        let whole = call.repository(name)?;
        let reference = at_digest(&whole, digest)?;
        call.check(Action::Pull, &reference).await?;
        let repository = reference.canonical_name();
        let found = self.images.with_repository(&repository, |it| {
            let referrers = it.referrers(digest);
            referrers.map(|(digest, _)| digest.clone()).collect()
        });
        let mut found: BTreeSet<String> = found.unwrap_or_default();
        found.extend(self.shared_referrers(&whole, digest).await?);
        let wanted = call.query.get("artifactType");
        let mut entries = Vec::new();
        for digest in found {
            let document = self.pushed_manifest(&whole, &digest).await?;
            // It may have gone meanwhile.
            let Some(document) = document else { continue };
            let parsed = PushedDocument::parse(&document.content, Some(&document.media_type))?;
            if wanted.is_none_or(|wanted| parsed.artifact_type() == Some(wanted)) {
                entries.push(parsed.descriptor(&document.digest, document.content.len()));
            }
        }
        let index = json!({"schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": entries});
        let mut answer =
            Answer::json(StatusCode::OK, &index).header(header::CONTENT_TYPE, OCI_INDEX);
        if wanted.is_some() {
            let applied = HeaderName::from_static("oci-filters-applied");
            answer = answer.header(applied, "artifactType");
        }
        Ok(answer.finish())
    }
}

/// The names after the last one that the client has, and the address of those that are left.
fn page(call: &Call<'_>, path: &str, names: BTreeSet<String>) -> (Vec<String>, Option<String>) {
    let asked = call.query.get("n").and_then(|count| count.parse().ok());
    let count = asked.unwrap_or(MAX_NAMES).min(MAX_NAMES);
    let last = call.query.get("last");
    let mut rest = names
        .into_iter()
        .filter(|name| last.is_none_or(|last| name.as_str() > last));
    let page: Vec<String> = rest.by_ref().take(count).collect();
    let link = match (rest.next(), page.last()) {
        (Some(_), Some(last)) => {
            let next = call.location(path);
            let sign = if next.contains('?') { '&' } else { '?' };
            Some(format!("<{next}{sign}n={count}&last={last}>; rel=\"next\""))
        }
        _ => None,
    };
    (page, link)
}

fn listed(list: &Value, link: Option<String>) -> Response {
    let answer = Answer::json(StatusCode::OK, list);
    match link {
        Some(link) => answer.header(header::LINK, &link).finish(),
        None => answer.finish(),
    }
}
