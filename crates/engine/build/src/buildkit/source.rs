//! Sources that a client looks at before it has anything built: buildx does so with contexts in repositories and on web
//! servers, as there may be a policy beside the Dockerfile.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;

use prost::Message;
use skep_buildkit::files::Stat;
use skep_buildkit::gateway::{Ref, SolveResult, solve_result};
use skep_buildkit::pb;
use skep_image::layered_root::LayeredRoot;
use tokio::sync::mpsc;
use tonic::Status;

use super::BuildKit;
use super::build::Build;
use super::client::SessionClient;
use super::run::status;
use crate::client::BuildClient;
use crate::context::fetch_context;
use crate::request::BuildRequest;

/// The bit of directories in Go's file modes.
const DIRECTORY: u32 = 1 << 31;

/// The address of a source as that of a context; none for a folder of the client's.
fn context_address(source: &pb::SourceOp) -> Option<String> {
    let identifier = &source.identifier;
    let Some(path) = identifier.strip_prefix("git://") else {
        return identifier.starts_with("http").then(|| identifier.clone());
    };
    let (path, fragment) = path.split_once('#').unwrap_or((path, ""));
    let attribute = |name: &str| source.attrs.get(&format!("git.{name}"));
    let url = attribute("fullurl").cloned();
    let url = url.unwrap_or_else(|| format!("https://{path}"));
    let checksum = attribute("checksum").map(|digest| format!("&checksum={digest}"));
    let checksum = checksum.unwrap_or_default();
    Some(format!("{url}?submodules=false{checksum}#{fragment}"))
}

/// The address of a graph's only source; none for a folder of the client's.
pub(super) fn source_address(graph: &pb::Definition) -> Option<String> {
    let steps = graph
        .def
        .iter()
        .filter_map(|step| pb::Op::decode(&step[..]).ok());
    let mut sources = steps.filter_map(|step| step.source);
    let source = sources.next()?;
    match sources.next() {
        None => context_address(&source),
        Some(_) => None,
    }
}

impl BuildKit {
    /// Fetches what is at an address, for as long as the build is not over.
    pub(super) async fn fetch(
        &self,
        build: &Arc<Build>,
        address: String,
    ) -> Result<SolveResult, Status> {
        let session = self.inner.sessions.get(&build.request.session).await?;
        let client: Arc<dyn BuildClient> = Arc::new(SessionClient::new(session, None));
        let mut request = BuildRequest::default();
        request.attributes.insert("context".to_owned(), address);
        let (progress, events) = mpsc::unbounded_channel();
        let recorded = skep_async::spawn(build.clone().record(events));
        let (images, uploads) = (self.inner.builder.engine().images(), &self.inner.uploads);
        let fetched = fetch_context(Some(&client), images, &mut request, uploads, &progress);
        let context = tokio::select! {
            context = fetched => context.map_err(|error| status(&error))?,
            () = build.cancel.cancelled() => return Err(Status::cancelled("context canceled")),
        };
        drop(progress);
        let _ = recorded.await;
        *build.context.lock() = context;
        let id = build.request.r#ref.clone();
        Ok(SolveResult {
            kind: Some(solve_result::Kind::Ref(Ref { id, def: None })),
            ..SolveResult::default()
        })
    }
}

impl Build {
    /// A file of what was fetched.
    fn file(&self, path: &str) -> Result<(PathBuf, Metadata), Status> {
        let context = self.context.lock();
        let context = context.as_ref();
        let context = context.ok_or_else(|| {
            Status::unimplemented("reading files of a build result is not supported")
        })?;
        let found = LayeredRoot::new([context.root.clone()]).lookup(path);
        let found = found.and_then(|file| Some((file.clone(), fs::symlink_metadata(file).ok()?)));
        found.ok_or_else(|| Status::not_found(format!("{path}: no such file or directory")))
    }

    pub(super) fn stat(&self, path: &str) -> Result<Stat, Status> {
        let (file, meta) = self.file(path)?;
        let kind = if meta.is_dir() { DIRECTORY } else { 0 };
        let name = file.file_name().unwrap_or_default();
        Ok(Stat {
            path: name.as_encoded_bytes().to_vec(),
            mode: kind | (meta.mode() & 0o777),
            size: i64::try_from(meta.len()).unwrap_or(i64::MAX),
            mod_time: meta.mtime() * 1_000_000_000 + meta.mtime_nsec(),
            ..Stat::default()
        })
    }

    pub(super) fn read(&self, path: &str) -> Result<Vec<u8>, Status> {
        let (file, _) = self.file(path)?;
        fs::read(file).map_err(|error| Status::unknown(format!("{path}: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(sources: &[(&str, &[(&str, &str)])]) -> pb::Definition {
        let step = |(identifier, attributes): &(&str, &[(&str, &str)])| {
            let attributes = attributes.iter();
            let source = pb::SourceOp {
                identifier: (*identifier).to_owned(),
                attrs: attributes
                    .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                    .collect(),
            };
            let source = Some(source);
            pb::Op {
                source,
                ..pb::Op::default()
            }
            .encode_to_vec()
        };
        let mut graph = pb::Definition::default();
        graph.def.extend(sources.iter().map(step));
        graph.def.push(pb::Op::default().encode_to_vec());
        graph
    }

    #[test]
    fn the_only_source_of_a_graph_is_a_context() {
        let check = |sources: &[(&str, &[(&str, &str)])], expect: Option<&str>| {
            assert_eq!(source_address(&graph(sources)).as_deref(), expect);
        };
        let attributes: &[(&str, &str)] =
            &[("git.fullurl", "http://h/a.git"), ("git.checksum", "1f")];
        check(
            &[("git://h/a.git#v1:docs", attributes)],
            Some("http://h/a.git?submodules=false&checksum=1f#v1:docs"),
        );
        check(&[("https://h/a.tar", &[])], Some("https://h/a.tar"));
        check(&[("local://context", &[])], None);
        check(&[("https://h/a", &[]), ("https://h/b", &[])], None);
        check(&[], None);
    }
}
