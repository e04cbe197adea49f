//! Which paths of a data root dockerd creates. The directory may hold the user's files too, even in `volumes`, `containers`
//! or `tmp`, so a name at the top proves nothing.

use std::path::Path;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// dockerd, with everything below it.
    Dockerd,
    /// A directory of dockerd's that may contain other files.
    Mixed,
    /// Not known to be dockerd's.
    Other,
}

/// Paths as dockerd 20.10 to 28 creates them. `|` separates alternatives of a component, `*` ends a prefix, `ID` is a
/// generated id, and `LAYER` the name of a layer. A pattern that ends with `/` is a directory without known entries.
///
/// Volumes are not listed: only the journal says which of them have moved. A plugin may keep its volumes in
/// `propagated-mount`.
const PATTERNS: [&str; 23] = [
    "builder/fscache.db",
    "buildkit/cache.db|containerdmeta.db|history.db|history_c8d.db|metadata.db|metadata_v2.db|snapshots.db|workerid",
    "buildkit/content|executor|net|containerd-*",
    "containerd/daemon/io.containerd.*|tmpmounts",
    "containers/ID",
    "engine-id|nuke-graph-directory.sh|skep-adopt|swarm.returned",
    "image/overlay2|overlay|overlayfs|fuse-overlayfs|btrfs|vfs|zfs|aufs|devicemapper/distribution|imagedb|layerdb|repositories.json",
    "overlay2|overlay|fuse-overlayfs/LAYER|l|backingFsBlockDev",
    "btrfs/subvolumes|quotas/LAYER",
    "vfs/dir/LAYER",
    "vfs|volumes/backingFsBlockDev",
    "rootfs/overlayfs/ID",
    "network/files/local-kv.db|hosts|resolv.conf|resolv.conf.hash",
    "network/files/lb_*|ingress_sbox|ingress-sbox|ID/hosts|resolv.conf|resolv.conf.hash",
    "plugins/ID/config.json|rootfs",
    "plugins/ID/propagated-mount/",
    "plugins/storage/blobs|ingest",
    "plugins/tmp/",
    "runtimes|trust/",
    "swarm/docker-state.json|state.json",
    "swarm/certificates|raft|worker/swarm-node.*|swarm-root-ca.*|snap-v3-encrypted*|wal-v3-encrypted*|tasks.db",
    "tmp/docker-builder*|docker-export-*|docker-import-*|buildkit-mount*|GetImageBlob*",
    "volumes/metadata.db",
];

/// The origin of a path, given relative to the data root.
pub(crate) fn origin(path: &Path) -> Origin {
    let mut origin = Origin::Other;
    for pattern in PATTERNS {
        let mut pairs = pattern.split('/').zip(path);
        if pairs.all(|(part, name)| name.to_str().is_some_and(|name| matches(part, name))) {
            if path.iter().count() >= pattern.split('/').count() {
                return Origin::Dockerd;
            }
            origin = Origin::Mixed;
        }
    }
    origin
}

fn matches(part: &str, name: &str) -> bool {
    part.split('|').any(|one| match one.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None if one == "ID" => is_number(name, 64, 16),
        None if one == "LAYER" => is_layer(name),
        None => name == one,
    })
}

/// BuildKit names its layers with 25 digits in base 36.
fn is_layer(name: &str) -> bool {
    is_number(name.strip_suffix("-init").unwrap_or(name), 64, 16) || is_number(name, 25, 36)
}

fn is_number(name: &str, digits: usize, radix: u32) -> bool {
    let is_digit = |it: char| it.is_digit(radix) && !it.is_uppercase();
    name.len() == digits && name.chars().all(is_digit)
}
