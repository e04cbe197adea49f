//! Keeps the copied files of a service that Docker's CLI updates.

use std::path::PathBuf;

use skep_objects::copied_files::{self, CopiedMounts};
use skep_objects::project_files::mount_target;
use skep_objects::swarmkit::{ServiceSpec, mount};
use skep_objects::{COPIED_FILES_LABEL, DIALECT_LABEL};

/// Docker's `stack deploy` drops skep's labels, and sends the project's paths as bind mounts, which no node has. The service
/// keeps its copies at their targets instead.
pub fn keep_for_docker(new: &mut ServiceSpec, old: &ServiceSpec) {
    let labels = new.annotations.as_ref().map(|own| &own.labels);
    let is_from_skep = labels.is_some_and(|labels| labels.contains_key(DIALECT_LABEL));
    let container = new.task.as_mut().and_then(|task| task.container_spec_mut());
    let Some((new, old)) = container.zip(old.container_spec()) else {
        return;
    };
    if is_from_skep || new.labels.contains_key(COPIED_FILES_LABEL) {
        return;
    }
    let copied = copied_files::of(old);
    let mut kept = CopiedMounts::new();
    for (target, copy) in &copied {
        let path = copy.path.iter().filter(|name| *name != "..");
        let path = PathBuf::from_iter(path);
        let sent = new.mounts.iter().position(|mount| mount.target == *target);
        let is_same_path = sent.is_some_and(|index| {
            let mount = &new.mounts[index];
            mount.r#type() == mount::Type::Bind && PathBuf::from(&mount.source).ends_with(&path)
        });
        // The file does not name a volume that is mounted within another.
        let is_nested = sent.is_none()
            && kept
                .keys()
                .any(|outer| PathBuf::from(target).starts_with(outer));
        let mount = old.mounts.iter().find(|mount| mount.target == *target);
        let Some(mount) = mount.filter(|_| is_same_path || is_nested) else {
            continue;
        };
        match sent {
            Some(index) => new.mounts[index] = mount.clone(),
            None => new.mounts.push(mount.clone()),
        }
        let secrets = old.secrets.iter();
        let own = secrets.filter(|secret| mount_target(secret) == Some(target));
        new.secrets.extend(own.cloned());
        kept.insert(target.clone(), copy.clone());
    }
    if let Some(json) = serde_json::to_string(&kept)
        .ok()
        .filter(|_| !kept.is_empty())
    {
        new.labels.insert(COPIED_FILES_LABEL.to_owned(), json);
    }
}
