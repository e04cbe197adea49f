//! The files of a result for the client: `--output type=local` and `type=tar`.

use std::path::PathBuf;

use skep_image::archive::Writer;
use skep_image::pipe;
use skep_image::tree::TempTree;
use tokio::io::AsyncWriteExt;

use super::{Attributes, Exporter};
use crate::BuildError;
use crate::exec::blocking;
use crate::files::{LayerWriter, Selection, date_all};
use crate::plan::SourceFiles;

impl Exporter<'_> {
    pub(super) async fn folder(&self, number: usize) -> Result<Attributes, BuildError> {
        let report = self
            .build
            .reporter
            .internal("folder export", "exporting to client directory");
        let sent = async {
            let files = self.files().await?;
            let sent = self.build.client.send_folder(number, files.path()).await;
            sent.map_err(BuildError::client("failed to send files"))?;
            report.part("copying files");
            Ok::<_, BuildError>(Attributes::new())
        };
        let sent = sent.await;
        report.finish(sent)
    }

    pub(super) async fn tar(&self, number: usize) -> Result<Attributes, BuildError> {
        let report = self
            .build
            .reporter
            .internal("archive export", "exporting to client tarball");
        let sent = async {
            let files = self.files().await?;
            let (dir, epoch) = (files.path().to_owned(), self.build.options.epoch);
            let write = move |to| {
                let mut tar = Writer::new(to).with_newest(epoch);
                tar.append_layer(&dir, &|_| false)?;
                tar.finish()
            };
            let fail = BuildError::io("send", "the archive");
            let mut archive = pipe::fill(write).map_err(BuildError::io("open", "a pipe"))?;
            let file = self.build.client.send_file(number).await;
            let mut file = file.map_err(BuildError::client("failed to send the archive"))?;
            match tokio::io::copy(&mut archive, &mut file).await {
                Ok(_) => file.shutdown().await.map_err(fail)?,
                Err(error) => return Err(fail(error)),
            }
            report.part("sending tarball");
            Ok::<_, BuildError>(Attributes::new())
        };
        let sent = sent.await;
        report.finish(sent)
    }

    /// All files in one directory; of several platforms, a directory each. A build with a time of its own
    /// (`SOURCE_DATE_EPOCH`) gives it to all of them.
    async fn files(&self) -> Result<TempTree, BuildError> {
        let scratch = self.build.cache.scratch()?;
        for target in &self.targets {
            let dir: PathBuf = match self.targets.len() {
                1 => scratch.path().to_owned(),
                _ => {
                    let name = target.image.platform.to_string().replace('/', "_");
                    let dir = scratch.path().join(name);
                    std::fs::create_dir(&dir).map_err(BuildError::io("create", &dir))?;
                    dir
                }
            };
            let (tree, platform_dir) = (target.tree.clone(), dir.clone());
            let epoch = self.build.options.epoch;
            let gather = move || {
                let whole = SourceFiles {
                    path: "/".to_owned(),
                    ..SourceFiles::default()
                };
                let selection = Selection::find(&tree.root(), &whole)?;
                let mut writer = LayerWriter::new(&dir, Vec::new());
                // A link to a file of the cache has that file's time.
                if epoch.is_none() {
                    writer = writer.with_links();
                }
                for found in selection.found() {
                    writer.copy(&selection, found, "/", &|| false)?;
                }
                writer.finish()?;
                epoch.map_or(Ok(()), |epoch| date_all(&dir, epoch))
            };
            blocking(gather).await?;
            self.add_files(target, &platform_dir).await?;
        }
        Ok(scratch)
    }
}
