//! Derives from the store what nodes are to copy and to look for.

use skep_manager::local_data::{DataMove, DataSlot, Inventory, PathSearch};
use skep_manager::registries::credentials_of;
use skep_objects::project_files::bind_mounts;
use skep_objects::volume_moves::{Assignments, MoveAssignment};
use skep_store::View;
use skep_store::records::Record as _;

/// The moves and searches of all nodes. A node cancels a move that cannot be read, which loses nothing.
pub fn all(view: &View) -> Assignments {
    let moves = DataMove::all(view).flatten().filter(|it| !it.skips_copy);
    let searches = PathSearch::all(view)
        .flatten()
        .filter(|it| !it.pending.is_empty());
    Assignments {
        moves: moves
            .filter_map(|it| Some((it.id.clone(), of_move(view, &it)?)))
            .collect(),
        searches: searches.map(|it| (it.id, it.path)).collect(),
        ..Assignments::default()
    }
}

/// Only a target gets registry credentials.
pub fn for_node(all: &Assignments, node: &str) -> Assignments {
    let watches = all.watches.iter().filter(|watch| watch.node == node);
    let mut own = Assignments {
        moves: all.moves.clone(),
        searches: all.searches.clone(),
        watches: watches.cloned().collect(),
    };
    own.moves.retain(|_, it| it.from == node || it.to == node);
    for outgoing in own.moves.values_mut().filter(|it| it.to != node) {
        outgoing.images.clear();
    }
    own
}

fn of_move(view: &View, moving: &DataMove) -> Option<MoveAssignment> {
    let mut assignment = MoveAssignment {
        from: moving.from.clone(),
        to: moving.to.clone(),
        target_addr: Inventory::of(view, &moving.to).ok()??.addr,
        phase: moving.phase,
        volumes: moving.volumes().cloned().collect(),
        images: Default::default(),
        paths: Default::default(),
    };
    for slot in moving.current_slots(view) {
        add_needs(view, &slot, &mut assignment);
    }
    Some(assignment)
}

/// The target checks these first, so that the tasks do not stop for a node that would reject them.
fn add_needs(view: &View, slot: &DataSlot, assignment: &mut MoveAssignment) -> Option<()> {
    let container = slot
        .service
        .spec
        .as_ref()?
        .task
        .as_ref()?
        .container_spec()?;
    let auth = credentials_of(view, container);
    assignment
        .images
        .insert(container.image.clone(), auth.unwrap_or_default());
    // The target gets project files with the task.
    let binds = bind_mounts(container).filter(|(_, files)| files.is_none());
    let paths = binds.map(|(mount, _)| slot.expand(&mount.source));
    assignment
        .paths
        .extend(paths.filter(|it| !it.contains("{{")));
    Some(())
}
