//! Rollback of the networks, volumes and containers that were created since the migration, through dockerd's API.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use skep_engine::adopted::{AdoptedContainer, AdoptedVolume};
use skep_files::FileError;
use skep_objects::reference::is_hex_id;

use super::layers::WritableLayers;
use super::new_containers::creation;
use super::{contents, logs};
use crate::copies::{self, Form, Source};
use crate::error::{AdoptError, Result};
use crate::host::Host;
use crate::json::{each, entries, name, text};
use crate::tree;

/// Whether dockerd's network is skep's, or was created from it.
pub(super) fn is_same_network(dockers: &Value, skeps: &Value) -> bool {
    let has_all = |key| entries(&skeps[key]).all(|(name, value)| dockers[key][name] == *value);
    let is_like = ["Name", "Driver", "Internal"]
        .iter()
        .all(|key| dockers[key] == skeps[key]);
    dockers["Id"] == skeps["Id"]
        || is_like && subnets(dockers) == subnets(skeps) && has_all("Options") && has_all("Labels")
}

/// Its containers are connected again as they were under skep.
pub(super) fn remove_network(host: &Host, network: &str) -> Result<()> {
    for container in host.dockerd.containers()? {
        if container["NetworkSettings"]["Networks"]
            .get(network)
            .is_some()
        {
            let request = json!({"Container": container["Id"], "Force": true});
            host.dockerd
                .post(&format!("/networks/{network}/disconnect"), &request)?;
        }
    }
    host.dockerd.delete(&format!("/networks/{network}"))
}

/// Compose re-creates a container unless this label has the engine's identity of its image: the id, or for newer releases the
/// manifest, if the engine has one.
fn update_compose_label(host: &Host, request: &mut Value, image_id: &Value) -> Result<()> {
    let path = format!("/images/{}/json?manifests=1", text(request, "Image"));
    if let Some(label) = request["Labels"].get_mut("com.docker.compose.image") {
        let image = host.dockerd.get(&path)?;
        let stored =
            each(&image["Manifests"]).filter(|it| it["Kind"] == "image" && it["Available"] == true);
        let manifests: Vec<&Value> = stored.map(|it| &it["ID"]).collect();
        if !manifests.contains(&&*label) {
            let manifest = manifests.first().copied().filter(|_| label != image_id);
            *label = manifest.unwrap_or(&image["Id"]).clone();
        }
    }
    Ok(())
}

/// The requested MAC addresses are in skep's record. Its API does not tell them from assigned ones.
fn add_mac_addresses(
    folder: &Path,
    request: &mut Value,
    others: &mut [(String, Value)],
) -> Result<()> {
    let path = folder.join("container.json");
    let record = fs::read(&path).map_err(FileError::on("read", &path))?;
    let record: Value =
        serde_json::from_slice(&record).map_err(|why| AdoptError::content(&path, why))?;
    for (network, endpoint) in
        entries(&record["endpoints"]).filter(|(_, it)| !text(it, "MacAddress").is_empty())
    {
        let mac = &endpoint["MacAddress"];
        if let Some((_, other)) = others.iter_mut().find(|(name, _)| name == network) {
            other["MacAddress"] = mac.clone();
        } else if let Some(main) = request["NetworkingConfig"]["EndpointsConfig"].get_mut(network) {
            main["MacAddress"] = mac.clone();
            // Before release 25, dockerd reads only this one.
            request["MacAddress"] = mac.clone();
        }
    }
    Ok(())
}

/// Makes a volume and gives it its content, unless Docker has all of it from an earlier call.
pub(super) fn give_volume(host: &Host, volume: &Value) -> Result<()> {
    let name = text(volume, "Name");
    let content = host.skep.join(AdoptedVolume::data(name));
    // It has this name until Docker has all of it, so that a killed run can resume.
    let leaving = logs::with(&content, ".leaving");
    let known = host.docker.join("volumes").join(name).join("_data");
    if !leaving.exists() {
        if known.exists() {
            return Ok(());
        }
        fs::rename(&content, &leaving).map_err(FileError::on("move", &content))?;
    }
    let given = make_volume(host, volume, &leaving);
    if given.is_err() && leaving.exists() {
        fs::rename(&leaving, &content).map_err(FileError::on("move", &leaving))?;
    }
    given?;
    tree::remove(&host.skep.join("volumes").join(name))
}

/// Re-creates a volume of dockerd's that was removed and created with other options or labels since. It keeps its content.
pub(super) fn redefine_volume(host: &Host, volume: &Value) -> Result<()> {
    let (name, path) = (name(volume), format!("/volumes/{}", name(volume)));
    let content = host.docker.join(AdoptedVolume::data(name));
    // A killed run resumes from it.
    let kept = host
        .docker
        .join("volumes")
        .join(format!(".skep-content-{name}"));
    if !kept.exists() {
        let Some(old) = host
            .dockerd
            .find(&path)?
            .filter(|_| volume["Driver"] == "local" && !is_hex_id(name))
        else {
            return Ok(());
        };
        let is_same = |key: &str| {
            entries(&old[key]).collect::<BTreeMap<_, _>>() == entries(&volume[key]).collect()
        };
        let filters = json!({"volume": [name]}).to_string();
        let users = skep_client::url("/containers/json", &[("all", "1"), ("filters", &filters)]);
        // A volume that an old container uses has not been removed.
        if is_same("Options") && is_same("Labels")
            || each(&host.dockerd.get(&users)?).next().is_some()
        {
            return Ok(());
        }
        fs::rename(&content, &kept).map_err(FileError::on("move", &content))?;
    }
    // The volume may have new files since the run that left `kept`.
    crate::step::check_vacant(&content)?;
    let created = host
        .dockerd
        .delete(&format!("{path}?force=1"))
        .and_then(|()| create_volume(host, volume));
    let place = created.map_err(|why| {
        AdoptError::Refused(format!("{why}; its files are in {}", kept.display()))
    })?;
    take_place(&kept, &place)
}

/// Returns the path of its content.
fn create_volume(host: &Host, volume: &Value) -> Result<PathBuf> {
    let request = json!({
        "Name": volume["Name"], "Driver": "local", "DriverOpts": volume["Options"], "Labels": volume["Labels"],
    });
    let made = host.dockerd.post("/volumes/create", &request)?;
    Ok(text(&made, "Mountpoint").into())
}

fn make_volume(host: &Host, volume: &Value, content: &Path) -> Result<()> {
    let place = Source {
        folder: create_volume(host, volume)?,
        form: Form::Plain,
        owners: host.owners.clone(),
    };
    give(content, &place)
}

/// Re-creates a container with its writable layer and log, from `image` if its own name for that is outdated. Returns its
/// new id.
pub(super) fn give_container(
    host: &Host,
    container: &Value,
    image: Option<&String>,
) -> Result<String> {
    let old = text(container, "Id");
    let folder = host.skep.join(AdoptedContainer::folder(old));
    let (mut request, mut others) = creation(container);
    add_mac_addresses(&folder, &mut request, &mut others)?;
    // `connect` ignores a MAC address before release 29.
    if host.release() >= 25 {
        for (network, settings) in others.drain(..) {
            request["NetworkingConfig"]["EndpointsConfig"][network] = settings;
        }
    }
    if let Some(image) = image {
        request["Image"] = json!(image);
    }
    update_compose_label(host, &mut request, &container["Image"])?;
    let path = skep_client::url("/containers/create", &[("name", name(container))]);
    let made = host.dockerd.post(&path, &request)?;
    let id = text(&made, "Id").to_owned();
    for (network, settings) in others {
        let path = format!("/networks/{network}/connect");
        let request = json!({"Container": id, "EndpointConfig": settings});
        host.dockerd.post(&path, &request)?;
    }
    if let Some(layer) = WritableLayers::of(host)?.of_container(&id)? {
        let mode = text(&container["HostConfig"], "UsernsMode");
        let place = Source {
            owners: contents::owners_of(host, mode),
            ..layer
        };
        give(&folder.join(AdoptedContainer::FOLDERS[0]), &place)?;
    }
    let log = folder.join(format!("{old}-json.log"));
    if log.exists() {
        let to = host.docker.join("containers").join(&id);
        let to = to.join(format!("{id}-json.log"));
        take_place(&log, &to)?;
    }
    tree::remove(&folder)?;
    Ok(id)
}

/// Gives a new volume or container its content.
fn give(here: &Path, place: &Source) -> Result<()> {
    if place.form == Form::Plain && place.owners.is_none() {
        return take_place(here, &place.folder);
    }
    place.fill(here)?;
    discard(here, &place.folder)
}

/// Removes the original once its copy is on disk. It is renamed first, so that a run after a crash finds all of it or
/// nothing.
fn discard(copied: &Path, copy: &Path) -> Result<()> {
    copies::sync(copy)?;
    let gone = logs::with(copied, ".given");
    tree::remove(&gone)?;
    fs::rename(copied, &gone).map_err(FileError::on("move", copied))?;
    tree::remove(&gone)
}

/// Replaces a new file or folder with this one. dockerd is running, and its data root may be a separate mount.
fn take_place(from: &Path, to: &Path) -> Result<()> {
    tree::remove(to)?;
    match fs::rename(from, to) {
        Err(error) if error.kind() == ErrorKind::CrossesDevices => {
            tree::link(from, to)?;
            discard(from, to)
        }
        moved => Ok(moved.map_err(FileError::on("move", from))?),
    }
}

fn subnets(network: &Value) -> BTreeSet<&str> {
    let pools = each(&network["IPAM"]["Config"]);
    pools.map(|pool| text(pool, "Subnet")).collect()
}
