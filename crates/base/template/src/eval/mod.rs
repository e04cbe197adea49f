//! Renders the syntax tree of a template.

mod calls;
mod terms;

use super::budget::{Budget, STEP_BYTES, size};
use super::tree::{Command, Node, Pipe, Term, Tree};
use super::typed_value::TypedValue;
use super::values::print;
use super::{Library, TemplateFault};

/// How many bodies of templates and of their `if`, `with` and `range` may be open when another template is
/// called. The parser limits the nesting within one template.
const MAX_DEPTH: usize = 256;

/// Renders the tree. Returns the output, and the error that ended it early.
pub(super) fn render(
    tree: &Tree,
    object: &TypedValue,
    heads: bool,
    library: Library<'_>,
    budget: &Budget,
) -> (String, Option<TemplateFault>) {
    let mut scope = Scope {
        library,
        budget,
        tree,
        heads,
        bodies: 0,
        variables: vec![("$".to_owned(), object.clone())],
        out: String::new(),
    };
    let copied = scope.spend(size(&object.value));
    let mistake = copied.and_then(|()| scope.nodes(&tree.nodes, object)).err();
    (scope.out, mistake)
}

/// What is counted for each number of a `range` over a number.
const ITEM_BYTES: usize = size_of::<(TypedValue, TypedValue)>();

struct Scope<'a> {
    library: Library<'a>,
    budget: &'a Budget,
    tree: &'a Tree,
    /// Whether the values are headings of a table, which functions do not change.
    heads: bool,
    bodies: usize,
    /// The variables in scope, the innermost last.
    variables: Vec<(String, TypedValue)>,
    out: String,
}

#[derive(PartialEq)]
enum Flow {
    Next,
    Break,
    Continue,
}

impl Scope<'_> {
    /// Counts a step that produces so many bytes.
    fn spend(&self, bytes: usize) -> Result<(), TemplateFault> {
        let spent = self.budget.spend(bytes.saturating_add(STEP_BYTES));
        spent.map_err(|why| TemplateFault::new(why, 0))
    }

    fn write(&mut self, text: &str) -> Result<(), TemplateFault> {
        self.spend(text.len())?;
        self.out.push_str(text);
        Ok(())
    }

    fn nodes(&mut self, nodes: &[Node], dot: &TypedValue) -> Result<Flow, TemplateFault> {
        self.bodies += 1;
        let mut flow = Flow::Next;
        for node in nodes {
            flow = self.node(node, dot)?;
            if flow != Flow::Next {
                break;
            }
        }
        self.bodies -= 1;
        Ok(flow)
    }

    fn node(&mut self, node: &Node, dot: &TypedValue) -> Result<Flow, TemplateFault> {
        let known = self.variables.len();
        let mut flow = Flow::Next;
        match node {
            Node::Text(text) => self.write(text)?,
            Node::Print(pipe) => {
                let value = self.pipe(pipe, dot)?;
                if pipe.names.is_empty() {
                    self.write(&print(&value))?;
                }
                return Ok(flow);
            }
            Node::If(pipe, body, otherwise) => {
                let taken = self.pipe(pipe, dot)?.is_true();
                flow = self.nodes(if taken { body } else { otherwise }, dot)?;
            }
            Node::With(pipe, body, otherwise) => {
                let value = self.pipe(pipe, dot)?;
                flow = match value.is_true() {
                    true => self.nodes(body, &value)?,
                    false => self.nodes(otherwise, dot)?,
                };
            }
            Node::Range(pipe, body, otherwise) => {
                flow = self.range(pipe, body, otherwise, dot)?;
            }
            Node::Template(name, pipe, at) => self.template(name, pipe.as_ref(), *at, dot)?,
            Node::Break => return Ok(Flow::Break),
            Node::Continue => return Ok(Flow::Continue),
        }
        self.variables.truncate(known);
        Ok(flow)
    }

    fn template(
        &mut self,
        name: &str,
        pipe: Option<&Pipe>,
        at: usize,
        dot: &TypedValue,
    ) -> Result<(), TemplateFault> {
        self.spend(name.len())?;
        let shown = || match pipe {
            Some(pipe) => format!("{{{{template {name:?} {pipe}}}}}"),
            None => format!("{{{{template {name:?}}}}}"),
        };
        let wrong = |why: String| TemplateFault::new(format!("at <{}>: {why}", shown()), at + 9);
        let tree = self.tree;
        let Some(nodes) = tree.named.get(name) else {
            return Err(wrong(format!("template {name:?} not defined")));
        };
        if self.bodies >= MAX_DEPTH {
            return Err(wrong(format!(
                "exceeded maximum template depth ({MAX_DEPTH})"
            )));
        }
        let value = match pipe {
            Some(pipe) => self.pipe(pipe, dot)?,
            None => TypedValue::nothing(),
        };
        let outer = std::mem::replace(&mut self.variables, vec![("$".to_owned(), value.clone())]);
        let done = self.nodes(nodes, &value);
        done.map_err(|mistake| mistake.within(name))?;
        self.variables = outer;
        Ok(())
    }

    fn range(
        &mut self,
        pipe: &Pipe,
        body: &[Node],
        otherwise: &[Node],
        dot: &TypedValue,
    ) -> Result<Flow, TemplateFault> {
        let value = self.pipe(pipe, dot)?.pointed();
        let items = match (value.items(), value.value.as_i64()) {
            (Some(items), _) => items,
            (None, Some(_)) if pipe.names.len() > 1 => {
                let number = print(&value);
                let why = format!("can't use {number} to iterate over more than one variable");
                return Err(self.wrong_pipe(pipe, why));
            }
            (None, Some(count)) => {
                let items = usize::try_from(count).unwrap_or(0);
                self.spend(items.saturating_mul(ITEM_BYTES))?;
                let item = |at| (TypedValue::number(at), TypedValue::number(at));
                (0..items).map(item).collect()
            }
            _ if self.heads => Vec::new(),
            _ => {
                let why = format!("range can't iterate over {}", print(&value));
                return Err(self.wrong_pipe(pipe, why));
            }
        };
        if items.is_empty() {
            return self.nodes(otherwise, dot);
        }
        let known = self.variables.len();
        for (key, item) in items {
            let values = match pipe.names.len() {
                1 => vec![item.clone()],
                _ => vec![key, item.clone()],
            };
            for (name, value) in pipe.names.iter().zip(values) {
                match pipe.assigns {
                    true => self.assign(name, value),
                    false => {
                        self.variables.push((name.clone(), value));
                        true
                    }
                };
            }
            let flow = self.nodes(body, &item)?;
            self.variables.truncate(known);
            if flow == Flow::Break {
                break;
            }
        }
        Ok(Flow::Next)
    }

    /// Evaluates a pipeline, and sets its variables.
    fn pipe(&mut self, pipe: &Pipe, dot: &TypedValue) -> Result<TypedValue, TemplateFault> {
        let value = self.value_of(pipe, dot)?;
        for name in &pipe.names {
            match pipe.assigns {
                true if !self.assign(name, value.clone()) => {
                    return Err(self.wrong_pipe(pipe, format!("undefined variable: {name}")));
                }
                true => {}
                false => self.variables.push((name.clone(), value.clone())),
            }
        }
        Ok(value)
    }

    /// Assigns to a variable. Returns false if it does not exist.
    fn assign(&mut self, name: &str, value: TypedValue) -> bool {
        let mut known = self.variables.iter_mut().rev();
        let found = known.find(|(known, _)| known == name);
        found.map(|(_, held)| *held = value).is_some()
    }

    fn value_of(&mut self, pipe: &Pipe, dot: &TypedValue) -> Result<TypedValue, TemplateFault> {
        let mut last = None;
        for command in &pipe.commands {
            let value = self.command(command, dot, last)?;
            self.spend(size(&value.value))?;
            last = Some(value);
        }
        Ok(last.unwrap_or_else(TypedValue::nothing))
    }

    /// An error about a term.
    #[allow(clippy::unused_self)] // reads as the others do
    fn term_error(&self, term: Option<&Term>, command: &Command, why: String) -> TemplateFault {
        let shown = term.map_or_else(|| command.to_string(), ToString::to_string);
        let at = term.and_then(Term::at).unwrap_or(command.at);
        TemplateFault::new(format!("at <{shown}>: {why}"), at)
    }
}
