//! Results as clients hand them on to other builds: a graph (LLB) whose only step is the id of the result.

use std::sync::Arc;

use prost::Message as _;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use skep_buildkit::gateway::{Ref, RefMap, SolveResult, solve_result};
use skep_buildkit::pb;

use crate::output::BuildOutput;

const SCHEME: &str = "skep-result://";
/// The metadata with the configuration of an image.
const CONFIG: &str = "containerimage.config";

fn graph(id: &str) -> pb::Definition {
    let source = pb::Op {
        source: Some(pb::SourceOp {
            identifier: format!("{SCHEME}{id}"),
            ..pb::SourceOp::default()
        }),
        ..pb::Op::default()
    };
    let source = source.encode_to_vec();
    let digest = format!("sha256:{}", hex::encode(Sha256::digest(&source)));
    let end = pb::Op {
        inputs: vec![pb::Input {
            digest: digest.clone(),
            index: 0,
        }],
        ..pb::Op::default()
    };
    pb::Definition {
        def: vec![source, end.encode_to_vec()],
        metadata: [(digest, pb::OpMetadata {})].into(),
    }
}

/// The id of the result that a graph refers to; `None` if the client built the graph itself.
pub(super) fn result_id(definition: &pb::Definition) -> Option<String> {
    let [source, _] = &definition.def[..] else {
        return None;
    };
    let source = pb::Op::decode(&source[..]).ok()?.source?;
    Some(source.identifier.strip_prefix(SCHEME)?.to_owned())
}

/// What a client that drives a build gets for its outputs.
pub(super) fn result_of(outputs: &[Arc<BuildOutput>]) -> SolveResult {
    let reference = |output: &Arc<BuildOutput>| Ref {
        id: output.id.clone(),
        def: Some(graph(&output.id)),
    };
    if let [output] = outputs {
        return SolveResult {
            kind: Some(solve_result::Kind::Ref(reference(output))),
            metadata: [(CONFIG.to_owned(), output.config.clone())].into(),
        };
    }
    let refs = outputs.iter();
    let refs = refs.map(|output| (output.platform.to_string(), reference(output)));
    let configs = outputs.iter();
    let configs = configs.map(|output| {
        let key = format!("{CONFIG}/{}", output.platform);
        (key, output.config.clone())
    });
    let platforms: Vec<Value> = outputs.iter().map(|output| platform(output)).collect();
    let platforms = json!({ "Platforms": platforms }).to_string().into_bytes();
    let platforms = ("refs.platforms".to_owned(), platforms);
    SolveResult {
        kind: Some(solve_result::Kind::Refs(RefMap {
            refs: refs.collect(),
        })),
        metadata: configs.chain([platforms]).collect(),
    }
}

fn platform(output: &BuildOutput) -> Value {
    let platform = &output.platform;
    let mut details = json!({"os": platform.os, "architecture": platform.architecture});
    if !platform.variant.is_empty() {
        details["variant"] = json!(platform.variant);
    }
    json!({"ID": platform.to_string(), "Platform": details})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_graph_leads_back_to_its_result() {
        assert_eq!(result_id(&graph("a1")), Some("a1".to_owned()));
        let mut longer = graph("a1");
        longer.def.push(Vec::new());
        assert_eq!(result_id(&longer), None);
        assert_eq!(result_id(&pb::Definition::default()), None);
    }
}
