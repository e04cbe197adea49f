//! Tells the image store which images the containers use.

use std::sync::Arc;

use skep_image::{ImageUser, ImageUsers};

use crate::container::Containers;
use crate::record::{Record, RunState};

pub(crate) struct ContainerImageUsers(pub Arc<Containers>);

impl ImageUsers for ContainerImageUsers {
    fn image_users(&self) -> Vec<ImageUser> {
        let users = |record: &Record, state: &RunState| {
            let images = std::iter::once(&record.image_id).chain(record.mounted_images());
            let user = |image: &String| ImageUser {
                container: record.id.clone(),
                image: image.clone(),
                running: state.running,
            };
            images.map(user).collect::<Vec<_>>()
        };
        let containers = self.0.all();
        let of_each = containers.iter().map(|container| container.with(users));
        of_each.flatten().collect()
    }
}
