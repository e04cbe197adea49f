//! Starts and renews the lifetime of a preview, and marks the volumes that it creates.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use skep_manager::local_data::NodeVolume;
use skep_manager::support::ControlError;
use skep_objects::PREVIEW_LABEL;
use skep_objects::ids::new_id;
use skep_objects::labels::STACK;
use skep_objects::swarmkit::{ServiceSpec, Volume};
use skep_store::records::{Json, NamedRecord, Record};
use skep_store::{Tx, TxError, View};

use crate::records::{Progress, Result};
use crate::specs::{self, services_of};
use crate::triggers::{record_name, record_of};

/// A stack that is removed when its time ends. The record stays until its volumes are gone too.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preview {
    pub stack: String,
    /// The value of [`PREVIEW_LABEL`] on its volumes, which is the proof that it has created them.
    pub id: String,
    pub lifetime_seconds: u32,
    /// In seconds since 1970.
    pub expires: i64,
    /// How much of the lifetime the leaders have counted on their monotonic clocks. 0.3.0 has stored none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counted_seconds: Option<u32>,
    /// For each volume that it has mounted, whether that existed before.
    existed: BTreeMap<String, bool>,
    /// Those of its volumes that a service of anything else has mounted. They may have that service's data, so they stay.
    shared: BTreeSet<String>,
}

impl Record for Preview {
    const KIND: &str = "skep.preview";
    type Encoding = Json;
}

impl NamedRecord for Preview {
    fn name(&self) -> String {
        record_name::<Self>(&self.stack)
    }
}

impl Preview {
    /// Notes which of its volumes the spec of another stack or service mounts. Returns whether any of those is new.
    fn share_with(&mut self, spec: &ServiceSpec) -> bool {
        if specs::stack(Some(spec)) == Some(&self.stack) {
            return false;
        }
        let mut is_changed = false;
        for mount in spec
            .container_spec()
            .into_iter()
            .flat_map(|container| &container.mounts)
        {
            if self
                .existed
                .keys()
                .any(|own| may_be_same(own, &mount.source))
            {
                is_changed |= self.shared.insert(mount.source.clone());
            }
        }
        is_changed
    }

    /// Whether a volume that it has created outlives it.
    pub fn spares(&self, volume: &str) -> bool {
        self.shared.iter().any(|shared| may_be_same(shared, volume))
    }

    /// A local volume gets a mount's labels only when it is created, but a replicated one always. So a mount of an
    /// existing volume gets no label.
    fn mark_volumes(&mut self, view: &View, spec: &mut ServiceSpec) -> Result<()> {
        for mount in spec
            .container_spec_mut()
            .into_iter()
            .flat_map(|container| &mut container.mounts)
        {
            // An external volume has no label of the stack.
            let Some(options) = mount
                .volume_options
                .as_mut()
                .filter(|options| options.labels.get(STACK) == Some(&self.stack))
            else {
                continue;
            };
            let exists = view.by_name::<Volume>(&mount.source).next().is_some()
                || !NodeVolume::local(view, &mount.source)
                    .map_err(TxError::from)?
                    .is_empty();
            if !*self.existed.entry(mount.source.clone()).or_insert(exists) {
                options
                    .labels
                    .insert(PREVIEW_LABEL.to_owned(), self.id.clone());
            }
        }
        Ok(())
    }
}

/// Whether two sources of mounts can name one volume. Of a template, only the text before its first placeholder is known.
fn may_be_same(one: &str, other: &str) -> bool {
    let can_become = |template: &str, name: &str| {
        template
            .split_once("{{")
            .is_some_and(|(start, _)| name.starts_with(start))
    };
    one == other || can_become(one, other) || can_become(other, one)
}

/// Takes the volumes that this service mounts from the previews that have created them.
pub(crate) fn note_mounts(tx: &mut Tx, spec: &ServiceSpec) -> Result<()> {
    if spec
        .container_spec()
        .is_none_or(|container| container.mounts.is_empty())
    {
        return Ok(());
    }
    // A record that cannot be read removes nothing.
    for mut preview in Vec::from_iter(Preview::all(tx).flatten()) {
        if preview.share_with(spec) {
            preview.put(tx)?;
        }
    }
    Ok(())
}

pub fn refuse_permanent(view: &View, stack: &str) -> Result<()> {
    if services_of(view, stack).next().is_some() && record_of::<Preview>(view, stack)?.is_none() {
        return Err(ControlError::Invalid(format!(
            "stack {stack} is permanent, and --expires would remove it: choose another name, or remove it first"
        )));
    }
    Ok(())
}

/// Docker's CLI makes no release. If it deploys under the name of a removed preview, that stack is permanent.
pub(crate) fn note_new_service(tx: &mut Tx, stack: &str) -> Result<()> {
    let name = record_name::<Preview>(stack);
    if Preview::exists(tx, &name)
        && services_of(tx, stack).count() == 1
        && Progress::running(tx, stack)?.is_none()
    {
        Preview::remove_named(tx, &name)?;
    }
    Ok(())
}

/// For a deployment of a whole stack. Returns a line for its log.
pub(crate) fn renew<'a>(
    tx: &mut Tx,
    stack: &str,
    lifetime_seconds: Option<u32>,
    specs: impl Iterator<Item = &'a mut ServiceSpec>,
) -> Result<Option<String>> {
    let stored = record_of::<Preview>(tx, stack)?;
    let is_running = services_of(tx, stack).next().is_some();
    let inherited = stored
        .as_ref()
        .filter(|_| is_running)
        .map(|preview| preview.lifetime_seconds);
    let Some(lifetime_seconds) = lifetime_seconds.or(inherited) else {
        // The volumes of a removed preview now belong to a permanent stack.
        Preview::remove_named(tx, &record_name::<Preview>(stack))?;
        return Ok(None);
    };
    refuse_permanent(tx, stack)?;
    let mut preview = stored.unwrap_or_else(|| Preview {
        stack: stack.to_owned(),
        id: new_id(),
        ..Preview::default()
    });
    preview.lifetime_seconds = lifetime_seconds;
    preview.counted_seconds = Some(0);
    preview.expires = tx.now().seconds + i64::from(lifetime_seconds);
    for spec in specs {
        preview.mark_volumes(tx, spec)?;
    }
    // Another service may mount a volume that does not exist yet.
    for spec in tx.services().filter_map(|service| service.spec.as_ref()) {
        preview.share_with(spec);
    }
    preview.put(tx)?;
    let lifetime = skep_objects::go_duration::print(i64::from(lifetime_seconds) * 1_000_000_000);
    Ok(Some(format!(
        "Stack {stack} is a preview: it is removed with its volumes in {lifetime}, unless it is deployed again"
    )))
}
