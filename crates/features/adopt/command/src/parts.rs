//! [`Parts`]: all parts of a migration, and their common dry run.

use skep_files::FileError;

use crate::containers::Containers;
use crate::copies;
use crate::error::Result;
use crate::finding::Finding;
use crate::host::Host;
use crate::images::Images;
use crate::meter::size;
use crate::part::Part;
use crate::purge::purged_with_docker;
use crate::swarm::Swarm;

/// Prints a progress message.
pub(crate) type Report = fn(&str);

/// All parts of a migration, in order.
pub(crate) struct Parts {
    pub images: Images,
    pub swarm: Swarm,
    pub containers: Containers,
}

impl Parts {
    pub fn new(report: Report) -> Self {
        Self {
            images: Images::reporting(report),
            swarm: Swarm::reporting(report),
            containers: Containers::reporting(report),
        }
    }

    pub fn all(&mut self) -> [&mut dyn Part; 3] {
        [&mut self.images, &mut self.swarm, &mut self.containers]
    }

    /// Reports what is migrated and what is not.
    pub fn survey(&mut self, host: &Host) -> Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for part in self.all() {
            findings.extend(part.survey(host)?);
        }
        findings.extend(lacking_space(host, &findings)?);
        findings.extend(purged_data_root(host));
        findings.extend(
            crate::mounts::unstable_in(&host.docker)?
                .as_deref()
                .map(unstable_mount),
        );
        findings.sort_by_key(|finding| finding.verdict);
        Ok(findings)
    }
}

fn unstable_mount(point: &std::path::Path) -> Finding {
    Finding::blocker(
        format!(
            "{} would have other files during the migration, which removes the bind mount of the data root onto itself.",
            point.display()
        ),
        "Stop Docker, unmount that bind mount, mount the disk with the files again, run `mount --make-rshared /`, and start Docker",
    )
}

/// A data root that is deleted with Docker's packages is a blocker.
fn purged_data_root(host: &Host) -> Option<Finding> {
    let purged = purged_with_docker(&host.skep)?;
    Some(Finding::blocker(
        format!(
            "skep's data root {} is in {}, which is deleted when Docker's packages are purged.",
            host.skep.display(),
            purged.display()
        ),
        "Set \"data-root\" in /etc/skep/daemon.json to a directory outside of it, and restart skep. skep's current data \
         stays in the old directory",
    ))
}

/// A blocker if the data to copy does not fit.
fn lacking_space(host: &Host, findings: &[Finding]) -> Result<Option<Finding>> {
    let wanted: u64 = findings.iter().map(|it| it.copied_bytes).sum();
    let root = &host.skep;
    let disk = rustix::fs::statvfs(root).map_err(FileError::on("stat", root))?;
    // What a killed migration has copied is not copied again.
    let free = disk.f_bavail * disk.f_frsize + copies::bytes(&host.copies())?;
    Ok((wanted > free).then(|| {
        Finding::blocker(
            format!(
                "Not enough space: {} must be copied, and {} has {} free.",
                size(wanted),
                root.display(),
                size(free)
            ),
            "Free up space, or move skep's data with \"data-root\" in /etc/skep/daemon.json",
        )
    }))
}
