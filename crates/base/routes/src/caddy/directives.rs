//! Compiles the directives of a site, in the order in which Caddy runs them.

use skep_middleware::table::{HeaderChange, Middleware, Rule, Scheme};
use skep_middleware::{Template, check_middleware};

use super::ignored::{is_ignored, is_ignored_option};
use super::matchers::{self, Scope};
use super::tree::{Directive, LabelError};

/// `handle_path` is sorted among `handle`.
const ORDER: [&str; 7] = [
    "header",
    "redir",
    "request_header",
    "encode",
    "handle",
    "respond",
    "reverse_proxy",
];

/// One way through a site. The first whose rules all match takes a request.
#[derive(Clone, Debug, Default)]
pub(super) struct Branch {
    pub rules: Vec<Rule>,
    pub specificity: u64,
    pub middlewares: Vec<Middleware>,
    /// Absent where `redir` or `respond` answers instead of a task.
    pub upstream: Option<(Scheme, u16)>,
}

/// The branches of a site, or of a `handle` in it. `outer` has what applies before the block.
pub(super) fn branches(
    block: &Directive,
    site: &Directive,
    mut outer: Branch,
) -> Result<Vec<Branch>, LabelError> {
    let is_site = std::ptr::eq(block, site);
    let mut all = Vec::new();
    for (rank, (scope, words), directive) in sorted(block, site)? {
        check_headers_unchanged(directive, &scope, &outer)?;
        let mut branch = outer.clone();
        branch.rules.extend(scope.rule.clone());
        branch.specificity += scope.path.as_ref().map_or(0, |it| it.len() as u64);
        match ORDER[rank] {
            "handle" => {
                if !words.is_empty() {
                    return Err(directive.error("it takes one matcher"));
                }
                branch.middlewares.extend(prefix_stripper(directive)?);
                all.extend(branches(directive, site, branch)?);
            }
            // Routes are chosen by the path that the client sent.
            "reverse_proxy" if scope.rule.is_some() && block.name == "handle_path" => {
                return Err(directive.error("a matcher is not supported here"));
            }
            "reverse_proxy" => all.push(reverse_proxy(directive, words, branch)?),
            name => {
                let is_final = matches!(name, "redir" | "respond") && scope.rule.is_none();
                let is_header = name == "header";
                let middleware = conditional(middleware(directive, words)?, scope);
                // Response headers are set on the way back, so the last one goes first.
                let position = outer
                    .middlewares
                    .iter()
                    .rposition(|it| matches!(it, Middleware::ReplacePathPattern { .. }))
                    .map_or(0, |at| at + 1);
                outer.middlewares.insert(
                    if is_header {
                        position
                    } else {
                        outer.middlewares.len()
                    },
                    middleware,
                );
                if is_final {
                    all.push(outer);
                    return Ok(all);
                }
            }
        }
        if all.last().is_some_and(|it| it.rules == outer.rules) {
            return Ok(all);
        }
    }
    if !is_site {
        return Err(block.error("it needs a reverse_proxy, redir or respond for all its requests"));
    }
    // Another service may have the rest of the domain.
    if all.is_empty()
        || site
            .children()
            .any(|it| ["redir", "respond"].contains(&it.name.as_str()))
    {
        outer.middlewares.push(Middleware::status(200));
        all.push(outer);
    }
    Ok(all)
}

/// A directive's position in [`ORDER`], its matcher and its other words.
type Sorted<'a> = (usize, (Scope, &'a [String]), &'a Directive);

fn sorted<'a>(block: &'a Directive, site: &Directive) -> Result<Vec<Sorted<'a>>, LabelError> {
    let is_site = std::ptr::eq(block, site);
    let mut sorted: Vec<Sorted<'a>> = Vec::new();
    for directive in block
        .children()
        .filter(|directive| !is_ignored(directive))
        .filter(|it| !is_site || it.name != "tls" && !it.name.starts_with('@'))
    {
        let name = if directive.name == "handle_path" {
            "handle"
        } else {
            &directive.name
        };
        let rank = ORDER
            .iter()
            .position(|it| *it == name && (is_site || name != "handle"))
            .ok_or_else(|| directive.error("unsupported directive"))?;
        let matched = matchers::split(directive, site)?;
        let before = sorted.iter().rposition(|(other, (scope, _), _)| {
            *other < rank || *other == rank && !matched.0.precedes(scope)
        });
        sorted.insert(before.map_or(0, |at| at + 1), (rank, matched, directive));
    }
    Ok(sorted)
}

/// Caddy matches the new value of a changed header, or the old one if it merges adjacent directives. Routes here are
/// chosen before any change.
fn check_headers_unchanged(
    directive: &Directive,
    scope: &Scope,
    before: &Branch,
) -> Result<(), LabelError> {
    let mut changes = before.middlewares.iter().flat_map(request_changes);
    match changes.find(|it| {
        scope
            .rule
            .as_ref()
            .is_some_and(|rule| reads(rule, &it.name))
    }) {
        Some(change) => Err(directive.error(format!(
            "a matcher for {} after its request_header is not supported",
            change.name
        ))),
        None => Ok(()),
    }
}

fn request_changes(middleware: &Middleware) -> &[HeaderChange] {
    match middleware {
        Middleware::When(_, inner) => request_changes(inner),
        Middleware::Headers { request, .. } => request,
        _ => &[],
    }
}

fn reads(rule: &Rule, header: &str) -> bool {
    match rule {
        Rule::All(rules) | Rule::Any(rules) => rules.iter().any(|it| reads(it, header)),
        Rule::Not(rule) => reads(rule, header),
        Rule::Host(_) | Rule::HostPattern(_) => header.eq_ignore_ascii_case("host"),
        Rule::Header { name, .. } | Rule::HeaderPattern { name, .. } => {
            header.eq_ignore_ascii_case(name)
        }
        _ => false,
    }
}

fn conditional(middleware: Middleware, scope: Scope) -> Middleware {
    match scope.rule {
        Some(rule) => Middleware::When(rule, Box::new(middleware)),
        None => middleware,
    }
}

fn prefix_stripper(handle: &Directive) -> Result<Option<Middleware>, LabelError> {
    if handle.name != "handle_path" {
        return Ok(None);
    }
    let path = handle
        .words
        .first()
        .filter(|it| it.starts_with('/') && it.is_ascii())
        .ok_or_else(|| handle.error("it takes a path in ASCII"))?;
    let prefix = regex::escape(path.trim_end_matches('*').trim_end_matches('/'));
    Ok(Some(Middleware::ReplacePathPattern {
        pattern: format!("(?i)^{prefix}/?"),
        replacement: "/".to_owned(),
    }))
}

fn reverse_proxy(
    directive: &Directive,
    words: &[String],
    mut branch: Branch,
) -> Result<Branch, LabelError> {
    branch.upstream = match words {
        [only] => upstream(only),
        _ => None,
    };
    if branch.upstream.is_none() {
        return Err(directive.error(format!(
            "{:?} is not {{{{upstreams PORT}}}}",
            words.join(" ")
        )));
    }
    for option in directive.children() {
        match option.name.as_str() {
            "header_up" if is_sent_by_default(&option.words) => {}
            "header_up" | "header_down" => {
                branch.middlewares.push(middleware(option, &option.words)?)
            }
            _ if is_ignored_option(option) => {}
            _ => return Err(option.error("unsupported directive")),
        }
    }
    Ok(branch)
}

fn is_sent_by_default(header: &[String]) -> bool {
    matches!(
        header.join(" ").to_ascii_lowercase().as_str(),
        "x-real-ip {remote_host}"
            | "x-real-ip {client_ip}"
            | "x-forwarded-proto {scheme}"
            | "host {hostport}"
    )
}

/// `{{upstreams 8080}}`, `{{ upstreams https 8443 }}`
pub(super) fn upstream(word: &str) -> Option<(Scheme, u16)> {
    let mut words = word
        .strip_prefix("{{")?
        .strip_suffix("}}")?
        .split_whitespace();
    words.next().filter(|it| *it == "upstreams")?;
    let (mut scheme, mut port) = (Scheme::Http, None);
    for word in words {
        match word {
            "http" => {}
            "https" => scheme = Scheme::Https,
            "h2c" => scheme = Scheme::H2c,
            number => port = Some(number.parse().ok().filter(|it| *it != 0)?),
        }
    }
    Some((
        scheme,
        port.unwrap_or(if scheme == Scheme::Https { 443 } else { 80 }),
    ))
}

fn middleware(directive: &Directive, words: &[String]) -> Result<Middleware, LabelError> {
    let status = |word: &String| match word.as_str() {
        "permanent" => Ok(301),
        "temporary" => Ok(302),
        _ => word
            .parse()
            .map_err(|_| directive.error(format!("unsupported status {word:?}"))),
    };
    let respond = |status, location: Option<&String>, body: &str| Middleware::Respond {
        status,
        location: location.cloned(),
        body: body.to_owned(),
    };
    if directive.name != "header" {
        directive.check_leaf()?;
    }
    let middleware = match (directive.name.as_str(), words) {
        _ if words.iter().any(|it| it.contains("{{")) => {
            return Err(directive.error("templates are not supported"));
        }
        ("encode", _) => Middleware::Compress {
            min_bytes: 512,
            excluded: Vec::new(),
        },
        ("redir", [to]) => respond(302, Some(to), ""),
        ("redir", [to, code]) => respond(status(code)?, Some(to), ""),
        ("respond", [code]) if code.len() == 3 && code.parse::<u16>().is_ok() => {
            Middleware::status(status(code)?)
        }
        ("respond", [body]) => respond(200, None, body),
        ("respond", [body, code]) => respond(status(code)?, None, body),
        ("redir" | "respond", _) => return Err(directive.error("wrong number of arguments")),
        (name, _) => {
            let own = words
                .split_first()
                .map(|(name, values)| header(directive, name, values));
            let changes = own
                .into_iter()
                .chain(directive.children().map(|it| {
                    it.check_leaf()
                        .and_then(|()| header(it, &it.name, &it.words))
                }))
                .collect::<Result<_, _>>()?;
            let (request, response) = if matches!(name, "request_header" | "header_up") {
                (changes, Vec::new())
            } else {
                (Vec::new(), changes)
            };
            Middleware::Headers {
                request,
                response,
                strict_transport: None,
            }
        }
    };
    check_middleware(&middleware)
        .map(|()| middleware)
        .map_err(|error| directive.error(error))
}

fn header(
    directive: &Directive,
    name: &str,
    values: &[String],
) -> Result<HeaderChange, LabelError> {
    let unsupported = "a header takes one value without placeholders, quoted if it has spaces";
    let (name, value) = match (name.strip_prefix('-'), values) {
        (Some(name), []) if !name.contains('*') => (name, ""),
        (None, [value]) if Template::new(value).is_ok_and(|it| it.is_literal()) => {
            (name.trim_start_matches(['+', '>']), value.as_str())
        }
        _ => return Err(directive.error(unsupported)),
    };
    Ok(HeaderChange {
        name: name.to_owned(),
        value: value.to_owned(),
    })
}
