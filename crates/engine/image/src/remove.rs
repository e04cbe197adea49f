//! Removing images and their names, by Docker's rules.

use std::collections::BTreeMap;
use std::time::Instant;

use skep_objects::reference::Reference;

use super::ImageError;
use super::find::{FoundImage, find};
use super::index::{Index, Names, repository};
use super::progress::short;
use super::store::Images;

/// A container that uses an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageUser {
    /// The container's id.
    pub container: String,
    /// The image's id.
    pub image: String,
    /// Whether it runs: then its image cannot be removed even by force.
    pub running: bool,
}

/// Tells which images containers use.
pub trait ImageUsers: Send + Sync {
    /// Every container's image, and those that it mounts.
    fn image_users(&self) -> Vec<ImageUser>;
}

/// One step of a removal, as users see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RemovalStep {
    /// A tag or digest, as users see it.
    Untagged(String),
    /// An image's id.
    Deleted(String),
}

impl Images {
    /// Removes a name; and the image, when that was its last name or an id was given.
    ///
    /// If other names remain, only the name is removed. The last name of an image that a container uses
    /// is removed only with `force`, and the image then stays for the container. An id removes the
    /// image with its only tag; with `force` it removes all tags, unless a container of the image runs. An
    /// image that others were made from stays.
    pub fn remove(&self, name: &str, force: bool) -> Result<Vec<RemovalStep>, ImageError> {
        self.remove_from(name, force, true)
    }

    /// As [`Images::remove`], but images without a name stay that this one was made from.
    pub fn remove_alone(&self, name: &str, force: bool) -> Result<Vec<RemovalStep>, ImageError> {
        self.remove_from(name, force, false)
    }

    fn remove_from(
        &self,
        name: &str,
        force: bool,
        with_parents: bool,
    ) -> Result<Vec<RemovalStep>, ImageError> {
        let begun = Instant::now();
        let mut removed = Vec::new();
        let mut index = self.index();
        let FoundImage { id, by_name } = find(&index, name)?;
        let goes = match by_name {
            true => {
                let key = Names::key(&Reference::parse(name)?);
                self.untag(&mut index, &id, (name, &key), force, &mut removed)?
            }
            false => {
                self.untag_all(&mut index, &id, force, &mut removed)?;
                self.users_of(&id).is_empty()
            }
        };
        drop(index);
        self.emit_untagged(&id, &removed);
        if goes {
            self.delete(&id, with_parents, &mut removed)?;
        }
        self.0.times.delete.since(begun);
        Ok(removed)
    }

    /// Removes every image without a name, or with `all` every image that no container uses, unless
    /// `keep` protects it. Returns the removed items and the freed bytes.
    ///
    /// An image that is in use keeps its last name. What a build left between its base and its result goes
    /// with the last image that was made from it.
    pub fn prune(
        &self,
        all: bool,
        keep: impl Fn(&super::Image) -> bool,
    ) -> Result<(Vec<RemovalStep>, u64), ImageError> {
        let mut removed = Vec::new();
        let mut freed_bytes = 0;
        let parents = self.parents();
        for image in self.list() {
            if !(all || image.tags.is_empty()) || image.is_intermediate(&parents) || keep(&image) {
                continue;
            }
            let id = image.id();
            let mut untagged = Vec::new();
            let goes = self.untag_unused(id, all, &mut untagged)?;
            self.emit_untagged(id, &untagged);
            removed.append(&mut untagged);
            if goes {
                freed_bytes += self.delete(id, true, &mut removed)?;
            }
        }
        {
            let pins = self.pins();
            let needed = |digest: &str| pins.contains_key(digest);
            freed_bytes += self.0.blobs.remove_partials(needed);
        }
        self.0.blobs.remove_old_partials();
        self.index().tidy_repositories()?;
        self.sweep()?;
        Ok((removed, freed_bytes))
    }

    /// Removes an image's names as far as they can go; tells whether it can go too.
    fn untag_unused(
        &self,
        id: &str,
        all: bool,
        removed: &mut Vec<RemovalStep>,
    ) -> Result<bool, ImageError> {
        let mut index = self.index();
        // Looked at under the lock: a container may have come since, or a name.
        let (tags, digests) = index.names.of(id);
        if self.is_held(&index, id) || !(all || tags.is_empty()) {
            return Ok(false);
        }
        for key in tags.iter().chain(&digests) {
            // A digest may have gone with the last tag of its repository.
            if !index.names.has(key) {
                continue;
            }
            match self.untag(&mut index, id, (key, key), false, removed) {
                Ok(_) | Err(ImageError::NameInUse { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(index.names.is_nameless(id) && self.users_of(id).is_empty())
    }

    /// Removes one name, which the user called so; with the last tag of a repository go its digests.
    /// Tells whether the image can go too.
    fn untag(
        &self,
        index: &mut Index,
        id: &str,
        (given, key): (&str, &str),
        force: bool,
        removed: &mut Vec<RemovalStep>,
    ) -> Result<bool, ImageError> {
        let users = self.users_of(id);
        if !force
            && index.names.is_single(id)
            && let Some(user) = users.iter().find(|user| user.running).or(users.first())
        {
            return Err(ImageError::NameInUse {
                name: given.to_owned(),
                container: short(&user.container),
                image: short(id),
            });
        }
        let mut gone = vec![key.to_owned()];
        index.rename(|names| {
            names.tags.remove(key);
            names.digests.remove(key);
            if !key.contains('@') {
                gone.extend(names.take_digests_without_tag(id, repository(key)));
            }
        })?;
        removed.extend(
            gone.iter()
                .map(|name| RemovalStep::Untagged(familiar(name))),
        );
        Ok(index.names.is_nameless(id) && users.is_empty())
    }

    /// Removes all names of an image that was given by its id.
    fn untag_all(
        &self,
        index: &mut Index,
        id: &str,
        force: bool,
        removed: &mut Vec<RemovalStep>,
    ) -> Result<(), ImageError> {
        let users = self.users_of(id);
        let conflict = |must_be_forced, why| ImageError::InUse {
            id: short(id),
            must_be_forced,
            why,
        };
        let using = |user: &ImageUser, state: &str| {
            let container = short(&user.container);
            format!("image is being used by {state} container {container}")
        };
        if index.children(id).next().is_some() {
            let why = "image has dependent child images".to_owned();
            return Err(conflict(false, why));
        }
        if let Some(user) = users.iter().find(|user| user.running) {
            return Err(conflict(false, using(user, "running")));
        }
        if !force && !index.names.is_nameless(id) && !index.names.is_single(id) {
            let why = "image is referenced in multiple repositories".to_owned();
            return Err(conflict(true, why));
        }
        if let Some(user) = users.first().filter(|_| !force) {
            return Err(conflict(true, using(user, "stopped")));
        }
        let (tags, digests) = index.names.of(id);
        let names = tags.iter().chain(&digests);
        removed.extend(names.map(|name| RemovalStep::Untagged(familiar(name))));
        index.rename(|names| {
            names.tags.retain(|_, target| target != id);
            names.digests.retain(|_, target| target != id);
        })
    }

    fn emit_untagged(&self, id: &str, removed: &[RemovalStep]) {
        let labels = self.labels_of(id);
        let is_tag = |line: &&RemovalStep| matches!(line, RemovalStep::Untagged(name) if !name.contains('@'));
        for _ in removed.iter().filter(is_tag) {
            self.emit("untag", id, id, labels.clone());
        }
    }

    fn users(&self) -> Vec<ImageUser> {
        self.0
            .users
            .get()
            .map(|users| users.image_users())
            .unwrap_or_default()
    }

    /// How many containers, running or not, use each image.
    pub fn count_users(&self) -> BTreeMap<String, i64> {
        let mut counts: BTreeMap<String, i64> = BTreeMap::new();
        for user in self.users() {
            *counts.entry(user.image).or_default() += 1;
        }
        counts
    }

    /// Ids of the containers, running or not, that were made from an image.
    pub fn containers_of(&self, id: &str) -> Vec<String> {
        let users = self.users_of(id).into_iter();
        users.map(|user| user.container).collect()
    }

    fn users_of(&self, id: &str) -> Vec<ImageUser> {
        self.users()
            .into_iter()
            .filter(|user| user.image == id)
            .collect()
    }

    /// Whether a container or an operation under way uses an image.
    pub(super) fn is_used(&self, index: &Index, id: &str) -> bool {
        self.is_held(index, id) || !self.users_of(id).is_empty()
    }
}

fn familiar(name: &str) -> String {
    Reference::parse(name).map_or_else(|_| name.to_owned(), |reference| reference.familiar())
}
