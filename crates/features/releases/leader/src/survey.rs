//! Asks the nodes for a project's paths, and returns the record that its deployment would leave.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use skep_manager::local_data::{PathSearch, hostname};
use skep_manager::support::{ControlError, is_down};
use skep_objects::local_data::kind::is_system_path;
use skep_objects::problems::list;
use skep_objects::stack::{Directory, Files, Survey, SurveyRequest, join};
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{Store, Tx, TxError, UpdateError, View};
use tokio::time::{Instant, timeout_at};

use crate::directory::{add_written, decide, find_data, known_directory, refuse_left_data};
use crate::records::Result;
use crate::{specs, stacks};

/// For all answers of a node.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);
/// Each is a record that every node answers.
const MAX_PATHS: usize = 200;

pub async fn run(store: &Store, name: &str, request: &SurveyRequest) -> Result<Survey> {
    if !request.dialect.is_project() {
        return without_project(&store.view(), name, request);
    }
    let mut known = known_directory(&store.view(), name, request)?;
    let paths = paths_to_find(&store.view(), name, request, known.as_ref());
    if !paths.is_empty() {
        let silent = search(store, &paths).await?;
        let is_running = specs::services_of(&store.view(), name).next().is_some();
        // Otherwise a silent node keeps what the record says about it.
        if !silent.is_empty() && decides_place(request, known.as_ref(), is_running) {
            return Err(ControlError::Unavailable(format!(
                "cannot tell where the files of stack {name} are, because these nodes have not answered: {}. Try again",
                list(silent.iter().map(String::as_str))
            )));
        }
    }
    let view = store.view();
    let mut stack = stacks::stored(&view, name)?.unwrap_or_default();
    let is_recorded = stack.directory.is_some();
    name.clone_into(&mut stack.name);
    stack.dialect = request.dialect;
    stack.host_paths = holders(&view, &paths, &stack.host_paths)?;
    if let Some(old) = &known
        && specs::services_of(&view, name).next().is_none()
        && find_data(&view, &stack, request, old)?.is_none()
    {
        // The stack was removed, and then its data was deleted or moved away.
        known = None;
    }
    let mut survey = Survey::default();
    let mut directory = decide(&view, &stack, request, known.as_ref(), &mut survey.warnings)?;
    if let Some(directory) = &mut directory {
        let is_same = |old: &Directory| old.files == directory.files && old.path == directory.path;
        if !is_recorded || !known.as_ref().is_some_and(is_same) {
            survey.notices.push(match directory.files {
                Files::InPlace => format!(
                    "The files of stack {name} are in place, in {}",
                    directory.path.display()
                ),
                Files::Copy => {
                    format!("The files of stack {name} are copied to a directory of its own")
                }
            });
        }
        let is_elsewhere = directory.files == Files::InPlace && directory.path != request.checkout;
        if is_elsewhere && request.mounts.iter().any(|mount| mount.is_written) {
            let path = directory.path.display();
            survey
                .notices
                .push(format!("The writable paths of stack {name} stay in {path}"));
        }
        add_written(name, directory, &request.mounts, &mut survey.notices);
    }
    if directory
        .as_ref()
        .is_some_and(|own| own.files == Files::Copy)
    {
        stack
            .host_paths
            .retain(|path, _| request.host_paths.contains(path));
    }
    stack.directory = directory;
    Ok(Survey { stack, ..survey })
}

/// Whether the deployment chooses the stack's directory or its home, which later ones keep.
fn decides_place(request: &SurveyRequest, known: Option<&Directory>, is_running: bool) -> bool {
    match (known, request.files) {
        _ if !is_running => true,
        (None, _) => !request.mounts.is_empty(),
        (Some(_), None) => false,
        (Some(known), Some(Files::Copy)) => known.files != Files::Copy,
        (Some(known), Some(Files::InPlace)) => {
            known.files != Files::InPlace || known.path != request.checkout
        }
    }
}

/// Docker's format mounts the paths of the checkout. A directory that it does not replace is kept for later.
fn without_project(view: &View, name: &str, request: &SurveyRequest) -> Result<Survey> {
    let mut stack = stacks::stored(view, name)?.unwrap_or_default();
    name.clone_into(&mut stack.name);
    stack.dialect = request.dialect;
    let copy = stack
        .directory
        .as_ref()
        .filter(|own| own.files == Files::Copy);
    if let Some(copy) = copy.filter(|_| !request.mounts.is_empty()) {
        refuse_left_data(view, &stack, request, copy)?;
    }
    Ok(Survey {
        stack,
        ..Survey::default()
    })
}

/// A stack that runs with a copy needs none of the project's.
fn paths_to_find(
    view: &View,
    name: &str,
    request: &SurveyRequest,
    known: Option<&Directory>,
) -> BTreeSet<String> {
    let mut paths = BTreeSet::new();
    let in_place = known.filter(|known| known.files == Files::InPlace);
    let is_running = specs::services_of(view, name).next().is_some();
    if known.is_none() || in_place.is_some() || !is_running || request.files == Some(Files::InPlace)
    {
        for directory in in_place
            .map(|known| &known.path)
            .into_iter()
            .chain([&request.checkout])
        {
            let mounts = request.mounts.iter();
            paths.extend(mounts.map(|mount| join(directory, &mount.path)));
        }
        paths.extend(
            request
                .stack_file
                .clone()
                .filter(|_| !request.mounts.is_empty()),
        );
        let written = in_place.iter().flat_map(|known| known.written.values());
        paths.extend(written.map(PathBuf::from));
    }
    // The stack file tells most about a node, so the limit must not drop it.
    let mut paths = Vec::from_iter(paths);
    paths.sort_by_key(|path| Some(path) != request.stack_file.as_ref());
    let paths = paths.iter().map(|path| path.display().to_string());
    let of_host = request
        .host_paths
        .iter()
        .filter(|path| !is_system_path(path));
    let all = paths.chain(of_host.cloned());
    all.filter(|path| path.starts_with('/') && !path.contains("{{"))
        .take(MAX_PATHS)
        .collect()
}

/// Returns the host names of the nodes that are not down, and have not answered in time.
async fn search(store: &Store, paths: &BTreeSet<String>) -> Result<BTreeSet<String>> {
    let deadline = Instant::now() + SEARCH_TIMEOUT;
    let begin = |tx: &mut Tx| {
        let now = tx.now().seconds;
        paths
            .iter()
            .try_for_each(|path| PathSearch::new(tx, path, now).put(tx))
    };
    store
        .update(begin)
        .await
        .map_err(UpdateError::into::<ControlError>)?;
    loop {
        let (view, mut watch) = store.watch();
        let mut silent = BTreeSet::new();
        for path in paths {
            let search = PathSearch::of(&view, path).map_err(TxError::from)?;
            let pending = search.into_iter().flat_map(|search| search.pending);
            let awaited = pending.filter(|id| view.node(id).is_some_and(|node| !is_down(node)));
            silent.extend(awaited.map(|id| hostname(&view, &id).to_owned()));
        }
        if silent.is_empty() || Instant::now() >= deadline {
            return Ok(silent);
        }
        let answer = async {
            while PathSearch::name_in(&watch.recv().await?).is_none() {}
            Some(())
        };
        // After the deadline it looks once more, because a node may have gone down meanwhile.
        if timeout_at(deadline, answer).await == Ok(None) {
            return Ok(silent);
        }
    }
}

/// For each path, the nodes that have more there than an empty directory, which any bind mount may have left.
fn holders(
    view: &View,
    paths: &BTreeSet<String>,
    before: &BTreeMap<String, BTreeSet<String>>,
) -> Result<BTreeMap<String, BTreeSet<String>>> {
    let mut all = BTreeMap::new();
    for path in paths {
        let search = PathSearch::of(view, path)
            .map_err(TxError::from)?
            .unwrap_or_default();
        let mut nodes = before.get(path).cloned().unwrap_or_default();
        nodes.retain(|node| view.node(node).is_some() && !search.answers.contains_key(node));
        let answers = search.answers.into_iter();
        let filled =
            answers.filter(|(_, content)| content.is_some_and(|content| !content.is_empty));
        nodes.extend(filled.map(|(node, _)| node));
        all.extend((!nodes.is_empty()).then(|| (path.clone(), nodes)));
    }
    Ok(all)
}
