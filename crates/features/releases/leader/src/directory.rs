//! Decides where the files of a Compose project are, from its record and from what the nodes have.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};
use skep_manager::local_data::{Claim, NodeVolume, PathSearch, hostname};
use skep_manager::support::{ControlError, is_down};
use skep_objects::project_files::bind_mounts;
use skep_objects::stack::{
    Directory, Files, ProjectMount, Stack, SurveyRequest, contains, join, shown,
};
use skep_store::records::Record as _;
use skep_store::{TxError, View};

use crate::records::Result;
use crate::{specs, stacks};

/// The recorded one, or for a stack of 0.2.0 the one that its services mount or claim.
pub fn known_directory(
    view: &View,
    name: &str,
    request: &SurveyRequest,
) -> Result<Option<Directory>> {
    if let Some(stack) = stacks::stored(view, name)?.filter(|stack| stack.directory.is_some()) {
        return Ok(stack.directory);
    }
    let is_older = stacks::stored(view, name)?.is_none_or(|stack| !stack.dialect.is_project());
    let claims = Vec::from_iter(Claim::all(view).flatten().filter(|_| is_older));
    let mut found = Vec::new();
    for mount in &request.mounts {
        let service = view.service_by_name(&mount.service);
        let container = service.and_then(|own| own.spec.as_ref()?.container_spec());
        let binds = container.into_iter().flat_map(bind_mounts);
        let running = binds.filter(|(old, _)| old.target == mount.target);
        let claimed = claims.iter().filter(|claim| claim.service == mount.service);
        let sources = running.map(|(old, _)| &old.source);
        for source in sources.chain(claimed.map(|claim| &claim.source)) {
            let path = directory_with(source.as_ref(), &mount.path, &request.checkout);
            found.extend(path.map(|path| (mount.is_written, path == request.checkout, path)));
        }
    }
    Ok(found.into_iter().max().map(|(.., path)| Directory {
        files: Files::InPlace,
        path,
        written: BTreeMap::new(),
    }))
}

/// The directory in which the relative path is this source. The checkout supplies the names that `..` skips.
fn directory_with(source: &Path, relative: &Path, checkout: &Path) -> Option<PathBuf> {
    let levels_up = relative.iter().take_while(|name| *name == "..").count();
    let below = PathBuf::from_iter(relative.iter().skip(levels_up));
    let base = source.ancestors().nth(below.components().count())?;
    let skipped = checkout
        .iter()
        .skip(checkout.iter().count().saturating_sub(levels_up));
    (source.is_absolute() && source.ends_with(&below)).then(|| base.iter().chain(skipped).collect())
}

pub fn decide(
    view: &View,
    stack: &Stack,
    request: &SurveyRequest,
    known: Option<&Directory>,
    warnings: &mut Vec<String>,
) -> Result<Option<Directory>> {
    let directory = |files| Directory {
        files,
        path: PathBuf::from_iter((files == Files::InPlace).then_some(&request.checkout)),
        written: BTreeMap::new(),
    };
    let dockerd = view.nodes().find(|node| node.runs_dockerd());
    let dockerd = dockerd.map(|node| hostname(view, &node.id));
    match (known, request.files.map(directory)) {
        (Some(known), None) => Ok(Some(known.clone())),
        (Some(known), Some(new)) if known.files == new.files && known.path == new.path => {
            Ok(Some(known.clone()))
        }
        (known, Some(new)) => {
            if let Some(node) = dockerd.filter(|_| new.files == Files::Copy) {
                return Err(ControlError::Invalid(format!(
                    "--files copy needs skep on all nodes, and {node} runs dockerd"
                )));
            }
            known.map_or(Ok(()), |known| {
                refuse_left_data(view, stack, request, known)
            })?;
            Ok(Some(new))
        }
        (None, None) if request.mounts.is_empty() => Ok(None),
        (None, None) if has_own_files(view, stack, request) => Ok(Some(directory(Files::InPlace))),
        (None, None) => {
            if let Some(node) = view.nodes().find(|node| is_down(node) && node.runs_skep()) {
                return Err(ControlError::Invalid(format!(
                    "cannot tell where the files of stack {} are, because {} is down. Wait for that node, or choose with --files copy or --files in-place",
                    stack.name,
                    hostname(view, &node.id)
                )));
            }
            warnings.extend(dockerd.map(|node| {
                format!("the stack gets no directory of its own, because node {node} runs dockerd")
            }));
            Ok(Some(directory(
                dockerd.map_or(Files::Copy, |_| Files::InPlace),
            )))
        }
    }
}

/// Whether a node has files at the project's path that are not another stack's copy. No copy has the stack file.
fn has_own_files(view: &View, stack: &Stack, request: &SurveyRequest) -> bool {
    let is_found = |path: &Path| stack.host_paths.contains_key(&path.display().to_string());
    let others = view.services().filter_map(|service| service.spec.as_ref());
    let others = others.filter(|spec| specs::stack(Some(spec)) != Some(&stack.name));
    let binds = others
        .filter_map(|spec| spec.container_spec())
        .flat_map(bind_mounts);
    let mut foreign = Vec::from_iter(binds.map(|(mount, _)| PathBuf::from(&mount.source)));
    foreign.extend(Claim::all(view).flatten().map(|claim| claim.source.into()));
    let is_own = |path: &PathBuf| is_found(path) && !foreign.contains(path);
    let mut sources = request
        .mounts
        .iter()
        .map(|mount| join(&request.checkout, &mount.path));
    request.stack_file.as_deref().is_some_and(is_found) || sources.any(|path| is_own(&path))
}

pub fn refuse_left_data(
    view: &View,
    stack: &Stack,
    request: &SurveyRequest,
    old: &Directory,
) -> Result<()> {
    let Some((path, place, node)) = find_data(view, stack, request, old)? else {
        return Ok(());
    };
    let remedy = match old.files {
        Files::InPlace => format!("move {place} into a checkout at another path"),
        Files::Copy => format!(
            "copy what you need from the volume {place} into the project, remove the volume"
        ),
    };
    Err(ControlError::Invalid(format!(
        "stack {} would leave the data of {} behind on {}. To change where its files are, remove the stack, {remedy}, and deploy from there",
        stack.name,
        shown(&path),
        hostname(view, &node)
    )))
}

/// A writable path of the directory that has or may have files, its place, and the id of its node.
pub fn find_data(
    view: &View,
    stack: &Stack,
    request: &SurveyRequest,
    directory: &Directory,
) -> Result<Option<(PathBuf, String, String)>> {
    let mut directory = directory.clone();
    add_written(
        &stack.name,
        &mut directory,
        &request.mounts,
        &mut Vec::new(),
    );
    for (path, place) in directory.written {
        let node = match directory.files {
            Files::Copy => NodeVolume::local(view, &place)
                .map_err(TxError::from)?
                .pop()
                .map(|copy| copy.node),
            Files::InPlace => {
                let found = stack.host_paths.get(&place).and_then(BTreeSet::first);
                found.cloned().or(silent_claimant(view, &place)?)
            }
        };
        if let Some(node) = node {
            return Ok(Some((path, place, node)));
        }
    }
    Ok(None)
}

/// A node on which a task has used the path, and which has not answered the search.
fn silent_claimant(view: &View, path: &str) -> std::result::Result<Option<String>, TxError> {
    let answers = PathSearch::of(view, path)?.unwrap_or_default().answers;
    let mut nodes = Claim::on(view, path)?.into_iter().map(|claim| claim.node);
    Ok(nodes.find(|node| view.node(node).is_some() && !answers.contains_key(node)))
}

/// Gives each outermost path that is not read-only, and is in no such place yet, a place of its own.
pub fn add_written(
    stack: &str,
    directory: &mut Directory,
    mounts: &[ProjectMount],
    notices: &mut Vec<String>,
) {
    let written = mounts.iter().filter(|mount| mount.is_written);
    let written = Vec::from_iter(written.map(|mount| &mount.path));
    // A path sorts before those below it.
    for path in BTreeSet::from_iter(mounts.iter().map(|mount| &mount.path)) {
        let is_shared =
            directory.is_written(path) || written.iter().any(|inner| contains(path, inner));
        if !is_shared || directory.place_of(path).is_some() {
            continue;
        }
        let place = match directory.files {
            Files::InPlace => join(&directory.path, path).display().to_string(),
            Files::Copy => {
                let volume = volume_name(stack, path);
                notices.push(format!("{} is in the volume {volume}", shown(path)));
                volume
            }
        };
        directory.written.insert(path.clone(), place);
    }
}

/// It has the path's last name for the reader, and a hash, because two paths or stacks may read the same.
fn volume_name(stack: &str, path: &Path) -> String {
    let name = path
        .file_name()
        .map_or("project".into(), |name| name.to_string_lossy());
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "_.-".contains(letter);
    let readable = format!("{stack:.100}_{name:.40}").replace(|letter| !is_allowed(letter), "-");
    let hash = Sha256::digest(format!("{stack}/{}", path.display()));
    format!("{readable}-{}", hex::encode(&hash[..4]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_stack_has_the_directory_that_its_sources_are_in() {
        for (source, relative, expected) in [
            ("/old/shop/data", "data", Some("/old/shop")),
            ("/old/shop", "", Some("/old/shop")),
            ("/old/common/a", "../common/a", Some("/old/checkout")),
            ("/srv/photos", "data", None),
            ("shop_data", "shop_data", None),
        ] {
            let found =
                directory_with(source.as_ref(), relative.as_ref(), "/new/checkout".as_ref());
            assert_eq!(found, expected.map(PathBuf::from), "{source}");
        }
    }
}
