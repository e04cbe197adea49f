//! An image as an archive for the client: `--output type=docker` and `type=oci`.

use skep_image::{ImageHold, PinnedImage};
use tokio::io::AsyncWriteExt;

use super::image::attributes_of;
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
            let (mut pinned, holds) = self.all_images(options, &report).await?;
            let names = options.names.clone();
            let (attributes, has_index) = match &pinned[..] {
                [PinnedImage { image, .. }] => (
                    attributes_of(image, &images.manifest_part(image)?, &names),
                    !image.record.attestations.is_empty()
                        && options.kind != OutputKind::DockerArchive,
                ),
                _ => (Attributes::new(), true),
            };
            let mut archive = match has_index {
                true => images.save_index_as(pinned, names)?,
                false => images.save_as(pinned.remove(0), names)?,
            };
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
