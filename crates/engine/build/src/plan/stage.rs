//! What is known of a stage after each of its instructions.

use std::sync::Arc;

use serde_json::{Map, Value, json};
use skep_dockerfile::{Expander, set_variable};
use skep_objects::platform::Platform;

use super::checks::StageChecks;
use super::compile::BaseImage;
use super::graph::NodeId;
use super::scans::ScanArguments;

/// Where programs are looked for in images that do not say.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// A line of the image's history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryStep {
    pub text: String,
    /// The step that made its layer; none where there is no layer.
    pub layer: Option<NodeId>,
}

/// A stage so far.
#[derive(Debug, Clone)]
pub(super) struct StageState {
    pub node: NodeId,
    pub config: Map<String, Value>,
    pub author: String,
    pub history: Vec<HistoryStep>,
    /// The image below; none for `scratch`.
    pub base: Option<Arc<BaseImage>>,
    pub platform: Platform,
    /// Variables and arguments, as steps and later instructions know them.
    pub env: Vec<String>,
    /// Arguments, for the history.
    pub arguments: Vec<String>,
    /// Whether this stage has a `CMD` of its own.
    pub has_command: bool,
    /// What build checks must know of the instructions so far.
    pub checks: StageChecks,
    /// What a scanner is to look at.
    pub scan_arguments: ScanArguments,
}

impl StageState {
    pub fn scratch(node: NodeId, platform: Platform) -> Self {
        let config = Map::from_iter([("WorkingDir".to_owned(), json!("/"))]);
        Self::new(node, config, None, platform)
    }

    pub fn of_image(node: NodeId, image: Arc<BaseImage>, platform: Platform) -> Self {
        let config = image.config.config.clone().unwrap_or_default();
        let author = image.config.author.clone();
        let mut state = Self::new(node, config, Some(image), platform);
        state.author = author;
        state
    }

    fn new(
        node: NodeId,
        config: Map<String, Value>,
        base: Option<Arc<BaseImage>>,
        platform: Platform,
    ) -> Self {
        let mut state = Self {
            node,
            config,
            author: String::new(),
            history: Vec::new(),
            base,
            platform,
            env: Vec::new(),
            arguments: Vec::new(),
            has_command: false,
            checks: StageChecks::default(),
            scan_arguments: ScanArguments::default(),
        };
        let mut env = state.texts("Env");
        if !env.iter().any(|pair| pair.starts_with("PATH=")) {
            set_variable(&mut env, "PATH", PATH);
            state.set("Env", json!(env));
        }
        state.env = env;
        state
    }

    /// The same for a stage that begins with this one.
    pub fn continued(&self) -> Self {
        Self {
            has_command: false,
            checks: StageChecks::default(),
            ..self.clone()
        }
    }

    pub fn set(&mut self, key: &str, value: Value) {
        self.config.insert(key.to_owned(), value);
    }

    /// Sets a list; an empty one is none.
    pub fn set_list(&mut self, key: &str, words: &[String]) {
        match words.is_empty() {
            true => drop(self.config.remove(key)),
            false => self.set(key, json!(words)),
        }
    }

    /// Puts something into one of the configuration's maps.
    pub fn put(&mut self, key: &str, name: String, value: Value) {
        let map = self.config.entry(key).or_insert(Value::Null);
        if !map.is_object() {
            *map = json!({});
        }
        if let Some(map) = map.as_object_mut() {
            map.insert(name, value);
        }
    }

    pub fn text(&self, key: &str) -> &str {
        let value = self.config.get(key).and_then(Value::as_str);
        value.unwrap_or_default()
    }

    pub fn texts(&self, key: &str) -> Vec<String> {
        let list = self.config.get(key).and_then(Value::as_array);
        let texts = list.into_iter().flatten().filter_map(Value::as_str);
        texts.map(str::to_owned).collect()
    }

    pub fn expander(&self, escape: char) -> Expander<'_> {
        let variables = &self.env;
        Expander { variables, escape }
    }

    /// Resolves a path against the working directory. A trailing slash is kept, and a trailing dot counts as one.
    pub fn path(&self, path: &str) -> String {
        let whole = match path.starts_with('/') {
            true => path.to_owned(),
            false => format!("{}/{path}", self.text("WorkingDir")),
        };
        let is_dir = path.is_empty() || path.ends_with('/') || path == "." || path.ends_with("/.");
        let clean = clean(&whole);
        match is_dir && clean != "/" {
            true => clean + "/",
            false => clean,
        }
    }

    /// Arguments for the shell of this stage.
    pub fn shell(&self, line: String) -> Vec<String> {
        let mut shell = self.texts("Shell");
        if shell.is_empty() {
            shell = vec!["/bin/sh".to_owned(), "-c".to_owned()];
        }
        shell.push(line);
        shell
    }

    /// Notes what was done without a layer.
    pub fn note(&mut self, text: String) {
        let layer = None;
        self.history.push(HistoryStep { text, layer });
    }

    /// Notes a step, upon which the next builds.
    pub fn advance(&mut self, text: String, node: NodeId) {
        self.node = node;
        let layer = Some(node);
        self.history.push(HistoryStep { text, layer });
    }
}

/// Without `.`, `..` and doubled slashes; absolute.
pub(crate) fn clean(path: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    format!("/{}", parts.join("/"))
}
