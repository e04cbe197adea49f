//! Creates plugins from folders, and pushes them to registries: `plugin create` and `plugin push`.

use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;
use http::Method;
use skep_client::{escape, json_lines, streamed, url};
use skep_objects::api::decode::from_json;
use skep_objects::api::plugin::PluginConfig;
use skep_objects::reference::Reference;
use tokio_util::io::{ReaderStream, SyncIoBridge};

use crate::cmd::container::pack;
use crate::cmd::image::show_progress;
use crate::context::Context;
use crate::error::{CliError, io_text};
use crate::grammar::Matches;
use crate::opts::pull_auth_header;

const PIPE_BYTES: usize = 64 << 10;

pub(super) async fn create(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (name, folder) = (matches.arg(0), Path::new(matches.arg(1)));
    Reference::parse(name).map_err(|error| CliError::new(error.to_string()))?;
    check(folder)?;
    let (reader, writer) = tokio::io::duplex(PIPE_BYTES);
    let (folder, compresses) = (folder.to_owned(), matches.flag("compress"));
    let packed = skep_async::spawn_blocking(move || {
        let writer = SyncIoBridge::new(writer);
        if !compresses {
            return pack(writer, &folder, None).map(drop);
        }
        let mut writer = GzEncoder::new(writer, Compression::default());
        pack(&mut writer, &folder, None)?;
        // The daemon closes the connection when it refuses the archive. Its answer has the reason.
        let _ = writer.finish();
        Ok(())
    });
    let headers = [("content-type", "application/x-tar")];
    let path = url("/plugins/create", &[("name", name)]);
    let body = streamed(ReaderStream::new(reader));
    let sent = context
        .client
        .send(Method::POST, &path, &headers, body)
        .await;
    let packed = packed
        .await
        .map_err(|error| CliError::new(error.to_string()))?;
    sent?;
    packed?;
    println!("{name}");
    Ok(())
}

/// Rejects a path that is not a folder with a config, before anything is sent.
fn check(folder: &Path) -> Result<(), CliError> {
    let shown = std::path::absolute(folder)?;
    let found = std::fs::symlink_metadata(&shown).map_err(|error| {
        CliError::new(format!("lstat {}: {}", shown.display(), io_text(&error)))
    })?;
    if !found.is_dir() {
        return Err(CliError::new("context must be a directory"));
    }
    let config = folder.join("config.json");
    let text = std::fs::read(&config).map_err(|error| {
        CliError::new(format!("open {}: {}", config.display(), io_text(&error)))
    })?;
    let read = from_json::<PluginConfig>(&text);
    read.map(drop)
        .map_err(|error| CliError::new(error.to_string()))
}

pub(super) async fn push(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let asked = matches.arg(0);
    let named = Reference::parse(asked).map_err(|error| CliError::new(error.to_string()))?;
    if named.digest().is_some() {
        return Err(CliError::new(format!("invalid name: {asked}")));
    }
    let name = named.or_latest().familiar();
    let auth = pull_auth_header(context, &name);
    let headers = [("x-registry-auth", auth.as_str())];
    let path = format!("/plugins/{}/push", escape(&name));
    let bytes = context
        .client
        .stream(Method::POST, &path, &headers, None)
        .await?;
    show_progress(json_lines(bytes), false, false).await
}
