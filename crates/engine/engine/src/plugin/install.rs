//! Transfers plugins to and from this host: `install`, `create` and `push`.

use std::io::Read;
use std::path::Path;

use skep_image::archive::apply_tree;
use skep_image::compression::decompressed;
use skep_image::tree::TempTree;
use skep_image::{PLUGIN_ROOT, PluginImage, Progress, RegistryAuth};
use skep_objects::ErrorKind;
use skep_objects::api::decode::from_json;
use skep_objects::api::plugin::{Plugin, PluginConfig, PluginPrivilege, PluginRootfs};
use skep_objects::ids::new_hex_id;
use skep_objects::reference::Reference;

use super::record::Record;
use super::{IMAGE_PREFIX, ManagedPlugins, privileges, settings};
use crate::background::blocking;
use crate::error::{EngineError, Result};
use crate::paths;

const CONFIG: &str = "config.json";

/// What is to be installed, or what a plugin is to become.
#[derive(Debug, Clone)]
pub struct PluginRequest {
    pub remote: Reference,
    pub auth: RegistryAuth,
    /// The privileges that the user granted: exactly those that the plugin requests.
    pub privileges: Vec<PluginPrivilege>,
    /// `NAME=value` each, over those of the config; for services.
    pub env: Vec<String>,
    /// The service that installs it; empty if a user does.
    pub service_id: String,
}

impl ManagedPlugins {
    /// The rights that a plugin in a registry asks for.
    pub async fn privileges(
        &self,
        remote: &Reference,
        auth: &RegistryAuth,
    ) -> Result<Vec<PluginPrivilege>> {
        let config = self.0.images.plugin_config(remote, auth).await?;
        Ok(privileges::of(&read_config(&config)?))
    }

    /// Installs a plugin from a registry, disabled, by the name that it is to have here.
    pub async fn install(
        &self,
        name: &Reference,
        request: PluginRequest,
        progress: &Progress,
    ) -> Result<()> {
        let name = self.free_name(name)?;
        let folder = self.new_folder()?;
        let new = new_image(folder.path())?;
        let (config, image) = self.pull(&request, new.path(), progress).await?;
        let settings = settings::with_env(&config, &request.env);
        let plugin = Plugin {
            id: new_hex_id(),
            name,
            plugin_reference: request.remote.or_latest().to_string(),
            settings,
            config,
            enabled: false,
        };
        let record = Record {
            plugin,
            image: kept(new),
            manifest: image.manifest,
            service_id: request.service_id,
            ..Record::default()
        };
        self.keep(folder, record)
    }

    pub(super) async fn pull(
        &self,
        request: &PluginRequest,
        folder: &Path,
        progress: &Progress,
    ) -> Result<(PluginConfig, PluginImage)> {
        let (remote, auth) = (&request.remote, &request.auth);
        let images = &self.0.images;
        let config = read_config(&images.plugin_config(remote, auth).await?)?;
        privileges::check(&config, &request.privileges)?;
        let image = images.pull_plugin(remote, auth, folder, progress).await?;
        // The name may resolve to another image by now.
        let config = read_config(&image.config)?;
        privileges::check(&config, &request.privileges)?;
        let name = remote.clone().or_latest().familiar();
        let attributes = [("name".to_owned(), name.clone())].into();
        self.0.events.publish("plugin", "pull", &name, attributes);
        Ok((config, image))
    }

    /// Makes a plugin of an archive with its `config.json` and `rootfs`. Blocks on the stream.
    pub async fn create(
        &self,
        name: &Reference,
        archive: impl Read + Send + 'static,
    ) -> Result<()> {
        let name = self.free_name(name)?;
        let folder = self.new_folder()?;
        let make = move || {
            let new = new_image(folder.path())?;
            let (config, image) = read_context(new.path(), archive)?;
            Ok::<_, EngineError>((folder, kept(new), config, image))
        };
        let (folder, new, config, image) = blocking(make).await??;
        let plugin = Plugin {
            id: new_hex_id(),
            plugin_reference: name.clone(),
            name,
            settings: settings::initial(&config),
            config,
            enabled: false,
        };
        let record = Record {
            plugin: plugin.clone(),
            image: new,
            manifest: image.manifest,
            ..Record::default()
        };
        self.keep(folder, record)?;
        self.publish("create", &plugin);
        Ok(())
    }

    /// Sends a plugin to the registry that its name leads to.
    pub async fn push(
        &self,
        reference: &str,
        auth: &RegistryAuth,
        progress: &Progress,
    ) -> Result<()> {
        let entry = self.find(reference)?;
        let _turn = entry.operation.lock().await;
        let record = entry.record();
        let target = Reference::parse(&record.plugin.name)
            .map_err(|error| EngineError::invalid(error.to_string()))?;
        let folder = entry.folder.join(&record.image);
        let image = (folder.as_path(), record.manifest.as_str());
        let images = &self.0.images;
        Ok(images.push_plugin(&target, auth, image, progress).await?)
    }

    /// The name as lists have it, refused if a plugin has it.
    fn free_name(&self, name: &Reference) -> Result<String> {
        if name.digest().is_some() {
            let why = "canonical references are not permitted";
            return Err(EngineError::invalid(why));
        }
        let name = name.clone().or_latest().familiar();
        let all = self.0.all.lock();
        match all.values().any(|entry| entry.name() == name) {
            true => Err(EngineError::conflict(format!(
                "plugin {name} already exists"
            ))),
            false => Ok(name),
        }
    }

    /// A folder that is removed unless it is kept.
    fn new_folder(&self) -> Result<TempTree> {
        let root = &self.0.root;
        std::fs::create_dir_all(root).map_err(EngineError::io("create", root))?;
        let folder = TempTree::create(root, "new-");
        folder.map_err(EngineError::io("create a folder in", root))
    }

    /// Makes a plugin of a folder that has its image.
    fn keep(&self, folder: TempTree, record: Record) -> Result<()> {
        record.save(folder.path())?;
        let place = self.0.root.join(&record.plugin.id);
        std::fs::rename(folder.path(), &place).map_err(EngineError::io("rename", &place))?;
        // It has its final name now: nothing is left to remove.
        let _ = folder.keep();
        let kept = skep_files::sync_folder(&self.0.root)
            .map_err(EngineError::io("sync", &self.0.root))
            .and_then(|()| self.add(record));
        kept.inspect_err(|_| {
            let _ = skep_image::tree::remove_all(&place);
        })
    }
}

/// A folder for an image, which is removed unless it is kept.
pub(super) fn new_image(folder: &Path) -> Result<TempTree> {
    let image = TempTree::create(folder, IMAGE_PREFIX);
    image.map_err(EngineError::io("create a folder in", folder))
}

/// Keeps an image's folder; gives its name.
pub(super) fn kept(image: TempTree) -> String {
    let path = image.keep();
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

fn read_config(json: &[u8]) -> Result<PluginConfig> {
    let config: PluginConfig = from_json(json)
        .map_err(|error| EngineError::invalid(format!("failed to parse config: {error}")))?;
    let socket = &config.interface.socket;
    if !socket.is_empty() && !paths::is_local(socket) {
        let why = format!("the socket of the plugin is not in its directory: {socket:?}");
        return Err(EngineError::invalid(why));
    }
    Ok(config)
}

/// Unpacks what a client sent, and makes the image of it in `folder`.
fn read_context(folder: &Path, archive: impl Read) -> Result<(PluginConfig, PluginImage)> {
    let unreadable = |error: &dyn std::fmt::Display| {
        let why = format!("failed to read from tar: {error}");
        EngineError::refused(ErrorKind::Internal, why)
    };
    // Other files in the client's archive must not mix with the files created here.
    let context = TempTree::create(folder, "context-");
    let context = context.map_err(EngineError::io("create a folder in", folder))?;
    let archive = decompressed(archive).map_err(|error| unreadable(&error))?;
    apply_tree(context.path(), archive).map_err(|error| unreadable(&error))?;
    let (root, config) = (
        context.path().join(PLUGIN_ROOT),
        context.path().join(CONFIG),
    );
    // A link would lead to files of the host.
    let found = |path: &Path| std::fs::symlink_metadata(path);
    if !found(&root).is_ok_and(|root| root.is_dir()) {
        return Err(unreadable(&"no rootfs found"));
    }
    if !found(&config).is_ok_and(|config| config.is_file()) {
        let why = "config not found";
        return Err(EngineError::refused(ErrorKind::Internal, why));
    }
    let json = std::fs::read(&config).map_err(EngineError::io("read", config))?;
    let mut config = read_config(&json)?;
    let place = folder.join(PLUGIN_ROOT);
    std::fs::rename(&root, &place).map_err(EngineError::io("rename", root))?;
    skep_objects::ENGINE_VERSION.clone_into(&mut config.docker_version);
    let image = PluginImage::pack(folder, |diff_id| {
        config.rootfs = Some(PluginRootfs {
            diff_ids: Some(vec![diff_id]),
            kind: "layers".to_owned(),
        });
        serde_json::to_vec(&config).unwrap_or_default()
    })?;
    Ok((config, image))
}
