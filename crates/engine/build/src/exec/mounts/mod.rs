//! Prepares what a `RUN` sees beside its root.

mod prepared;

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use skep_dockerfile::CacheSharing;
use skep_engine::{InMemoryFile, StepSource};
use skep_image::layered_root::LayeredRoot;

use super::agent::AgentSocket;
use super::{Execution, Tree, blocking};
use crate::BuildError;
use crate::files::{LayerWriter, Selection};
use crate::plan::{MountStep, SourceFiles};
use prepared::{MountPoint, StepMounts};

struct CacheFiles<'a> {
    id: &'a str,
    from: Option<Tree>,
    /// The part that is mounted.
    source: &'a str,
    /// Mode, owner and group.
    access: Option<[u32; 3]>,
}

/// Copies a directory with its own attributes into an empty one.
fn fill(into: &Path, tree: &Tree, path: String) -> Result<(), BuildError> {
    let files = SourceFiles {
        path,
        ..SourceFiles::default()
    };
    let selection = Selection::find(&tree.root(), &files)?;
    let mut writer = LayerWriter::new(into, Vec::new());
    for found in selection.found() {
        writer.copy(&selection, found, "/", &|| false)?;
        let meta = fs::metadata(found.entry.top());
        let meta = meta.map_err(BuildError::io("look at", found.entry.top()))?;
        chown(into, Some(meta.uid()), Some(meta.gid())).map_err(BuildError::io("chown", into))?;
        fs::set_permissions(into, meta.permissions()).map_err(BuildError::io("chmod", into))?;
    }
    writer.finish()
}

impl Execution {
    pub(super) async fn prepare_mounts(
        &self,
        mounts: &[(String, MountStep)],
        inputs: &[Tree],
        scratch: &Path,
    ) -> Result<StepMounts, BuildError> {
        let mut ready = StepMounts::new(scratch)?;
        let root = inputs
            .first()
            .map(Tree::root)
            .unwrap_or_else(|| LayeredRoot::new([]));
        let tree = |input: usize| inputs.get(input).cloned().unwrap_or_default();
        for (target, mount) in mounts {
            let mut mount_point = MountPoint::Directory;
            match mount {
                MountStep::Bind {
                    input,
                    source,
                    is_writable,
                } => mount_point = ready.bind(target, &tree(*input), source, *is_writable)?,
                MountStep::Cache {
                    id,
                    input,
                    source,
                    sharing,
                    is_read_only,
                    access,
                } => {
                    let files = CacheFiles {
                        id,
                        from: input.map(tree),
                        source,
                        access: *access,
                    };
                    let path = self.cache_mount(&mut ready, files, *sharing).await?;
                    let is_writable = !is_read_only;
                    ready.add(target, StepSource::Path { path, is_writable });
                }
                MountStep::Tmpfs { max_bytes } => {
                    let most_bytes = *max_bytes;
                    ready.add(target, StepSource::Memory { most_bytes });
                    mount_point = MountPoint::Memory;
                }
                MountStep::Secret {
                    id,
                    variable,
                    is_required,
                    access,
                } => {
                    let secret = (id.as_str(), variable.as_str(), *is_required);
                    if !self.secret(&mut ready, secret, target, *access).await? {
                        continue;
                    }
                    mount_point = MountPoint::File;
                }
                MountStep::Ssh {
                    id,
                    is_required,
                    access,
                } => {
                    if !self
                        .agent(&mut ready, (id, *is_required), target, *access)
                        .await?
                    {
                        continue;
                    }
                    mount_point = MountPoint::File;
                }
                MountStep::Script(text) => {
                    let path = ready.new_path("script");
                    fs::write(&path, text).map_err(BuildError::io("write", &path))?;
                    fs::set_permissions(&path, fs::Permissions::from_mode(0o755))
                        .map_err(BuildError::io("chmod", &path))?;
                    let is_writable = false;
                    ready.add(target, StepSource::Path { path, is_writable });
                    // It is seen in the step's own `/dev`.
                    continue;
                }
            }
            ready.create_mount_point(&root, target, mount_point)?;
        }
        Ok(ready)
    }

    /// The directory of a cache mount. As in BuildKit, caches of one name are separate if their initial files
    /// or owners differ.
    async fn cache_mount(
        &self,
        ready: &mut StepMounts,
        files: CacheFiles<'_>,
        sharing: CacheSharing,
    ) -> Result<PathBuf, BuildError> {
        let mut id = match self.options.arguments.get("BUILDKIT_CACHE_MOUNT_NS") {
            Some(space) => format!("{space}/{}", files.id),
            None => files.id.to_owned(),
        };
        if let Some([mode, uid, gid]) = files.access {
            id = format!("{id}\0{mode:o} {uid}:{gid}");
        }
        if let Some(tree) = &files.from {
            id = format!("{id}\0{} {}", tree.name(), files.source);
        }
        let lease = self.cache.mount(&id, sharing).await?;
        let (data, is_new, access) = (lease.data.clone(), lease.is_new, files.access);
        ready.leases.push(Box::new(lease));
        if let Some(tree) = files.from {
            let (into, source) = (data.clone(), files.source.to_owned());
            if is_new {
                blocking(move || fill(&into, &tree, source)).await?;
            }
            return Ok(data);
        }
        if is_new {
            let [mode, uid, gid] = access.unwrap_or([0o755, 0, 0]);
            chown(&data, Some(uid), Some(gid)).map_err(BuildError::io("chown", &data))?;
            fs::set_permissions(&data, fs::Permissions::from_mode(mode))
                .map_err(BuildError::io("chmod", &data))?;
        }
        let part = LayeredRoot::new([data]).lookup(files.source);
        let missing = || format!("open {}: no such file or directory", files.source);
        part.ok_or_else(|| BuildError::NotFound(missing()))
    }

    /// Adds a secret; returns whether it is seen as a file.
    async fn secret(
        &self,
        ready: &mut StepMounts,
        (id, variable, is_required): (&str, &str, bool),
        target: &str,
        [mode, uid, gid]: [u32; 3],
    ) -> Result<bool, BuildError> {
        let secret = self.client.secret(id).await;
        let secret = secret.map_err(BuildError::client(format!("secret {id}")))?;
        if secret.is_none() && is_required {
            return Err(BuildError::NotFound(format!("secret {id}: not found")));
        }
        // A variable is there, and empty, also where the client has no such secret.
        if !variable.is_empty() {
            let value = String::from_utf8_lossy(secret.as_deref().unwrap_or_default());
            ready.secret_env.push(format!("{variable}={value}"));
        }
        let Some(bytes) = secret.filter(|_| !target.is_empty()) else {
            return Ok(false);
        };
        ready.files.push(InMemoryFile {
            path: target.to_owned(),
            uid,
            gid,
            mode,
            bytes: bytes.into(),
        });
        Ok(true)
    }

    /// Adds a socket to the client's SSH agent; returns whether the client has one.
    async fn agent(
        &self,
        ready: &mut StepMounts,
        (id, is_required): (&str, bool),
        target: &str,
        access: [u32; 3],
    ) -> Result<bool, BuildError> {
        // Programs get the path of the first, also where the client has no agent.
        let is_agent_socket = |pair: &String| pair.starts_with("SSH_AUTH_SOCK=");
        if !ready.env.iter().any(is_agent_socket) {
            ready.env.push(format!("SSH_AUTH_SOCK={target}"));
        }
        // A client without an agent says so at once.
        if let Err(error) = self.client.ssh_agent(id).await {
            return match is_required {
                true => Err(BuildError::client(format!("ssh agent {id}"))(error)),
                false => Ok(false),
            };
        }
        let client = self.client.clone();
        let socket = AgentSocket::open(client, id, &ready.scratch, ready.count, access)?;
        ready.count += 1;
        let path = socket.path.clone();
        let is_writable = true;
        ready.add(target, StepSource::Path { path, is_writable });
        ready.leases.push(Box::new(socket));
        Ok(true)
    }
}
