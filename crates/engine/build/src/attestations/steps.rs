//! The steps to an image as BuildKit's documents have them (LLB as JSON), each with the numbers of those that it needs.
//! An empty tree is no step there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};
use skep_dockerfile::CacheSharing;
use skep_objects::platform::Platform;

use crate::plan::{BaseImage, CopyStep, Graph, MountStep, NodeId, Operation, RunStep};

/// Steps of a graph that lead to one of them.
pub(super) struct Steps<'a> {
    graph: &'a Graph,
    bases: &'a [(Platform, Arc<BaseImage>)],
    /// Numbers of the steps in the document.
    numbers: BTreeMap<NodeId, usize>,
    target: NodeId,
}

impl<'a> Steps<'a> {
    /// All steps that `target` needs, and itself.
    pub fn to(graph: &'a Graph, target: NodeId, bases: &'a [(Platform, Arc<BaseImage>)]) -> Self {
        let (mut needed, mut todo) = (BTreeSet::new(), vec![target]);
        while let Some(node) = todo.pop() {
            if needed.insert(node) {
                todo.extend(&graph.nodes[node].inputs);
            }
        }
        let listed = needed.into_iter();
        let listed = listed.filter(|node| graph.nodes[*node].operation != Operation::Scratch);
        Self {
            graph,
            bases,
            numbers: listed
                .enumerate()
                .map(|(number, node)| (node, number))
                .collect(),
            target,
        }
    }

    /// In an order in which they could be done.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.numbers.keys().copied()
    }

    /// Each step, and one that names the last.
    pub fn definition(&self) -> Vec<Value> {
        let mut steps: Vec<Value> = self.numbers.keys().map(|node| self.step(*node)).collect();
        let mut last = json!({"id": format!("step{}", steps.len()), "op": {"Op": {}}});
        if let Some(target) = self.numbers.get(&self.target) {
            last["inputs"] = json!([format!("step{target}:0")]);
        }
        steps.push(last);
        steps
    }

    /// Where in the Dockerfile each step is.
    pub fn source(&self, (file, data): (&str, String)) -> Value {
        let locations = self.numbers.iter().map(|(node, number)| {
            let lines = self.graph.nodes[*node].lines;
            let place = match lines.is_some() {
                false => json!({}),
                true => json!({"locations": [{"ranges": [{"start": {"line": lines.first}, "end": {"line": lines.last}}]}]}),
            };
            (format!("step{number}"), place)
        });
        let locations: BTreeMap<String, Value> = locations.collect();
        let info = json!({"filename": file, "language": "Dockerfile", "data": data});
        json!({"locations": locations, "infos": [info]})
    }

    fn step(&self, id: NodeId) -> Value {
        let node = &self.graph.nodes[id];
        let inputs = node
            .inputs
            .iter()
            .filter_map(|input| self.numbers.get(input));
        let inputs: Vec<String> = inputs.map(|number| format!("step{number}:0")).collect();
        // Where each input of the node is among those in the document.
        let mut next_number = 0..;
        let input_numbers =
            node.inputs
                .iter()
                .map(|input| match self.numbers.contains_key(input) {
                    true => next_number.next().unwrap_or_default(),
                    false => -1,
                });
        let input_numbers: Vec<i64> = input_numbers.collect();
        let source = |identifier: String| json!({"source": {"identifier": identifier}});
        let operation = match &node.operation {
            Operation::Scratch => json!({}),
            Operation::Image(id) => {
                let base = self.bases.iter().find(|(_, base)| base.id == *id);
                let name = base.map_or(id, |(_, base)| &base.reference);
                source(format!("docker-image://{name}"))
            }
            Operation::Folder(name) => source(format!("local://{name}")),
            Operation::Git(repository) => {
                let address = super::purl::without_credentials(&repository.address());
                source(format!("git://{}", address.trim_start_matches("https://")))
            }
            Operation::Download { address, .. } => {
                source(super::purl::without_credentials(address))
            }
            Operation::Run(run) => json!({"exec": exec_operation(run, &input_numbers)}),
            Operation::Copy(copy) => {
                json!({"file": {"actions": copy_actions(copy, &input_numbers)}})
            }
            Operation::Directory { path, .. } => {
                let made = json!({"mkdir": {"path": path, "mode": 0o755, "makeParents": true, "timestamp": -1}});
                let action = file_action(&input_numbers, -1, &made);
                json!({"file": {"actions": [action]}})
            }
        };
        let mut step = json!({"id": format!("step{}", self.numbers[&id]), "op": {"Op": operation}});
        if !inputs.is_empty() {
            step["inputs"] = json!(inputs);
        }
        step
    }
}

fn file_action(input_numbers: &[i64], other: i64, what: &Value) -> Value {
    let below = input_numbers.first().copied().unwrap_or(-1);
    json!({"input": below, "secondaryInput": other, "output": 0, "Action": what})
}

fn copy_actions(copy: &CopyStep, input_numbers: &[i64]) -> Vec<Value> {
    let mode = i64::from_str_radix(&copy.chmod, 8).unwrap_or(-1);
    let sources = copy.sources.iter().map(|source| {
        let mut copy_json = json!({
            "src": source.path,
            "dest": copy.target,
            "mode": mode,
            "followSymlink": true,
            "dirCopyContents": true,
            "createDestPath": true,
            "allowWildcard": true,
            "timestamp": -1,
        });
        if source.unpacks {
            copy_json["attemptUnpackDockerCompatibility"] = json!(true);
        }
        file_action(
            input_numbers,
            input_numbers[source.input],
            &json!({ "copy": copy_json }),
        )
    });
    let texts = copy.texts.iter().map(|text| {
        let path = match copy.target.ends_with('/') {
            true => format!("{}{}", copy.target, text.name),
            false => copy.target.clone(),
        };
        let made =
            json!({"path": path, "mode": mode.max(0o644), "data": text.text, "timestamp": -1});
        file_action(input_numbers, -1, &json!({ "mkfile": made }))
    });
    sources.chain(texts).collect()
}

fn exec_operation(run: &RunStep, input_numbers: &[i64]) -> Value {
    let mut meta = json!({"args": run.args, "env": run.env, "cwd": run.working_dir});
    if !run.user.is_empty() {
        meta["user"] = json!(run.user);
    }
    let mut mounts = vec![json!({"dest": "/"})];
    mounts.extend(
        run.mounts
            .iter()
            .map(|(target, mount)| mount_json(target, mount, input_numbers)),
    );
    let mut operation = json!({"meta": meta, "mounts": mounts});
    match run.network {
        "host" => operation["network"] = json!(1),
        "none" => operation["network"] = json!(2),
        _ => {}
    }
    if run.is_insecure {
        operation["security"] = json!(1);
    }
    operation
}

fn mount_json(target: &str, mount: &MountStep, input_numbers: &[i64]) -> Value {
    let mut entry = json!({"dest": target, "input": -1});
    match mount {
        MountStep::Bind {
            input,
            source,
            is_writable,
        } => {
            entry["input"] = json!(input_numbers[*input]);
            entry["selector"] = json!(source);
            entry["readonly"] = json!(!is_writable);
        }
        MountStep::Cache {
            id, input, sharing, ..
        } => {
            entry["input"] = json!(input.map_or(-1, |input| input_numbers[input]));
            entry["mountType"] = json!(3);
            let sharing = match sharing {
                CacheSharing::Shared => 0,
                CacheSharing::Private => 1,
                CacheSharing::Locked => 2,
            };
            entry["cacheOpt"] = json!({"ID": id, "sharing": sharing});
        }
        MountStep::Tmpfs { .. } => entry["mountType"] = json!(4),
        MountStep::Secret {
            id,
            is_required,
            access,
            ..
        } => {
            entry["mountType"] = json!(1);
            entry["secretOpt"] = json!({"ID": id, "mode": access[0], "optional": !is_required});
        }
        MountStep::Ssh {
            id,
            is_required,
            access,
        } => {
            entry["mountType"] = json!(2);
            entry["SSHOpt"] = json!({"ID": id, "mode": access[0], "optional": !is_required});
        }
        MountStep::Script(_) => {}
    }
    entry
}
