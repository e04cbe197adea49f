//! The data format of a store, and the conversions between the shapes of its records.
//!
//! **Invariants.** The rest of the program knows only the newest shape of a record: an older one is converted here when
//! it is loaded, from the log or from a backup. A shape is stored only when the store has its format, and the format
//! rises only when no manager can return to a program that lacks it. Until then a record is stored in its older shape,
//! or refused if that would lose something.

mod release_specs;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use skep_objects::data_format::{NEWEST, OLDEST, Obstacle, obstacle};
use skep_objects::swarmkit::{Node, NodeRole, Resource};

pub use self::release_specs::RELEASE_SPECS;
use super::{Content, Json, NamedRecord, Record, decode};
use crate::{StoreObject as _, Tx, TxError, View};

/// One change of the JSON of a kind of record. The first change makes version 2 of that kind.
#[derive(Debug)]
pub struct Shape {
    /// The data format that it belongs to.
    pub format: u32,
    /// The error says why the stored record is damaged.
    pub from_previous: fn(&mut Value) -> Result<(), String>,
    /// It need not notice a loss: the result is converted back and compared.
    pub to_previous: fn(&mut Value),
}

/// The format of a store. One without this record has the oldest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataFormat {
    /// It never falls.
    pub number: u32,
}

impl Record for DataFormat {
    const KIND: &str = "skep.data-format";
    type Encoding = Json;
}

impl NamedRecord for DataFormat {
    fn name(&self) -> String {
        Self::KIND.to_owned()
    }
}

impl DataFormat {
    /// The number of the store's format.
    #[must_use]
    pub fn of(view: &View) -> u32 {
        Self::among(view.resources_by_kind(Self::KIND).map(|stored| &**stored))
    }

    /// The same for the resources of a backup. If the record cannot be read, the shapes that all managers read are used.
    pub fn among<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> u32 {
        let mut resources = resources.into_iter();
        let stored = resources.find(|stored| stored.kind == Self::KIND);
        let format = stored.and_then(|stored| decode::<Self>(stored).ok());
        format.map_or(OLDEST, |format| format.number)
    }

    /// The highest format that all managers will always read, if the store does not have it yet.
    #[must_use]
    pub fn due(view: &View) -> Option<Self> {
        let mut higher = Self::of(view).saturating_add(1)..=NEWEST;
        let number = higher.rfind(|format| blocker(view, *format).is_none())?;
        Some(Self { number })
    }

    /// Stores the format that is [due](Self::due). A promotion in another transaction either comes first, or sees it.
    pub fn raise(tx: &mut Tx) -> Result<(), TxError> {
        Self::due(tx).map_or(Ok(()), |format| format.put(tx))
    }

    /// Refuses `what` unless the store has this format. An operation of several transactions calls it before its first.
    pub fn require(view: &View, format: u32, what: &str) -> Result<(), TxError> {
        if Self::of(view) >= format {
            return Ok(());
        }
        let cause = match blocker(view, format) {
            Some((manager, obstacle)) => format!("the manager {} {obstacle}", manager.name()),
            None => "the leader has not stored that yet".to_owned(),
        };
        let what = what.to_owned();
        Err(TxError::NeedsFormat { what, cause })
    }
}

/// A manager that might not read this format. One that is down counts, and so does one that is being promoted or demoted.
fn blocker(view: &View, format: u32) -> Option<(&Node, Obstacle)> {
    let is_manager = |node: &&Node| {
        let desired = node.spec.as_ref().map(|spec| spec.desired_role());
        node.role() == NodeRole::Manager || desired == Some(NodeRole::Manager)
    };
    let mut managers = view.nodes().map(|node| &**node).filter(is_manager);
    managers.find_map(|manager| Some((manager, obstacle(manager, format)?)))
}

/// Converts content of this version to the newest shape.
pub(super) fn to_newest(
    content: &mut Content,
    version: u32,
    shapes: &[Shape],
) -> Result<(), String> {
    let applied = usize::try_from(version.saturating_sub(1)).unwrap_or(usize::MAX);
    convert(content, shapes.get(applied..).unwrap_or_default(), apply)
}

/// Takes these shapes back, which must be the last of their kind. Fails if that loses anything.
pub(super) fn take_back(content: &mut Content, shapes: &[Shape]) -> Result<(), String> {
    convert(content, shapes, |shapes, json| {
        let newest = json.clone();
        for shape in shapes.iter().rev() {
            (shape.to_previous)(json);
        }
        let mut loaded = json.clone();
        apply(shapes, &mut loaded)?;
        if loaded != newest {
            return Err("the older shape cannot hold it".to_owned());
        }
        Ok(())
    })
}

fn apply(shapes: &[Shape], json: &mut Value) -> Result<(), String> {
    shapes
        .iter()
        .try_for_each(|shape| (shape.from_previous)(json))
}

fn convert(
    content: &mut Content,
    shapes: &[Shape],
    change: impl FnOnce(&[Shape], &mut Value) -> Result<(), String>,
) -> Result<(), String> {
    // Most kinds have one shape, and cost nothing here.
    if shapes.is_empty() {
        return Ok(());
    }
    let payload = content.payload.as_deref().unwrap_or_default();
    let mut json = serde_json::from_slice(payload).map_err(|error| error.to_string())?;
    change(shapes, &mut json)?;
    content.payload = Some(json.to_string().into_bytes());
    Ok(())
}
