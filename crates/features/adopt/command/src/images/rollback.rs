//! Rollback of images: those added to skep since the migration are sent to dockerd, the others are removed from skep's
//! store.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use skep_client::{data, streamed, url};
use skep_files::{Durability, FileError};
use skep_image::{Image, Images};
use skep_objects::reference::Reference;
use tokio_util::io::ReaderStream;

use crate::error::{AdoptError, Result};
use crate::finding::Finding;
use crate::host::Host;
use crate::json::text;

/// Records which images skep has before the first one is migrated.
pub(super) fn note_own(host: &Host, store: &Images) -> Result<()> {
    let path = own_path(host);
    if path.exists() {
        return Ok(());
    }
    let own: Vec<String> = store.list().iter().map(|one| one.id().to_owned()).collect();
    let text = serde_json::to_vec(&own).map_err(|error| AdoptError::content(&path, error))?;
    let folder = host.adoption();
    fs::create_dir_all(&folder).map_err(FileError::on("create", folder))?;
    let written = skep_files::replace(&path, &text, 0o600, Durability::Content);
    Ok(written.map_err(FileError::on("write", path))?)
}

fn own_path(host: &Host) -> PathBuf {
    host.adoption().join("images.json")
}

/// Images that skep did not have before the migration.
fn new_images(host: &Host, store: &Images) -> Result<Vec<Image>> {
    let path = own_path(host);
    let own = match fs::read(&path) {
        // No image has been migrated yet.
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        own => own.map_err(FileError::on("read", &path))?,
    };
    let own: BTreeSet<String> =
        serde_json::from_slice(&own).map_err(|error| AdoptError::content(&path, error))?;
    let mut images = store.list();
    images.retain(|image| !own.contains(image.id()));
    Ok(images)
}

/// Takes images out of skep's store.
fn remove(store: &Images, mut images: Vec<Image>) {
    // A parent image can only be removed after its children.
    loop {
        let count = images.len();
        images.retain(|image| store.remove(image.id(), true).is_err());
        if images.len() == count {
            return;
        }
    }
}

/// dockerd runs, and skep does not. Also returns dockerd's image ids for those of `users` that no given tag leads to.
pub(super) fn give_back(
    host: &Host,
    store: &Images,
    users: &[serde_json::Value],
) -> Result<(Vec<Finding>, BTreeMap<String, String>)> {
    let mut images = new_images(host, store)?;
    let mut findings = Vec::new();
    images.retain(|image| {
        let before = findings.len();
        for tag in &image.tags {
            if let Err(error) = give(host, store, image, tag) {
                let name = tag.familiar();
                let what = format!(
                    "Failed to move image {name} to Docker, so it stays with skep: {error}."
                );
                findings.push(Finding::warning(what, "Build or pull it again"));
            }
        }
        findings.len() == before
    });
    let mut by_id = BTreeMap::new();
    for user in users {
        let (id, name) = (text(user, "Image"), text(&user["Config"], "Image"));
        let tag = Reference::parse(name).map(Reference::or_latest);
        let is_given = tag.is_ok_and(|tag| {
            images
                .iter()
                .any(|it| it.id() == id && it.tags.contains(&tag))
        });
        let leads_to_it = |name: &str| {
            host.dockerd
                .get(&format!("/images/{name}/json"))
                .is_ok_and(|it| it["Id"] == id)
        };
        if is_given || leads_to_it(name) {
            continue;
        }
        let known = match leads_to_it(id) {
            true => Ok(id.to_owned()),
            false => load(host, store, id.to_owned()),
        };
        let known = known.unwrap_or_else(|error| {
            findings.push(Finding::warning(
                format!("Failed to move image {id} to Docker: {error}."),
                "",
            ));
            // Its container stays with skep, and needs it.
            images.retain(|it| it.id() != id);
            id.to_owned()
        });
        by_id.insert(text(user, "Id").to_owned(), known);
    }
    remove(store, images);
    Ok((findings, by_id))
}

/// Tags the image in dockerd, and loads it there if dockerd does not have it.
fn give(host: &Host, store: &Images, image: &Image, tag: &Reference) -> Result<()> {
    let api = &host.dockerd;
    let inspect = |name: &str| api.get(&format!("/images/{name}/json"));
    let name = tag.familiar();
    if inspect(&name).is_ok_and(|known| known["Id"] == image.id()) {
        return Ok(());
    }
    if inspect(image.id()).is_ok() {
        let (repository, tag) = (tag.familiar_name(), tag.tag().unwrap_or("latest"));
        let path = format!("/images/{}/tag", image.id());
        let path = url(&path, &[("repo", &repository), ("tag", tag)]);
        return api.post(&path, &serde_json::Value::Null).map(drop);
    }
    load(host, store, name).map(drop)
}

/// Returns the image's name or id in dockerd. containerd's store gives it another id.
fn load(host: &Host, store: &Images, mut name: String) -> Result<String> {
    let api = &host.dockerd;
    api.wait(async {
        let archive = ReaderStream::new(store.save_stream(vec![name.clone()])?);
        let headers = [("Content-Type", "application/x-tar")];
        let load = api.client().send(
            http::Method::POST,
            "/images/load?quiet=1",
            &headers,
            streamed(archive),
        );
        let refused = |error: skep_client::CliError| AdoptError::Api {
            request: "/images/load".to_owned(),
            why: error.message,
        };
        let answer = load.await.map_err(refused)?;
        let mut lines = skep_client::json_lines(data(answer.into_body()));
        while let Some(line) = futures::StreamExt::next(&mut lines).await {
            let line = line.map_err(refused)?;
            if let Some(why) = line["error"].as_str() {
                return Err(refused(skep_client::CliError::new(why)));
            }
            if let Some(id) = text(&line, "stream").strip_prefix("Loaded image ID: ") {
                id.trim().clone_into(&mut name);
            }
        }
        Ok(name)
    })
}
