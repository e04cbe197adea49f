//! What tells the daemons of one host apart.

use crate::config::EngineConfig;
use crate::error::Result;

/// This daemon's short name in the kernel, the same after each restart.
pub(crate) fn name(config: &EngineConfig) -> Result<String> {
    let path = config.data_root.join("instance");
    if let Ok(name) = std::fs::read_to_string(&path) {
        let name = name.trim();
        if (4..=8).contains(&name.len()) && name.chars().all(|c| c.is_ascii_alphanumeric()) {
            return Ok(name.to_owned());
        }
    }
    let name: String = skep_objects::ids::new_id().chars().take(6).collect();
    crate::disk::write_atomically(&path, name.as_bytes(), true)?;
    Ok(name)
}
