//! Go templates, for `--format` and for placeholders in services and configs.
//!
//! The whole language and Go's built-in functions are supported; [`Library`] names the additional ones.
//! Values are JSON. `types.rs` has their Go types. Where the type is unknown, the name of a field tells the
//! zero value of a missing one (`values.rs`). Strings are UTF-8, so a partial character such as `"\xff"`
//! becomes a replacement character. Complex numbers and hexadecimal floats are not supported. Times,
//! durations and file modes have methods (`methods`). Templates nest up to 64 levels and call each other up
//! to 256 levels deep. The work of a rendering is limited (`budget.rs`).

mod budget;
mod compare;
mod eval;
mod functions;
mod json;
mod layout;
mod lex;
mod literal;
mod methods;
mod parse;
mod printf;
mod quote;
pub mod task;
mod tree;
mod typed_value;
mod types;
mod values;

use serde_json::Value;

use budget::Budget;
use task::Payload;
use tree::Tree;
use typed_value::{TypeHint, TypedValue};

pub use json::{escaped, escaped_json, indented_json};
pub use printf::shortest;
pub use quote::quoted;
pub use values::LABELS;

/// Why a template does not compile or render, with Go's text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("template: {name}:{line}{text}")]
pub struct TemplateError {
    name: String,
    line: usize,
    text: String,
    pub partial: String,
}

impl TemplateError {
    /// The same for a template with a name.
    pub fn named(&self, name: &str) -> String {
        let text = self
            .text
            .replacen("executing \"\"", &format!("executing \"{name}\""), 1);
        format!("template: {name}:{}{text}", self.line)
    }
}

/// The functions of templates beside those of Go.
#[derive(Debug, Clone, Copy)]
pub enum Library<'a> {
    /// The functions of Docker's command line: `json`, `split`, `join`, `title`, `lower`, `upper`, `pad`,
    /// `truncate`.
    Formats,
    /// For placeholders in service specs: has another `join`, and a missing key is an error.
    Specs,
    /// For templates in secrets and configs: has also `env`, `secret` and `config`.
    Payloads(&'a Payload),
}

/// An error and its position in the template.
#[derive(Debug)]
pub(crate) struct TemplateFault {
    text: String,
    at: usize,
    /// The name of the template, if it has one.
    name: Option<String>,
}

impl TemplateFault {
    fn new(text: impl Into<String>, at: usize) -> Self {
        Self {
            text: text.into(),
            at,
            name: None,
        }
    }

    /// Adds the name of the template, unless it has one already.
    fn within(mut self, name: &str) -> Self {
        self.name.get_or_insert_with(|| name.to_owned());
        self
    }
}

/// A compiled template.
#[derive(Debug, Clone)]
pub struct Template {
    name: &'static str,
    source: String,
    tree: Tree,
}

impl Template {
    /// Compiles a template of `--format`.
    pub fn compile(source: &str) -> Result<Self, TemplateError> {
        Self::named("", source, Library::Formats)
    }

    /// Compiles a template with a name for error messages, and a set of functions.
    fn named(
        name: &'static str,
        source: &str,
        library: Library<'_>,
    ) -> Result<Self, TemplateError> {
        match parse::parse(source, library) {
            Ok(tree) => Ok(Self {
                name,
                source: source.to_owned(),
                tree,
            }),
            Err(mistake) => Err(TemplateError {
                name: name.to_owned(),
                line: place(source, mistake.at).0,
                text: format!(": {}", mistake.text),
                partial: String::new(),
            }),
        }
    }

    /// Renders an object of the API. `of` is its Go type.
    pub fn render(&self, object: &Value, of: &str) -> Result<String, TemplateError> {
        let type_hint = match types::known(of) {
            Some(of) => TypeHint::Go(of),
            None => TypeHint::Guess(String::new()),
        };
        self.render_format(object, type_hint, false)
    }

    /// Renders an object of unknown type.
    pub fn render_raw(&self, object: &Value) -> Result<String, TemplateError> {
        self.render_format(object, TypeHint::Raw, false)
    }

    /// Renders an object that has all its fields. `kind` is the name of its type.
    pub fn render_as(&self, object: &Value, kind: &str) -> Result<String, TemplateError> {
        self.render_format(object, TypeHint::Row(kind.to_owned()), false)
    }

    /// Renders the headings of a table, which functions do not change.
    pub fn render_heads(&self, heads: &Value) -> Result<String, TemplateError> {
        self.render_format(heads, TypeHint::Go("map[string]string"), true)
    }

    fn render_format(
        &self,
        object: &Value,
        type_hint: TypeHint,
        heads: bool,
    ) -> Result<String, TemplateError> {
        let budget = Budget::for_object(object);
        self.render_shaped(object, type_hint, heads, Library::Formats, &budget)
    }

    fn render_shaped(
        &self,
        object: &Value,
        type_hint: TypeHint,
        heads: bool,
        library: Library<'_>,
        budget: &Budget,
    ) -> Result<String, TemplateError> {
        let held = TypedValue {
            value: object.clone(),
            type_hint,
        };
        let (text, mistake) = eval::render(&self.tree, &held, heads, library, budget);
        match mistake {
            None => Ok(text),
            Some(mistake) => Err(TemplateError {
                partial: text,
                ..self.error(&mistake)
            }),
        }
    }

    fn error(&self, mistake: &TemplateFault) -> TemplateError {
        let (line, column) = place(&self.source, mistake.at);
        TemplateError {
            name: self.name.to_owned(),
            line,
            text: format!(
                ":{column}: executing {:?} {}",
                mistake.name.as_deref().unwrap_or(self.name),
                mistake.text
            ),
            partial: String::new(),
        }
    }
}

/// Expands the placeholders in a text of a service, secret or config.
fn expand(
    text: &str,
    object: impl FnOnce() -> Value,
    of: &'static str,
    library: Library<'_>,
    budget: &Budget,
) -> Result<String, TemplateError> {
    if !text.contains("{{") {
        return Ok(text.to_owned());
    }
    let template = Template::named("expansion", text, library)?;
    template.render_shaped(&object(), TypeHint::Go(of), false, library, budget)
}

/// The line, from 1, and the column, from 0.
fn place(source: &str, at: usize) -> (usize, usize) {
    let before = source.get(..at).unwrap_or(source);
    let line = before.matches('\n').count() + 1;
    (
        line,
        before.len() - before.rfind('\n').map_or(0, |end| end + 1),
    )
}

#[cfg(test)]
mod tests;
