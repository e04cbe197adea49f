//! What the leader writes down for itself and its successors: resources with JSON in them, found by their ids.

use serde::Serialize;
use serde::de::DeserializeOwned;
use skep_objects::swarmkit::{Annotations, Extension, Resource};
use skep_store::{Tx, TxError, View};

/// A record exists and cannot be decoded. It must not be taken for a missing one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("stored record {id} cannot be decoded: {cause}")]
pub struct UnreadableRecord {
    pub id: String,
    pub cause: String,
}

/// Plain data that is stored as a resource of the kind `KIND`, with its id as name.
pub trait Record: Serialize + DeserializeOwned {
    const KIND: &str;

    /// Unique among all resources.
    fn id(&self) -> String;

    /// None for a resource of another kind.
    fn of(resource: &Resource) -> Result<Option<Self>, UnreadableRecord> {
        if resource.kind != Self::KIND {
            return Ok(None);
        }
        let payload = resource.payload.as_ref().map_or(&[][..], |it| &it.value);
        let unreadable = |error: serde_json::Error| UnreadableRecord {
            id: resource.id.clone(),
            cause: error.to_string(),
        };
        serde_json::from_slice(payload)
            .map(Some)
            .map_err(unreadable)
    }

    fn get(view: &View, id: &str) -> Result<Option<Self>, UnreadableRecord> {
        view.resource(id).map_or(Ok(None), |it| Self::of(it))
    }

    fn all(view: &View) -> impl Iterator<Item = Result<Self, UnreadableRecord>> {
        let all = view.resources_by_kind(Self::KIND);
        all.filter_map(|resource| Self::of(resource).transpose())
    }

    /// Writes it, unless it is there as it is.
    fn put(&self, tx: &mut Tx) -> Result<(), TxError> {
        let id = self.id();
        let payload = Some(prost_types::Any {
            type_url: Self::KIND.to_owned(),
            // Plain data, which can always be written.
            value: serde_json::to_vec(self).unwrap_or_default(),
        });
        if let Some(known) = tx.resource(&id) {
            if known.payload != payload {
                tx.edit_resource(&id, |known| known.payload = payload)?;
            }
            return Ok(());
        }
        let named = |name: &str| {
            Some(Annotations {
                name: name.to_owned(),
                ..Annotations::default()
            })
        };
        if tx.extension_by_name(Self::KIND).is_none() {
            tx.create_extension(Extension {
                id: Self::KIND.to_owned(),
                annotations: named(Self::KIND),
                ..Extension::default()
            })?;
        }
        let resource = Resource {
            annotations: named(&id),
            id,
            kind: Self::KIND.to_owned(),
            payload,
            ..Resource::default()
        };
        tx.create_resource(resource).map(drop)
    }

    fn remove(&self, tx: &mut Tx) -> Result<(), TxError> {
        let id = self.id();
        if tx.resource(&id).is_some() {
            tx.remove_resource(&id)?;
        }
        Ok(())
    }
}
