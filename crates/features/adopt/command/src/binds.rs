//! [`Bind`]: host paths that an engine's containers and volumes mount.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde_json::Value;
use skep_files::FileError;

use crate::error::{AdoptError, Result};
use crate::host::Api;

#[derive(Debug, Clone)]
pub(crate) struct Bind {
    /// `container NAME` or `volume NAME`.
    pub user: String,
    pub source: PathBuf,
}

/// Of all containers, also stopped ones and those of tasks, and of volumes with a path as their `device`.
pub(crate) fn all(engine: &Api) -> Result<Vec<Bind>> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let request = "/containers/json?all=1";
    let containers = engine.get(request)?;
    let containers = containers.as_array().ok_or_else(|| AdoptError::Api {
        request: request.to_owned(),
        why: "the response is not a list".to_owned(),
    })?;
    let mut binds = Vec::new();
    for container in containers {
        // The others are aliases of links, such as `/web/db`.
        let names = container["Names"].as_array().into_iter().flatten();
        let name = names.map(text).min_by_key(|it| it.matches('/').count());
        let name = name.unwrap_or_else(|| text(&container["Id"]));
        let mounts = container["Mounts"].as_array().into_iter().flatten();
        binds.extend(mounts.filter(|it| it["Type"] == "bind").map(|mount| Bind {
            user: format!("container {}", name.trim_start_matches('/')),
            source: text(&mount["Source"]).into(),
        }));
    }
    let volumes = engine.get("/volumes")?;
    let volumes = volumes["Volumes"].as_array().into_iter().flatten();
    binds.extend(volumes.map(|volume| Bind {
        user: format!("volume {}", text(&volume["Name"])),
        source: text(&volume["Options"]["device"]).into(),
    }));
    binds.retain(|bind| bind.source.is_absolute());
    Ok(binds)
}

/// The path with symbolic links resolved, as far as it exists.
pub(crate) fn resolve(path: &Path) -> Result<PathBuf> {
    let missing = [ErrorKind::NotFound, ErrorKind::NotADirectory];
    for above in path.ancestors() {
        match above.canonicalize() {
            Ok(mut real) => {
                real.extend(path.iter().skip(above.iter().count()));
                return Ok(real);
            }
            Err(error) if missing.contains(&error.kind()) => {}
            Err(error) => return Err(FileError::on("resolve", above)(error).into()),
        }
    }
    Ok(path.to_owned())
}
