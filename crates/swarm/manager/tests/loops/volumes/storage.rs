//! A storage system, and the nodes that mount its volumes. Both refuse what the interface for storage drivers forbids.

use std::collections::{BTreeMap, BTreeSet};

use skep_manager::parts::AssignmentSet;
use skep_manager::parts::volume_calls::{Answer, VolumeCall};
use skep_objects::swarmkit::assignment::Item;
use skep_objects::swarmkit::assignment_change::AssignmentAction;
use skep_objects::swarmkit::volume_access_mode::Scope;
use skep_objects::swarmkit::{Volume, VolumeInfo};
use skep_store::View;

/// Volumes by id, each with the nodes that it is attached to, and when it was.
#[derive(Debug, Default)]
pub struct Storage {
    pub volumes: BTreeMap<String, BTreeMap<String, u64>>,
    attachments: u64,
}

/// What each node has mounted, and from which attachment.
#[derive(Debug, Default)]
pub struct Mounts(pub BTreeMap<String, BTreeMap<String, u64>>);

impl Storage {
    /// Does what a driver is asked for. `silent` are nodes that are down.
    pub fn make(
        &mut self,
        volume: &Volume,
        call: &VolumeCall,
        mounts: &Mounts,
        silent: &BTreeSet<String>,
    ) -> Answer {
        let nodes = self.volumes.get_mut(&volume.id);
        match call {
            VolumeCall::Create => {
                self.volumes.entry(volume.id.clone()).or_default();
                Answer::Created(VolumeInfo {
                    volume_id: volume.id.clone(),
                    ..Default::default()
                })
            }
            VolumeCall::Attach(node) => {
                let nodes = nodes.expect("what is attached exists");
                let spec = volume.spec.as_ref().unwrap();
                if spec.access_mode.as_ref().unwrap().scope() == Scope::SingleNode {
                    let others = nodes.keys().find(|other| *other != node);
                    assert_eq!(others, None, "{} goes to two nodes", volume.id);
                }
                self.attachments += 1;
                nodes.entry(node.clone()).or_insert(self.attachments);
                Answer::Attached {
                    node: node.clone(),
                    publish_context: BTreeMap::new(),
                }
            }
            VolumeCall::Detach(node) => {
                let mounted = mounts
                    .0
                    .get(node)
                    .is_some_and(|here| here.contains_key(&volume.id));
                // Of a node that is lost, it says why.
                let mut entries = volume.publish_status.iter();
                let is_lost =
                    entries.any(|entry| entry.node_id == *node && !entry.message.is_empty());
                assert!(
                    !mounted || is_lost || silent.contains(node),
                    "{} is mounted on {node}, and detached",
                    volume.id
                );
                nodes.expect("what is detached exists").remove(node);
                Answer::Detached { node: node.clone() }
            }
            VolumeCall::Delete => {
                let nodes = self.volumes.remove(&volume.id).unwrap_or_default();
                assert!(nodes.is_empty(), "{} is deleted with its users", volume.id);
                Answer::Deleted
            }
            VolumeCall::Expand => Answer::Expanded {
                capacity_bytes: 0,
                needs_node_expansion: true,
            },
            VolumeCall::Snapshot(name) => Answer::Snapshot {
                name: name.clone(),
                id: format!("{name} of {}", volume.id),
            },
            VolumeCall::DeleteSnapshot(name) => Answer::DeletedSnapshot { name: name.clone() },
        }
    }
}

impl Mounts {
    /// Brings a node to what its assignments ask for. Returns the volumes that it reports as unmounted.
    pub fn apply(&mut self, view: &View, node: &str, storage: &Storage) -> Vec<String> {
        let here = self.0.entry(node.to_owned()).or_default();
        let (mut wanted, mut given_up) = (BTreeSet::new(), Vec::new());
        for change in AssignmentSet::complete(view, node).1 {
            let is_set = change.action() == AssignmentAction::Update;
            match change.assignment.unwrap().item.unwrap() {
                Item::Volume(volume) if is_set => drop(wanted.insert(volume.id)),
                Item::Volume(volume) => given_up.push(volume.id),
                _ => {}
            }
        }
        here.retain(|volume, _| wanted.contains(volume));
        for volume in wanted {
            let attachment = storage.volumes.get(&volume).and_then(|v| v.get(node));
            let attachment = *attachment.expect("what is mounted is attached");
            let mounted = *here.entry(volume.clone()).or_insert(attachment);
            assert_eq!(
                mounted, attachment,
                "{volume} was taken away and is still mounted"
            );
        }
        given_up
    }

    /// Whether a node has all these volumes.
    pub fn has<'a>(&self, node: &str, mut volumes: impl Iterator<Item = &'a String>) -> bool {
        let here = self.0.get(node);
        volumes.all(|volume| here.is_some_and(|here| here.contains_key(volume)))
    }
}
