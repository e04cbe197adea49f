//! Converts the nodes of a document to JSON values: keys become texts, and merges (`<<`) are applied.

use serde_json::{Map, Value};

use super::{Content, Document, Node, Size, YamlError, scalar, yaml_error};

/// The share of nodes that may come from aliases: nearly all up to the first size, a tenth from the second on.
const SMALL_DOCUMENT: f64 = 400_000.0;
const LARGE_DOCUMENT: f64 = 4_000_000.0;

pub(super) fn document(root: &Node) -> Result<Document, YamlError> {
    let mut decoder = Decoder::default();
    let value = decoder.value(root)?;
    match decoder.repeated.is_empty() {
        true => Ok(Document {
            value,
            tags: decoder.tags,
        }),
        false => Err(yaml_error(format!(
            "unmarshal errors:\n  {}",
            decoder.repeated.join("\n  ")
        ))),
    }
}

#[derive(Default)]
struct Decoder {
    count: u32,
    /// How many of the nodes came from aliases.
    aliased: u32,
    open_aliases: u32,
    size: Size,
    path: Vec<String>,
    tags: Vec<(String, Vec<String>)>,
    /// Errors about duplicate keys.
    repeated: Vec<String>,
}

impl Decoder {
    fn value(&mut self, node: &Node) -> Result<Value, YamlError> {
        self.count += 1;
        self.aliased += u32::from(self.open_aliases > 0);
        if self.aliased > 100 && self.count > 1000 && self.is_excessive() {
            return Err(yaml_error("document contains excessive aliasing"));
        }
        self.size.add_node(text_bytes(node))?;
        if let Some(tag) = node.tag.as_ref().filter(|tag| tag.starts_with('!')) {
            for text in self.path.iter().chain([tag]) {
                self.size.add_node(text.len())?;
            }
            self.tags.push((tag.clone(), self.path.clone()));
        }
        match &node.content {
            Content::Alias(named) => {
                self.open_aliases += 1;
                let value = self.value(named);
                self.open_aliases -= 1;
                value
            }
            Content::List(items) => items.iter().map(|item| self.value(item)).collect(),
            Content::Map(entries) => self.map(entries),
            Content::Plain(text) => scalar::tagged(text, node.tag.as_deref(), false),
            Content::Quoted(text) => scalar::tagged(text, node.tag.as_deref(), true),
        }
    }

    fn is_excessive(&self) -> bool {
        let count = f64::from(self.count);
        let share = ((count - SMALL_DOCUMENT) / (LARGE_DOCUMENT - SMALL_DOCUMENT)).clamp(0.0, 1.0);
        f64::from(self.aliased) / count > 0.99 - 0.89 * share
    }

    fn map(&mut self, entries: &[Entry]) -> Result<Value, YamlError> {
        for (key, _) in entries {
            self.size.add_node(text_bytes(resolved(key)))?;
        }
        if self.has_repeated(entries) {
            return Ok(Value::Null);
        }
        let mut object = Map::new();
        let mut merged = None;
        for (key, value) in entries {
            if is_merge(key) {
                merged = Some(value);
                continue;
            }
            let name = name_of(key)?;
            self.path.push(name.clone());
            let value = self.value(value)?;
            self.path.pop();
            object.insert(name, value);
        }
        if let Some(merged) = merged {
            self.merge(merged, &mut object)?;
        }
        Ok(Value::Object(object))
    }

    /// Adds the keys of merged maps that the map does not have itself. The first map with a key wins.
    fn merge(&mut self, merged: &Node, object: &mut Map<String, Value>) -> Result<(), YamlError> {
        let one = [merged];
        let many: Vec<&Node>;
        let bases: &[&Node] = match &merged.content {
            Content::List(items) => {
                many = items.iter().map(|item| &**item).collect();
                &many
            }
            _ => &one,
        };
        for base in bases {
            if !matches!(&resolved(base).content, Content::Map(_)) {
                return Err(yaml_error(
                    "map merge requires map or sequence of maps as the value",
                ));
            }
            if let Value::Object(base) = self.value(base)? {
                for (key, value) in base {
                    object.entry(key).or_insert(value);
                }
            }
        }
        Ok(())
    }

    /// Records duplicate keys. Returns whether there are any.
    fn has_repeated(&mut self, entries: &[Entry]) -> bool {
        let before = self.repeated.len();
        let mut seen = std::collections::BTreeMap::new();
        for (key, _) in entries {
            let (Content::Plain(name) | Content::Quoted(name)) = &key.content else {
                continue;
            };
            match seen.get(name) {
                None => drop(seen.insert(name, key.line)),
                Some(first) => self.repeated.push(format!(
                    "line {}: mapping key {name:?} already defined at line {first}",
                    key.line
                )),
            }
        }
        self.repeated.len() > before
    }
}

type Entry = (std::rc::Rc<Node>, std::rc::Rc<Node>);

fn resolved(node: &Node) -> &Node {
    match &node.content {
        Content::Alias(named) => resolved(named),
        _ => node,
    }
}

fn text_bytes(node: &Node) -> usize {
    match &node.content {
        Content::Plain(text) | Content::Quoted(text) => text.len(),
        Content::List(_) | Content::Map(_) | Content::Alias(_) => 0,
    }
}

fn is_merge(key: &Node) -> bool {
    let tag = key.tag.as_deref();
    let may_merge = tag.is_none_or(|tag| tag == "tag:yaml.org,2002:merge");
    may_merge && matches!(&key.content, Content::Plain(text) if text == "<<")
}

/// The key as it is written, also if it looks like a number or a flag.
fn name_of(key: &Node) -> Result<String, YamlError> {
    match &resolved(key).content {
        Content::Plain(text) if !scalar::is_null(text) => Ok(text.clone()),
        Content::Quoted(text) => Ok(text.clone()),
        _ => Err(yaml_error(format!(
            "line {}: a key must be a string",
            key.line
        ))),
    }
}
