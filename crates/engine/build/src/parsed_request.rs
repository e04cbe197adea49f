//! A request with all of its options read. What cannot be done is refused here, before anything is done.

use crate::BuildError;
use crate::attestations::AttestationOptions;
use crate::export::Output;
use crate::notes::Notes;
use crate::plan::BuildOptions;
use crate::remote_cache::RemoteCache;
use crate::request::{BuildRequest, CacheLocation, Subrequest};

pub(crate) struct ParsedRequest {
    pub options: BuildOptions,
    pub outputs: Vec<Output>,
    pub cache_imports: Vec<(CacheLocation, RemoteCache)>,
    pub cache_exports: Vec<(CacheLocation, RemoteCache)>,
    /// Whether the image records which step produced each layer.
    pub has_inline_cache: bool,
    pub notes: Notes,
    pub attestations: AttestationOptions,
    /// What is asked instead of a build.
    pub subrequest: Option<Subrequest>,
}

impl ParsedRequest {
    pub fn read(request: &BuildRequest) -> Result<Self, BuildError> {
        let mut notes = Notes::default();
        let mut options = BuildOptions::parse(request, &mut notes)?;
        let subrequest = match request.attributes.get("requestid") {
            None => None,
            Some(name) => Some(
                Subrequest::parse(name)
                    .ok_or_else(|| BuildError::NotSupported(format!("the request {name:?}")))?,
            ),
        };
        options.plans_all_stages = subrequest == Some(Subrequest::Lint);
        let platforms = options.targets().len();
        let outputs = request.exports.iter();
        let outputs = outputs.map(|export| Output::parse(export, platforms, &mut notes));
        let outputs = outputs.collect::<Result<_, _>>()?;
        let is_inline = options.arguments.get("BUILDKIT_INLINE_CACHE");
        let mut exports = request.cache_exports.iter();
        Ok(Self {
            outputs,
            cache_imports: RemoteCache::all(&request.cache_imports, "src", &mut notes)?,
            cache_exports: RemoteCache::all(&request.cache_exports, "dest", &mut notes)?,
            has_inline_cache: is_inline.is_some_and(|value| value == "1")
                || exports.any(|location| location.kind == "inline"),
            attestations: AttestationOptions::read(&request.attributes, &mut notes)?,
            options,
            notes,
            subrequest,
        })
    }
}
