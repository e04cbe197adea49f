//! YAML as Docker reads it: the first document of a text, as JSON values.
//!
//! Docker's parser descends from libyaml, like the one used here. It has its own rules for the types of plain
//! texts (`scalar.rs`) and for merged maps (`decode.rs`).

mod decode;
mod scalar;
mod tag_marks;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use libyaml_safer::{Error, ErrorKind, Event, EventData, Parser, ScalarStyle};
use serde_json::Value;
use skep_objects::encoding;

use tag_marks::TagMarks;

/// How deep maps and lists may be nested, also through aliases. Docker allows 10000, which no handwritten file needs.
const MAX_DEPTH: usize = 200;
/// How much memory a document may take, before and after its aliases are expanded.
const MAX_BYTES: usize = 64 << 20;
/// The memory that is counted for a node, without its text.
const NODE_BYTES: usize = 64;

/// Why a text is not valid YAML, with Docker's message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct YamlError {
    message: String,
    /// Names an invisible character near the mistake, such as a tab. Docker has no such hint.
    pub hint: Option<String>,
}

#[derive(Debug)]
pub struct Document {
    pub value: Value,
    /// Tags that are not part of YAML, such as `!reset`, each with its path of keys.
    pub tags: Vec<(String, Vec<String>)>,
}

#[derive(Debug)]
struct Node {
    /// From 1.
    line: u64,
    /// Such as `!!str`, in its long form.
    tag: Option<String>,
    content: Content,
    /// The levels below this node, with aliases expanded. Decoding and dropping recurse so deep.
    height: usize,
}

#[derive(Debug)]
enum Content {
    Plain(String),
    Quoted(String),
    List(Vec<Rc<Node>>),
    Map(Vec<(Rc<Node>, Rc<Node>)>),
    /// The node that an anchor names.
    Alias(Rc<Node>),
}

impl Content {
    fn height(&self) -> usize {
        let above = |node: &Rc<Node>| node.height + 1;
        match self {
            Self::Plain(_) | Self::Quoted(_) => 0,
            Self::List(items) => items.iter().map(above).max().unwrap_or(0),
            Self::Map(entries) => {
                let nodes = entries.iter().flat_map(|(key, value)| [key, value]);
                nodes.map(above).max().unwrap_or(0)
            }
            Self::Alias(named) => named.height,
        }
    }
}

/// The estimated memory of a document so far.
#[derive(Default)]
struct Size(usize);

impl Size {
    fn add_node(&mut self, text_bytes: usize) -> Result<(), YamlError> {
        self.0 += NODE_BYTES + text_bytes;
        match self.0 > MAX_BYTES {
            true => Err(yaml_error(format!(
                "document expands to more than {} MiB",
                MAX_BYTES >> 20
            ))),
            false => Ok(()),
        }
    }
}

/// Reads the first document. The text behind it is ignored.
pub fn read(text: &str) -> Result<Document, YamlError> {
    let end = text.rfind(['\n', '\r']).map_or(0, |at| at + 1);
    let (lines, last) = text.split_at(end);
    if last.is_empty() {
        return parse(text, false);
    }
    let document = parse(&format!("{text}\n"), true)?;
    // Spaces are a line of a block if they are more than its indentation. Otherwise they are nothing.
    let is_nothing = last.trim().is_empty()
        && parse(&format!("{lines}\n"), true).is_ok_and(|it| it.value == document.value);
    match is_nothing {
        true => parse(lines, false),
        false => Ok(document),
    }
}

/// The parser needs a line break at the end. If that `is_added`, it is removed from a block at the end.
fn parse(text: &str, is_added: bool) -> Result<Document, YamlError> {
    let (tag_marks, hidden) = TagMarks::hide(text)
        .ok_or_else(|| yaml_error("document contains too many private-use characters"))?;
    let mut bytes = hidden.as_bytes();
    let mut parser = Parser::new();
    parser.set_input(&mut bytes);
    let mut composer = Composer {
        parser,
        text,
        tag_marks,
        added_end: is_added.then_some(hidden.len() as u64),
        anchors: BTreeMap::new(),
        open: BTreeSet::new(),
        size: Size::default(),
    };
    match composer.document()? {
        Some(root) => decode::document(&root),
        None => Ok(Document {
            value: Value::Null,
            tags: Vec::new(),
        }),
    }
}

/// Whether a plain text is read as the same text, and not as a number, a flag or the like.
pub fn reads_as_itself(text: &str) -> bool {
    matches!(scalar::plain(text), Ok(Value::String(same)) if same == text)
}

fn yaml_error(why: impl std::fmt::Display) -> YamlError {
    YamlError {
        message: format!("yaml: {why}"),
        hint: None,
    }
}

fn check_depth(depth: usize) -> Result<(), YamlError> {
    match depth > MAX_DEPTH {
        true => Err(yaml_error(format!("exceeded max depth of {MAX_DEPTH}"))),
        false => Ok(()),
    }
}

/// Builds the tree of nodes from the parser's events.
struct Composer<'a, 'b> {
    parser: Parser<&'b mut &'a [u8]>,
    text: &'a str,
    tag_marks: TagMarks,
    /// The position of a line break that was added at the end of the text.
    added_end: Option<u64>,
    anchors: BTreeMap<String, Rc<Node>>,
    /// The anchors of nodes that are not complete yet.
    open: BTreeSet<String>,
    size: Size,
}

impl Composer<'_, '_> {
    fn next(&mut self) -> Result<Event, YamlError> {
        let text = self.text;
        self.parser.parse().map_err(|error| problem(&error, text))
    }

    fn document(&mut self) -> Result<Option<Rc<Node>>, YamlError> {
        loop {
            match self.next()?.data {
                EventData::StreamEnd => return Ok(None),
                EventData::DocumentStart { .. } => break,
                _ => {}
            }
        }
        let first = self.next()?;
        self.node(first, 0).map(Some)
    }

    fn node(&mut self, event: Event, depth: usize) -> Result<Rc<Node>, YamlError> {
        check_depth(depth)?;
        let line = event.start_mark.line + 1;
        let (anchor, tag, content) = match event.data {
            EventData::Alias { anchor } => {
                let named = self.alias(&anchor)?;
                (None, None, Content::Alias(named))
            }
            EventData::Scalar {
                anchor,
                tag,
                mut value,
                style,
                ..
            } => {
                let is_block = matches!(style, ScalarStyle::Literal | ScalarStyle::Folded);
                if is_block && self.added_end == Some(event.end_mark.index) && value.ends_with('\n')
                {
                    value.pop();
                }
                let is_plain = matches!(style, ScalarStyle::Plain | ScalarStyle::Any);
                let restored = self.tag_marks.restore(value, is_plain);
                let value = restored.ok_or_else(|| {
                    yaml_error(format!("line {line}: unexpected comma after a tag"))
                })?;
                let content = match is_plain {
                    true => Content::Plain(value),
                    false => Content::Quoted(value),
                };
                (anchor, tag, content)
            }
            EventData::SequenceStart { anchor, tag, .. } => {
                self.open_anchor(anchor.as_ref());
                let mut items = Vec::new();
                while let Some(item) = self.child(depth)? {
                    items.push(item);
                }
                (anchor, tag, Content::List(items))
            }
            EventData::MappingStart { anchor, tag, .. } => {
                self.open_anchor(anchor.as_ref());
                let mut entries = Vec::new();
                while let Some(key) = self.child(depth)? {
                    let Some(value) = self.child(depth)? else {
                        break;
                    };
                    entries.push((key, value));
                }
                (anchor, tag, Content::Map(entries))
            }
            _ => return Err(yaml_error("unknown problem parsing YAML content")),
        };
        let height = content.height();
        check_depth(depth + height)?;
        // A `%TAG` directive can make a short tag long.
        self.size.add_node(tag.as_ref().map_or(0, String::len))?;
        let node = Rc::new(Node {
            line,
            tag,
            content,
            height,
        });
        if let Some(anchor) = anchor {
            self.open.remove(&anchor);
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    /// The next item of a list, or the next key or value of a map. `None` at the end.
    fn child(&mut self, depth: usize) -> Result<Option<Rc<Node>>, YamlError> {
        let event = self.next()?;
        match event.data {
            EventData::SequenceEnd | EventData::MappingEnd => Ok(None),
            _ => self.node(event, depth + 1).map(Some),
        }
    }

    fn open_anchor(&mut self, anchor: Option<&String>) {
        self.open.extend(anchor.cloned());
    }

    fn alias(&self, anchor: &str) -> Result<Rc<Node>, YamlError> {
        if self.open.contains(anchor) {
            return Err(yaml_error(format!(
                "anchor '{anchor}' value contains itself"
            )));
        }
        let known = self.anchors.get(anchor).cloned();
        known.ok_or_else(|| yaml_error(format!("unknown anchor '{anchor}' referenced")))
    }
}

/// Gives an error Docker's form. Its line is that of the context if there is one, the first line is not named,
/// and only errors about characters count lines from 1.
fn problem(error: &Error, text: &str) -> YamlError {
    if error.kind() == ErrorKind::Reader {
        let (line, letter) = first_invalid_char(text);
        return yaml_error(format!(
            "line {line}: control characters are not allowed (U+{letter:04X})"
        ));
    }
    let marks = [error.context_mark(), error.problem_mark()];
    let lines: Vec<u64> = marks.into_iter().flatten().map(|mark| mark.line).collect();
    let refusal = match lines.iter().find(|line| **line > 0) {
        Some(line) => {
            let line = line + u64::from(error.kind() == ErrorKind::Scanner);
            yaml_error(format!("line {line}: {}", error.problem()))
        }
        None => yaml_error(error.problem()),
    };
    YamlError {
        hint: invisible_mistake(text, &lines),
        ..refusal
    }
}

/// Finds a tab in an indentation or an unusual space near a mistake. `lines` are counted from 0.
fn invisible_mistake(text: &str, lines: &[u64]) -> Option<String> {
    let near = *lines.iter().min()?..=lines.iter().max()? + 2;
    let mut around = (1..)
        .zip(text.lines())
        .filter(|(number, _)| near.contains(number));
    around.find_map(|(number, line)| {
        let indent = &line[..line.len() - line.trim_start().len()];
        if indent.contains('\t') {
            return Some(format!(
                "line {number} begins with a tab, but YAML requires spaces"
            ));
        }
        let odd = line
            .chars()
            .find_map(|letter| Some((encoding::odd_space(letter)?, letter)));
        odd.map(|(name, letter)| {
            let code = u32::from(letter);
            format!("line {number} has {name} in it (U+{code:04X})")
        })
    })
}

/// The line and the code of the first character that YAML does not allow.
fn first_invalid_char(text: &str) -> (usize, u32) {
    let is_bad = |letter: &char| {
        letter.is_control() && !matches!(letter, '\t' | '\n' | '\r' | '\u{85}')
            || matches!(letter, '\u{fffe}' | '\u{ffff}')
    };
    let at = text.find(|letter| is_bad(&letter)).unwrap_or(text.len());
    let line = 1 + text[..at].matches('\n').count();
    (line, text[at..].chars().next().map_or(0, u32::from))
}

#[cfg(test)]
mod tests;
