//! Exports attestations: attached to an image, or as files among the others.

use std::fs;
use std::path::Path;

use digest_io::IoWrapper;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{Exporter, Output, OutputKind, Target};
use crate::BuildError;
use crate::attestations::{scan_results, statement};
use crate::exec::blocking;

/// A statement that has no subjects yet.
struct Claim {
    kind: String,
    file: String,
    predicate: Value,
}

impl Exporter<'_> {
    /// Statements about an image for an export; none if those that it has stay.
    pub(super) async fn statements(
        &self,
        target: &Target,
        output: &Output,
    ) -> Result<Option<Vec<Value>>, BuildError> {
        let provenance = self.attestations.provenance.as_ref();
        let is_default = provenance.is_some_and(|options| options.is_inline_only);
        // Clients ask for the shortest provenance with each build, also of images that never leave this host. It
        // is made for those that are exported.
        let travels = output.is_pushed || output.kind == OutputKind::OciArchive;
        if is_default && !travels && self.attestations.scanner.is_none() {
            return Ok(None);
        }
        let claims = self.claims(target, false).await?.into_iter();
        let platform = &target.image.platform;
        let statements =
            claims.map(|claim| statement(&claim.kind, &claim.predicate, &output.names, platform));
        Ok(Some(statements.collect()))
    }

    async fn claims(&self, target: &Target, are_files: bool) -> Result<Vec<Claim>, BuildError> {
        let mut claims = Vec::new();
        if let Some((_, tree)) = target.scan.clone() {
            let found = blocking(move || scan_results(&tree)).await?.into_iter();
            claims.extend(found.map(|(kind, file, predicate)| Claim {
                kind,
                file,
                predicate,
            }));
        }
        let options = self.attestations.provenance.as_ref();
        if let Some(options) = options.filter(|options| !(are_files && options.is_inline_only)) {
            let source = (&*self.build.dockerfile.0, &*self.build.dockerfile.1);
            let graph = &self.build.graph;
            let node = target.image.node;
            let all = target.scan.as_ref().map_or(node, |(scan, _)| *scan);
            let (kind, predicate) = self
                .provenance
                .predicate(options, graph, (node, all), source);
            claims.push(Claim {
                kind: kind.to_owned(),
                file: options.file.clone(),
                predicate,
            });
        }
        Ok(claims)
    }

    /// Writes statements about the files in a folder beside them.
    pub(super) async fn add_files(&self, target: &Target, dir: &Path) -> Result<(), BuildError> {
        let claims = self.claims(target, true).await?;
        if claims.is_empty() {
            return Ok(());
        }
        let dir = dir.to_owned();
        blocking(move || {
            let mut subjects = Vec::new();
            measure(&dir, Path::new(""), &mut subjects)?;
            for claim in claims {
                let mut statement = statement(
                    &claim.kind,
                    &claim.predicate,
                    &[],
                    &skep_objects::platform::Platform::host(),
                );
                statement["subject"] = json!(subjects);
                let name = Path::new(&claim.file).file_name();
                let path = dir.join(name.unwrap_or_default());
                let text = serde_json::to_vec_pretty(&statement)
                    .map_err(|error| BuildError::Invalid(error.to_string()))?;
                fs::write(&path, text).map_err(BuildError::io("write", path))?;
            }
            Ok(())
        })
        .await
    }
}

/// Names and digests of all files below a folder, in order.
fn measure(root: &Path, below: &Path, subjects: &mut Vec<Value>) -> Result<(), BuildError> {
    let dir = root.join(below);
    let entries = fs::read_dir(&dir).map_err(BuildError::io("list", &dir))?;
    let mut entries: Vec<_> = entries.flatten().collect();
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let path = below.join(entry.file_name());
        let kind = entry.file_type();
        let kind = kind.map_err(BuildError::io("look at", entry.path()))?;
        if kind.is_dir() {
            measure(root, &path, subjects)?;
        } else if kind.is_file() {
            let mut hash = IoWrapper(Sha256::new());
            let file = fs::File::open(entry.path());
            let copied = file.and_then(|mut file| std::io::copy(&mut file, &mut hash));
            copied.map_err(BuildError::io("read", entry.path()))?;
            let digest = hex::encode(hash.0.finalize());
            subjects.push(json!({"name": path.to_string_lossy(), "digest": {"sha256": digest}}));
        }
    }
    Ok(())
}
