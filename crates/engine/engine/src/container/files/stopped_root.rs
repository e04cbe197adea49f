//! Makes the mounts of a stopped container visible to `docker cp`, so that a copy to `/data` ends up in
//! the volume that is mounted there, even before the first start.
//!
//! The thread that works on the root makes these mounts in its own mount namespace. They disappear with
//! the thread. Volumes of plugins and those with a device are mounted on the host for as long as it works.

use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use rustix::fs::CWD;
use rustix::mount::{MoveMountFlags, OpenTreeFlags, move_mount, open_tree};
use skep_image::layered_root::LayeredRoot;
use skep_objects::ids::new_hex_id;

use crate::container::files::Files;
use crate::container::files::etc_files::NAME_FILES;
use crate::container::files::rootfs::RootView;
use crate::container::{Container, shared_namespace};
use crate::error::{EngineError, Result};
use crate::paths;
use crate::record::MountRecord;
use crate::volume::Volumes;
use crate::volume_content::VolumeContent;

#[derive(Debug, Clone)]
enum Source {
    Path(PathBuf),
    /// A volume by its name. It has a path only while it is mounted.
    Volume(Volumes, String),
}

/// A volume, or a directory or file of the host, and where the container has it mounted.
#[derive(Debug, Clone)]
pub(crate) struct BoundPath {
    source: Source,
    /// The path within the source.
    subpath: String,
    target: String,
    is_read_only: bool,
    /// One of the engine's own files, which the image may leave no place for.
    is_own: bool,
}

/// A mount whose source is available on the host until this is dropped. Dropping may block.
pub(in crate::container) struct OpenSource<'a> {
    path: PathBuf,
    bound: &'a BoundPath,
    _volume: Option<VolumeContent>,
}

impl BoundPath {
    /// Mounts the source if it is a volume that needs it. Blocks. A thread with a mount namespace of its own
    /// sees only what was mounted before it got that namespace.
    pub(in crate::container) fn open(&self) -> Result<OpenSource<'_>> {
        let (path, volume) = match &self.source {
            Source::Path(path) => (path.clone(), None),
            Source::Volume(volumes, name) => {
                // Not the container's id: the container may start or end meanwhile, with a mount of its own.
                let content = volumes.open_content(name, &new_hex_id())?;
                (content.path().to_owned(), Some(content))
            }
        };
        Ok(OpenSource {
            path,
            bound: self,
            _volume: volume,
        })
    }
}

impl Files {
    /// Returns the root of a stopped container for reading, with its mounts.
    pub(in crate::container) fn stopped_root_view(
        &self,
        container: &Container,
    ) -> Result<RootView> {
        let root = RootView::ReadOnly(self.images.root_layers(container)?);
        Ok(self.with_bound(container, root))
    }

    /// `root` with what is mounted in it.
    pub(in crate::container) fn with_bound(
        &self,
        container: &Container,
        root: RootView,
    ) -> RootView {
        let mounts = container.with(|record, _| record.mounts.clone());
        let mut bound: Vec<_> = mounts
            .iter()
            .filter_map(|mount| self.bound(mount))
            .collect();
        let own = self.own_files(container).into_iter();
        let is_taken = |own: &BoundPath| mounts.iter().any(|it| it.point.destination == own.target);
        bound.extend(own.filter(|own| !is_taken(own)));
        match bound.is_empty() {
            true => root,
            false => RootView::WithMounts(Box::new(root), bound),
        }
    }

    /// The name resolution files of the last run.
    fn own_files(&self, container: &Container) -> Vec<BoundPath> {
        let (donor, is_read_only) = container.with(|record, _| {
            let host = &record.host_config;
            let donor = shared_namespace(&host.network_mode).map(str::to_owned);
            (donor, host.readonly_rootfs)
        });
        let donor = donor.map(|donor| self.containers.find(&donor));
        let dir = match &donor {
            Some(Ok(donor)) => &donor.dir,
            Some(Err(_)) => return Vec::new(),
            None => &container.dir,
        };
        let file = |name: &str| BoundPath {
            source: Source::Path(dir.join(name)),
            subpath: String::new(),
            target: format!("/etc/{name}"),
            is_read_only,
            is_own: true,
        };
        let names = NAME_FILES.into_iter();
        names
            .filter(|name| dir.join(name).exists())
            .map(file)
            .collect()
    }

    /// Returns the host's side of a mount. A mount in memory has none while the container is stopped.
    fn bound(&self, mount: &MountRecord) -> Option<BoundPath> {
        let source = match mount.point.kind.as_str() {
            "bind" if mount.source.exists() => Source::Path(mount.source.clone()),
            "volume" => Source::Volume(self.volumes.clone(), mount.point.name.clone()),
            _ => return None,
        };
        Some(BoundPath {
            source,
            subpath: mount.subpath.clone(),
            target: mount.point.destination.clone(),
            is_read_only: !mount.point.rw,
            is_own: false,
        })
    }
}

/// A mount that is not attached to any directory yet.
pub(in crate::container) struct DetachedMount<'a> {
    tree: OwnedFd,
    bound: &'a BoundPath,
}

/// Opens the mount sources while they are still visible.
pub(in crate::container) fn detach<'a>(
    sources: &[OpenSource<'a>],
) -> Result<Vec<DetachedMount<'a>>> {
    let flags = OpenTreeFlags::OPEN_TREE_CLONE
        | OpenTreeFlags::OPEN_TREE_CLOEXEC
        | OpenTreeFlags::AT_EMPTY_PATH
        | OpenTreeFlags::AT_RECURSIVE;
    let mut mounts = Vec::with_capacity(sources.len());
    for OpenSource { path, bound, .. } in sources {
        let source = paths::open(path, &bound.subpath)?;
        let tree = open_tree(&source, "", flags).map_err(|error| EngineError::Io {
            doing: "bind",
            path: path.clone(),
            source: error.into(),
        })?;
        mounts.push(DetachedMount { tree, bound });
    }
    Ok(mounts)
}

/// Attaches the mounts below the thread's root. No link can lead out of it.
pub(in crate::container) fn attach(mounts: Vec<DetachedMount<'_>>) -> Result<()> {
    let mut read_only = Vec::new();
    for DetachedMount { tree, bound } in mounts {
        let target = Path::new(&bound.target);
        let fail = |doing: &'static str| EngineError::io(doing, target);
        let is_dir = rustix::fs::fstat(&tree)
            .map(|stat| rustix::fs::FileType::from_raw_mode(stat.st_mode).is_dir())
            .map_err(|error| fail("bind")(error.into()))?;
        let place = match make_place(target, is_dir) {
            Err(_) if bound.is_own => continue,
            made => made.map_err(fail("create"))?,
        };
        let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH;
        move_mount(&tree, "", CWD, &place, flags).map_err(|error| fail("mount")(error.into()))?;
        read_only.extend(bound.is_read_only.then_some(target));
    }
    // The outer mount is attached last, because the mount points inside it are created before that.
    for target in read_only {
        let flags = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY;
        mount(None::<&str>, target, None::<&str>, flags, None::<&str>)
            .map_err(|error| EngineError::io("make read-only", target)(error.into()))?;
    }
    Ok(())
}

/// Finds or creates the mount point, with the runtime's rules for links: a mount covers one at a name file, and follows all others.
fn make_place(target: &Path, is_dir: bool) -> std::io::Result<PathBuf> {
    let etc = Path::new("/etc");
    let is_name_file = NAME_FILES.iter().any(|name| etc.join(name) == target);
    let followed = LayeredRoot::new([PathBuf::from("/")]).follow(target, !is_name_file);
    let followed = followed.ok_or(rustix::io::Errno::LOOP)?;
    if followed.missing.as_os_str().is_empty() {
        return Ok(followed.found.path);
    }
    let place = followed.found.path.join(followed.missing);
    if is_dir {
        std::fs::create_dir_all(&place)?;
    } else {
        std::fs::create_dir_all(place.parent().unwrap_or(&place))?;
        std::fs::File::create(&place)?;
    }
    Ok(place)
}

/// Mounts a read-only root on which mount points can be created. What is written goes to memory.
pub(in crate::container) fn mount_with_places(layers: &str, scratch: &Path) -> Result<PathBuf> {
    let fail = |source: nix::Error| EngineError::Io {
        doing: "mount",
        path: scratch.to_owned(),
        source: source.into(),
    };
    let none = None::<&str>;
    mount(
        Some("tmpfs"),
        scratch,
        Some("tmpfs"),
        MsFlags::empty(),
        none,
    )
    .map_err(fail)?;
    let [upper, work, root] = ["upper", "work", "root"].map(|name| scratch.join(name));
    for dir in [&upper, &work, &root] {
        std::fs::create_dir(dir).map_err(EngineError::io("create", dir))?;
    }
    let options = format!(
        "lowerdir={layers},upperdir={},workdir={}",
        upper.display(),
        work.display()
    );
    let overlay = Some("overlay");
    mount(
        overlay,
        &root,
        overlay,
        MsFlags::empty(),
        Some(options.as_str()),
    )
    .map_err(fail)?;
    Ok(root)
}
