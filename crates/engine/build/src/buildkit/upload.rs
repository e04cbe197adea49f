//! Contexts that a client reads from its standard input: an archive, uploaded over the session.

use std::sync::Arc;

use skep_buildkit::upload::BytesMessage;
use skep_buildkit::upload::upload_client::UploadClient;
use skep_buildkit::{Caller, connection, names};
use tonic::metadata::AsciiMetadataValue;
use tonic::{Request, Status};

use super::BuildKit;
use super::sessions::Session;
use super::streams;
use crate::context::{ContextFolder, unpack_archive};
use crate::request::BuildRequest;

impl BuildKit {
    /// Unpacks the archive that is to be the request's context, if it is one. The request then asks for a
    /// folder of the client's, which it is asked to provide.
    pub(super) async fn uploaded(
        &self,
        session: &Arc<Session>,
        request: &mut BuildRequest,
    ) -> Result<Option<ContextFolder>, Status> {
        let url = request.attributes.get("context");
        let Some(path) = url.and_then(|url| url.strip_prefix(names::UPLOAD_URL)) else {
            return Ok(None);
        };
        let path = AsciiMetadataValue::try_from(format!("/{path}").as_bytes())
            .map_err(|_| Status::invalid_argument("invalid URL of a context"))?;
        let mut call = Request::new(futures::stream::pending::<BytesMessage>());
        call.metadata_mut().insert(names::UPLOAD_PATH, path);
        let mut client = UploadClient::with_origin(session.caller.clone(), Caller::origin())
            .max_decoding_message_size(connection::MAX_MESSAGE_BYTES);
        let pieces = client.pull(call).await?.into_inner();
        let (writer, reader) = tokio::io::duplex(1 << 20);
        let written = streams::write_from(pieces, writer, |message| message.data);
        let unpacked = unpack_archive(reader, &self.inner.uploads);
        let (written, unpacked) = tokio::join!(written, unpacked);
        let context = unpacked.map_err(|error| Status::unknown(error.to_string()))?;
        written?;
        request.attributes.remove("context");
        Ok(Some(context))
    }
}
