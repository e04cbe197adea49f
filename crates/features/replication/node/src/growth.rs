//! Grows the primary's image to the volume's size, between two tasks. The replicas follow with the next round.

use skep_runtime::image_disk;
use tracing::info;

use super::primary::Primary;
use super::unmounting;
use super::volume::Volume;

#[derive(Default)]
pub(super) struct Growth {
    /// The size that the image is known to have.
    reached: Option<u64>,
    /// Why the volume keeps its old size.
    pub problem: Option<String>,
}

impl Growth {
    /// Returns whether the image has to grow and is still in use. No new task may start then.
    pub fn step(&mut self, volume: &Volume, primary: &mut Option<Primary>) -> Result<bool, String> {
        let (place, image) = (&volume.place, volume.place.image());
        self.problem = None;
        let size = volume.options().size.filter(|it| self.reached != Some(*it));
        let (Some(size), Ok(file)) = (size, image.metadata()) else {
            return Ok(false);
        };
        if image_disk::can_grow_to(&image, size).map_err(|error| error.to_string())? {
            if !volume.has_space(size.saturating_sub(file.len())) {
                self.problem = Some("its disk has no space for the new size".to_owned());
                return Ok(false);
            }
            place.set_gate(Err(GROWING.to_owned()));
            if !place.users().is_empty() {
                return Ok(true);
            }
            *primary = None;
            unmounting::take_offline(volume)?;
            place.grow(size).map_err(|error| error.to_string())?;
            info!(volume.name = %volume.name, bytes = size, "replicated volume grown");
        }
        self.reached = Some(size);
        Ok(false)
    }
}

pub(super) const GROWING: &str = "it grows as soon as it is unused";
