//! Where an image comes from, in SLSA's form. The fields are those of BuildKit's page "SLSA definitions".

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};
use skep_objects::ids::new_hex_id;
use skep_objects::platform::Platform;
use skep_objects::reference::Reference;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::ProvenanceOptions;
use super::purl::{image_url, without_credentials};
use super::steps::Steps;
use crate::plan::{BaseImage, Graph, NodeId, Operation, Outline, Parameter};

/// Attributes that say how this host built, not what.
const HOST_ATTRIBUTES: [&str; 9] = [
    "cache-imports",
    "cgroup-parent",
    "contextkey",
    "dockerfilekey",
    "frontend.caps",
    "image-resolve-mode",
    "platform",
    "requestid",
    "multi-platform",
];
/// Beginnings of attributes that are found elsewhere in the document.
const ATTRIBUTES_ELSEWHERE: [&str; 7] = [
    "attest:",
    "context:",
    "input:",
    "input-metadata:",
    "local-sessionid:",
    "sharedkey:",
    "vcs:",
];
/// Where BuildKit's own fields are, in version 0.2.
const BUILDKIT_METADATA: &str = "https://mobyproject.org/buildkit@v1#metadata";

/// What is known of a build.
#[derive(Debug, Clone)]
pub(crate) struct Provenance {
    pub attributes: BTreeMap<String, String>,
    /// Base images, each with what it was asked for.
    pub bases: Vec<(Platform, Arc<BaseImage>)>,
    pub outline: Outline,
    pub started: SystemTime,
    /// The same for all platforms of a build.
    pub id: String,
}

impl Provenance {
    pub fn new(attributes: &BTreeMap<String, String>) -> Self {
        Self {
            attributes: attributes.clone(),
            bases: Vec::new(),
            outline: Outline::default(),
            started: SystemTime::now(),
            id: new_hex_id()[..25].to_owned(),
        }
    }

    /// The kind of the statement and what it says of the image that the step `target` leads to. With `all` come
    /// materials that were needed beside it.
    pub fn predicate(
        &self,
        options: &ProvenanceOptions,
        graph: &Graph,
        (target, all): (NodeId, NodeId),
        (file, text): (&str, &str),
    ) -> (&'static str, Value) {
        let steps = Steps::to(graph, target, &self.bases);
        let materials = self.materials(graph, &Steps::to(graph, all, &self.bases));
        let mut source = Map::new();
        if let Some(address) = self.attributes.get("input:context") {
            source.insert("uri".to_owned(), json!(without_credentials(address)));
        }
        let mut buildkit_metadata = Map::new();
        let vcs = self.vcs();
        if !vcs.is_empty() {
            buildkit_metadata.insert("vcs".to_owned(), Value::Object(vcs));
        }
        if options.is_max_mode {
            let locations = steps.source((file, STANDARD.encode(text)));
            buildkit_metadata.insert("source".to_owned(), locations);
        }
        let (request, is_complete) = self.request(options);
        let path = match options.is_slsa_v1 {
            true => "path",
            false => "entryPoint",
        };
        source.insert(path.to_owned(), json!(file));
        let platform = Platform::host().to_string();
        let (started, finished) = (rfc3339(self.started), rfc3339(SystemTime::now()));
        let definition = options.is_max_mode.then(|| steps.definition());
        if options.is_slsa_v1 {
            let mut inner = json!({ "builderPlatform": platform });
            if let Some(definition) = definition {
                inner["buildConfig"] = json!({ "llbDefinition": definition });
            }
            let mut metadata = json!({
                "invocationId": self.id,
                "startedOn": started,
                "finishedOn": finished,
                "buildkit_metadata": buildkit_metadata,
                "buildkit_completeness": {"request": is_complete, "resolvedDependencies": false},
            });
            if options.is_reproducible {
                metadata["buildkit_reproducible"] = json!(true);
            }
            let page = "https://github.com/moby/buildkit/blob/master/docs/attestations/slsa-definitions.md";
            let predicate = json!({
                "buildDefinition": {
                    "buildType": page,
                    "externalParameters": {"configSource": source, "request": request},
                    "internalParameters": inner,
                    "resolvedDependencies": materials,
                },
                "runDetails": {"builder": {"id": options.builder}, "metadata": metadata},
            });
            return ("https://slsa.dev/provenance/v1", predicate);
        }
        let mut predicate = json!({
            "builder": {"id": options.builder},
            "buildType": "https://mobyproject.org/buildkit@v1",
            "materials": materials,
            "invocation": {
                "configSource": source,
                "parameters": request,
                "environment": {"platform": platform},
            },
            "metadata": {
                "buildInvocationID": self.id,
                "buildStartedOn": started,
                "buildFinishedOn": finished,
                "completeness": {"parameters": is_complete, "environment": true, "materials": false},
                "reproducible": options.is_reproducible,
                BUILDKIT_METADATA: buildkit_metadata,
            },
        });
        if let Some(definition) = definition {
            predicate["buildConfig"] = json!({ "llbDefinition": definition });
        }
        ("https://slsa.dev/provenance/v0.2", predicate)
    }

    /// What the client asked for, and whether that is all.
    fn request(&self, options: &ProvenanceOptions) -> (Value, bool) {
        let is_listed = |key: &str| {
            !HOST_ATTRIBUTES.contains(&key)
                && !ATTRIBUTES_ELSEWHERE
                    .iter()
                    .any(|begin| key.starts_with(begin))
        };
        let given = self.attributes.iter().filter(|(key, value)| {
            is_listed(key) && !(key.as_str() == "filename" && value.as_str() == "Dockerfile")
        });
        // Their values may be confidential.
        let is_private = |key: &str| key.starts_with("build-arg:") || key.starts_with("label:");
        let (private, open): (Vec<_>, Vec<_>) = given.partition(|(key, _)| is_private(key));
        let is_complete = options.is_max_mode || private.is_empty();
        let shown = open
            .into_iter()
            .chain(private.into_iter().filter(|_| options.is_max_mode));
        let shown: BTreeMap<&String, String> = shown
            .map(|(key, value)| (key, without_credentials(value)))
            .collect();
        let mut request = json!({
            "frontend": "dockerfile.v0",
            "locals": [{"name": "context"}, {"name": "dockerfile"}],
        });
        if !shown.is_empty() {
            request["args"] = json!(shown);
        }
        let mounts = |parameters: &[Parameter]| -> Vec<Value> {
            let mount = |parameter: &Parameter| match parameter.is_required {
                true => json!({"id": parameter.name}),
                false => json!({"id": parameter.name, "optional": true}),
            };
            parameters.iter().map(mount).collect()
        };
        for (key, parameters) in [
            ("secrets", &self.outline.secrets),
            ("ssh", &self.outline.agents),
        ] {
            if options.is_max_mode && !parameters.is_empty() {
                request[key] = json!(mounts(parameters));
            }
        }
        (request, is_complete)
    }

    /// What the client says of the repository that the context is in.
    fn vcs(&self) -> Map<String, Value> {
        let fields = self.attributes.iter().filter_map(|(key, value)| {
            let name = key.strip_prefix("vcs:")?;
            Some((name.to_owned(), json!(without_credentials(value))))
        });
        fields.collect()
    }

    fn materials(&self, graph: &Graph, steps: &Steps<'_>) -> Vec<Value> {
        let mut materials = Vec::new();
        for node in steps.nodes() {
            let material = match &graph.nodes[node].operation {
                Operation::Image(id) => self.image(id),
                Operation::Git(repository) => Some(material(
                    without_credentials(&repository.address()),
                    repository.commit().map(|commit| ("sha1", commit)),
                )),
                Operation::Download {
                    address, checksum, ..
                } => Some(material(
                    without_credentials(address),
                    checksum.split_once(':'),
                )),
                _ => None,
            };
            materials.extend(material.filter(|material| !materials.contains(material)));
        }
        materials
    }

    fn image(&self, id: &str) -> Option<Value> {
        let (platform, base) = self.bases.iter().find(|(_, base)| base.id == id)?;
        // A result of another build has no such name.
        let name = Reference::parse(&base.name)
            .ok()
            .filter(|_| !base.digest.is_empty())?;
        Some(material(
            image_url(&name, platform),
            base.digest.split_once(':'),
        ))
    }
}

fn material(uri: String, digest: Option<(&str, &str)>) -> Value {
    match digest {
        Some((kind, digest)) => json!({"uri": uri, "digest": {kind: digest}}),
        None => json!({ "uri": uri }),
    }
}

fn rfc3339(time: SystemTime) -> String {
    OffsetDateTime::from(time)
        .format(&Rfc3339)
        .unwrap_or_default()
}
