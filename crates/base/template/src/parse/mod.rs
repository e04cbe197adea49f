//! Parses tokens into a syntax tree.

mod pipelines;

use std::collections::BTreeMap;

use super::Library;
use super::TemplateFault;
use super::lex::{Kind, Token, lex};
use super::literal::unquoted;
use super::tree::{Node, Tree};

/// How deep templates and parentheses may be nested.
const MAX_DEPTH: usize = 64;

type ParseResult<T> = Result<T, TemplateFault>;

pub(super) fn parse(source: &str, library: Library<'_>) -> ParseResult<Tree> {
    let mut parser = Parser {
        library,
        tokens: lex(source),
        at: 0,
        depth: 0,
        ranges: 0,
        variables: vec!["$".to_owned()],
        named: BTreeMap::new(),
    };
    let mut nodes = Vec::new();
    while parser.peek().kind != Kind::End {
        if parser.begins_definition() {
            parser.definition()?;
            continue;
        }
        match parser.part()? {
            Part::Node(node) => nodes.push(node),
            Part::Else => return Err(parser.wrong("unexpected {{else}}")),
            Part::End => return Err(parser.wrong("unexpected {{end}}")),
        }
    }
    Ok(Tree {
        nodes,
        named: parser.named,
    })
}

struct Parser<'a> {
    library: Library<'a>,
    tokens: Vec<Token>,
    at: usize,
    depth: usize,
    ranges: usize,
    /// The variables in scope.
    variables: Vec<String>,
    named: BTreeMap<String, Vec<Node>>,
}

enum Part {
    Node(Node),
    Else,
    End,
}

impl Parser<'_> {
    fn peek(&self) -> &Token {
        &self.tokens[self.at.min(self.tokens.len() - 1)]
    }

    fn next(&mut self) -> Token {
        let token = self.peek().clone();
        self.at += 1;
        token
    }

    fn skip_spaces(&mut self) {
        while self.peek().kind == Kind::Space {
            self.at += 1;
        }
    }

    fn next_word(&mut self) -> Token {
        self.skip_spaces();
        self.next()
    }

    fn wrong(&self, text: impl Into<String>) -> TemplateFault {
        TemplateFault::new(text, self.peek().at)
    }

    fn unexpected(&self, token: &Token, context: &str) -> TemplateFault {
        let shown = match token.kind {
            Kind::Error => return TemplateFault::new(token.text.as_str(), token.at),
            Kind::End => "EOF".to_owned(),
            Kind::Keyword | Kind::Dot | Kind::Nil => format!("<{}>", token.text),
            _ if token.text.len() > 10 => {
                let cut: String = token.text.chars().take(10).collect();
                format!("{cut:?}...")
            }
            _ => format!("{:?}", token.text),
        };
        TemplateFault::new(format!("unexpected {shown} in {context}"), token.at)
    }

    fn expect(&mut self, kind: Kind, context: &str) -> ParseResult<Token> {
        let token = self.next_word();
        match token.kind == kind {
            true => Ok(token),
            false => Err(self.unexpected(&token, context)),
        }
    }

    fn deeper(&mut self) -> ParseResult<()> {
        self.depth += 1;
        match self.depth > MAX_DEPTH {
            true => Err(self.wrong("the template nests too deep")),
            false => Ok(()),
        }
    }

    fn part(&mut self) -> ParseResult<Part> {
        let token = self.next();
        match token.kind {
            Kind::Text => Ok(Part::Node(Node::Text(token.text))),
            Kind::Open => self.action(),
            _ => Err(self.unexpected(&token, "input")),
        }
    }

    /// Reads the nodes up to an `end` or `else`. Returns which one it was.
    fn parts(&mut self) -> ParseResult<(Vec<Node>, bool)> {
        self.deeper()?;
        let mut nodes = Vec::new();
        loop {
            if self.peek().kind == Kind::End {
                return Err(self.wrong("unexpected EOF"));
            }
            match self.part()? {
                Part::Node(node) => nodes.push(node),
                ending => {
                    self.depth -= 1;
                    return Ok((nodes, matches!(ending, Part::Else)));
                }
            }
        }
    }

    fn action(&mut self) -> ParseResult<Part> {
        self.skip_spaces();
        if self.peek().kind != Kind::Keyword {
            let pipe = self.pipe("command", Kind::Close)?;
            return Ok(Part::Node(Node::Print(pipe)));
        }
        let keyword = self.next();
        let context = keyword.text.as_str();
        Ok(Part::Node(match context {
            "end" => {
                self.expect(Kind::Close, "end")?;
                return Ok(Part::End);
            }
            "else" => {
                self.skip_spaces();
                if !matches!(self.peek().text.as_str(), "if" | "with") {
                    self.expect(Kind::Close, "else")?;
                }
                return Ok(Part::Else);
            }
            "break" | "continue" => {
                let token = self.next_word();
                if token.kind != Kind::Close {
                    return Err(self.unexpected(&token, &format!("{{{{{context}}}}}")));
                }
                if self.ranges == 0 {
                    let text = format!("{{{{{context}}}}} outside {{{{range}}}}");
                    return Err(TemplateFault::new(text, token.at));
                }
                match context {
                    "break" => Node::Break,
                    _ => Node::Continue,
                }
            }
            "template" => self.template(keyword.at)?,
            // Templates can only be defined at the outermost level.
            "define" => return Err(self.unexpected(&keyword, "command")),
            "block" => {
                let name = self.name("block clause")?;
                let pipe = self.pipe("block clause", Kind::Close)?;
                self.body_of(&name, "block clause")?;
                Node::Template(name, Some(pipe), keyword.at)
            }
            _ => self.control(context)?,
        }))
    }

    /// Whether a `define` is next. Skips it.
    fn begins_definition(&mut self) -> bool {
        let begin = self.at;
        if self.peek().kind == Kind::Open {
            self.next();
            let token = self.next_word();
            if token.kind == Kind::Keyword && token.text == "define" {
                return true;
            }
        }
        self.at = begin;
        false
    }

    fn definition(&mut self) -> ParseResult<()> {
        let name = self.name("define clause")?;
        self.expect(Kind::Close, "define clause")?;
        self.body_of(&name, "define clause")
    }

    /// Reads the body of a named template. It does not see the variables and ranges around it.
    fn body_of(&mut self, name: &str, context: &str) -> ParseResult<()> {
        let variables = std::mem::replace(&mut self.variables, vec!["$".to_owned()]);
        let ranges = std::mem::take(&mut self.ranges);
        let (nodes, is_else) = self.parts()?;
        if is_else {
            return Err(self.wrong(format!("unexpected {{{{else}}}} in {context}")));
        }
        (self.variables, self.ranges) = (variables, ranges);
        match self.named.get(name).filter(|known| !is_empty(known)) {
            None => {
                self.named.insert(name.to_owned(), nodes);
            }
            Some(_) if is_empty(&nodes) => {}
            Some(_) => {
                let text = format!("template: multiple definition of template {name:?}");
                return Err(self.wrong(text));
            }
        }
        Ok(())
    }

    fn name(&mut self, context: &str) -> ParseResult<String> {
        let token = self.expect(Kind::Quoted, context)?;
        unquoted(&token)
    }

    fn template(&mut self, at: usize) -> ParseResult<Node> {
        let name = self.name("template clause")?;
        self.skip_spaces();
        let pipe = if self.peek().kind == Kind::Close {
            self.next();
            None
        } else {
            Some(self.pipe("template clause", Kind::Close)?)
        };
        Ok(Node::Template(name, pipe, at))
    }

    /// Reads an `if`, `with` or `range` after its name.
    fn control(&mut self, context: &str) -> ParseResult<Node> {
        let known = self.variables.len();
        let pipe = self.pipe(context, Kind::Close)?;
        let is_range = context == "range";
        self.ranges += usize::from(is_range);
        let (body, is_else) = self.parts()?;
        self.ranges -= usize::from(is_range);
        let mut otherwise = Vec::new();
        if is_else {
            if !is_range && self.peek().kind == Kind::Keyword && self.peek().text == context {
                self.next();
                self.deeper()?;
                otherwise.push(self.control(context)?);
                self.depth -= 1;
            } else {
                let (nodes, again) = self.parts()?;
                if again {
                    return Err(self.wrong("expected end; found {{else}}"));
                }
                otherwise = nodes;
            }
        }
        self.variables.truncate(known);
        Ok(match context {
            "if" => Node::If(pipe, body, otherwise),
            "with" => Node::With(pipe, body, otherwise),
            _ => Node::Range(pipe, body, otherwise),
        })
    }
}

/// Whether the nodes are only spaces. Such a template does not replace another one with the same
/// name.
fn is_empty(nodes: &[Node]) -> bool {
    let is_space = |node: &Node| matches!(node, Node::Text(text) if text.trim().is_empty());
    nodes.iter().all(is_space)
}
