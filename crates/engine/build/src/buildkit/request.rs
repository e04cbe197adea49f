//! Converts a BuildKit request to the builder's own form.

use std::collections::BTreeMap;

use skep_buildkit::control::{CacheOptions, CacheOptionsEntry, SolveRequest};
use skep_buildkit::names;
use tonic::Status;

use crate::request::{BuildRequest, CacheLocation, Export, Subrequest};

pub(super) const LLB_NOT_SUPPORTED: &str =
    "LLB definitions are not supported: skep builds Dockerfiles";
/// The attribute that asks for something other than a build.
const REQUEST_ID: &str = "requestid";

/// The request, with the attributes of its front end.
pub(super) fn build_request(
    request: &SolveRequest,
    frontend: &str,
    attributes: BTreeMap<String, String>,
) -> Result<BuildRequest, Status> {
    if !request.source_policy.is_empty() {
        return Err(Status::unimplemented("source policies are not supported"));
    }
    match frontend {
        names::DOCKERFILE | "gateway.v0" => {}
        "" => {
            return Err(Status::unimplemented(LLB_NOT_SUPPORTED));
        }
        other => {
            let text = format!("the frontend {other} is not supported: skep builds Dockerfiles");
            return Err(Status::unimplemented(text));
        }
    }
    if let Some(name) = attributes.get(REQUEST_ID)
        && Subrequest::parse(name).is_none()
    {
        return Err(skep_buildkit::failure::unsupported_request(name));
    }
    let (mut cache_imports, cache_exports) = caches(request.cache.clone().unwrap_or_default());
    let mut attributes = attributes;
    // Clients that drive the build name the caches once more, as JSON, and old ones in a list.
    attributes.remove("cache-imports");
    if let Some(names) = attributes.remove("cache-from") {
        cache_imports.extend(
            names
                .split(',')
                .filter(|name| !name.is_empty())
                .map(registry),
        );
    }
    Ok(BuildRequest {
        attributes,
        exports: exports(request),
        cache_imports,
        cache_exports,
        entitlements: request.entitlements.clone(),
    })
}

fn exports(request: &SolveRequest) -> Vec<Export> {
    if request.exporters.is_empty() && !request.exporter.is_empty() {
        return vec![Export {
            kind: request.exporter.clone(),
            attributes: request.exporter_attrs.clone(),
        }];
    }
    let exporters = request.exporters.iter().map(|exporter| Export {
        kind: exporter.r#type.clone(),
        attributes: exporter.attrs.clone(),
    });
    exporters.collect()
}

fn registry(name: &str) -> CacheLocation {
    CacheLocation {
        kind: "registry".to_owned(),
        attributes: BTreeMap::from([("ref".to_owned(), name.to_owned())]),
    }
}

/// Caches that are read, and those that are written.
fn caches(options: CacheOptions) -> (Vec<CacheLocation>, Vec<CacheLocation>) {
    let location = |entry: CacheOptionsEntry| CacheLocation {
        kind: entry.r#type,
        attributes: entry.attrs,
    };
    let mut imports: Vec<_> = options.imports.into_iter().map(location).collect();
    imports.extend(options.import_refs.iter().map(|name| registry(name)));
    let mut exports: Vec<_> = options.exports.into_iter().map(location).collect();
    if !options.export_ref.is_empty() {
        let mut cache = registry(&options.export_ref);
        cache.attributes.extend(options.export_attrs);
        exports.push(cache);
    }
    (imports, exports)
}
