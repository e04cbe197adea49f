//! An image as an archive for the client: `--output type=docker` and `type=oci`.

use skep_image::ImageHold;
use tokio::io::AsyncWriteExt;

use super::image::{StoredImages, attributes_of};
use super::{Attributes, Exporter, Output, OutputKind};
use crate::BuildError;

impl Exporter<'_> {
    pub(super) async fn archive(
        &self,
        number: usize,
        options: &Output,
    ) -> Result<Attributes, BuildError> {
        let title = match options.kind {
            OutputKind::OciArchive => "exporting to oci image format",
            _ => "exporting to docker image format",
        };
        let report = self.build.reporter.internal("archive export", title);
        let images = self.build.engine.images();
        let sent = async {
            let StoredImages { ids, holds, locks } = self.all_images(options, &report).await?;
            let names = options.names.clone();
            let is_plain = match &ids[..] {
                [id] => images.by_id(id)?.record.attestations.is_empty(),
                _ => false,
            };
            let mut archive = match &ids[..] {
                [id] if is_plain || options.kind == OutputKind::DockerArchive => {
                    images.save_as(id, names)?
                }
                ids => images.save_index_as(ids, names)?,
            };
            let attributes = match &ids[..] {
                [id] => {
                    let image = images.by_id(id)?;
                    attributes_of(&image, &images.manifest_part(&image)?, &options.names)
                }
                _ => Attributes::new(),
            };
            // The archive's content is pinned, and a slow client must not block other builds.
            drop(locks);
            let file = self.build.client.send_file(number).await;
            let mut file = file.map_err(BuildError::client("failed to send the archive"))?;
            let fail = BuildError::io("send", "the archive");
            let copied = tokio::io::copy(&mut archive, &mut file).await;
            match copied {
                Ok(_) => file.shutdown().await.map_err(fail)?,
                Err(error) => return Err(fail(error)),
            }
            report.part("sending tarball");
            holds.into_iter().try_for_each(ImageHold::discard)?;
            Ok::<_, BuildError>(attributes)
        };
        let sent = sent.await;
        report.finish(sent)
    }
}
