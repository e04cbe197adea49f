//! The content of a volume for users other than running containers: backups and `docker cp`.

use std::path::{Path, PathBuf};

use crate::error::Result;
use crate::volume::Volumes;

/// A volume's content. It is mounted, and the volume is not removed, until this is dropped. Dropping may block.
#[derive(Debug)]
pub struct VolumeContent {
    volumes: Volumes,
    name: String,
    user: String,
    path: PathBuf,
}

impl Volumes {
    /// Makes the content of a volume available. `user` is listed as its user. Blocks.
    ///
    /// # Errors
    /// There is no such volume, or it cannot be mounted.
    pub fn open_content(&self, name: &str, user: &str) -> Result<VolumeContent> {
        self.hold(name, user);
        match self.mount(name, user) {
            Ok(path) => Ok(VolumeContent {
                volumes: self.clone(),
                name: name.to_owned(),
                user: user.to_owned(),
                path,
            }),
            Err(error) => {
                self.release(name, user);
                Err(error)
            }
        }
    }
}

impl VolumeContent {
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The image file that is mounted at the path, for a volume of the driver `skep`.
    #[must_use]
    pub fn image(&self) -> Option<PathBuf> {
        let is_image = self.volumes.is_image(&self.name);
        is_image.then(|| self.volumes.image(&self.name))
    }
}

impl Drop for VolumeContent {
    fn drop(&mut self) {
        self.volumes.unmount(&self.name, &self.user);
        self.volumes.release(&self.name, &self.user);
    }
}
