//! Ends the writing to a volume's image, whatever state an earlier daemon has left it in.

use skep_runtime::device_mount::is_mounted;
use skep_runtime::image_disk::{
    self,
    watchdog::{self, Watchdog},
};
use tracing::{error, warn};

use super::volume::Volume;
use super::{flushing, receiver};

/// Ends all writing to the volume, and logs a failure. Returns whether it worked. The caller unmounts in either case.
pub(super) fn fence(volume: &Volume) -> bool {
    let data = volume.place.data();
    match watchdog::fence(&data) {
        Err(error) if is_mounted(&data) => {
            error!(volume.name = %volume.name, %error, "fencing of a replicated volume failed, its task may still write");
            false
        }
        Ok(()) | Err(_) => true,
    }
}

/// Makes sure that nothing writes to the image, whatever has it open. There must be no `Primary`.
pub(super) fn unmount(volume: &Volume) -> Result<(), String> {
    let (image, data) = (volume.place.image(), volume.place.data());
    if is_mounted(&data) {
        if !volume.place.users().is_empty() {
            fence(volume);
        }
        flushing::release(volume);
        match image_disk::unmount(&image, &data) {
            Err(error) if !error.is_of_last_writes() => return Err(error.to_string()),
            _ => {}
        }
    } else if image.exists() {
        image_disk::end_others(&image).map_err(|error| error.to_string())?;
    }
    if volume.mirror_socket().exists() && image.exists() {
        image_disk::mirror_process::stop(&image).map_err(|error| error.to_string())?;
        let _ = std::fs::remove_file(volume.mirror_socket());
    }
    volume.state.lock().flushes.mirror = None;
    release_watchdog(volume)
}

/// Readies the image for a change that is not tracked, after which the replicas are compared with it. There must be no
/// `Primary`.
pub(super) fn take_offline(volume: &Volume) -> Result<(), String> {
    if !volume.place.is_placed() {
        return Ok(());
    }
    unmount(volume)?;
    let _files = volume.files.lock();
    receiver::open(volume).map_err(|error| error.to_string())?;
    volume.become_original()
}

/// For a volume that is not mounted.
pub(super) fn release_watchdog(volume: &Volume) -> Result<(), String> {
    let (socket, watchdog) = (
        volume.watchdog_socket(),
        volume.state.lock().watchdog.take(),
    );
    if let Some(watchdog) = watchdog.or_else(|| Watchdog::find(&socket, &volume.place.data())) {
        let released = watchdog.release();
        if released.map_err(|error| format!("its watchdog does not exit: {error}"))? {
            warn!(volume.name = %volume.name, "fencing process of a replicated volume did not respond, and was killed");
        }
    }
    let _ = std::fs::remove_file(socket);
    Ok(())
}
