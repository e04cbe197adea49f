//! Reads the routes of the Engine API from the source of its routers.

use std::collections::BTreeSet;
use std::path::Path;

use regex::Regex;

fn sources(dir: &Path, all: &mut String) {
    for entry in dir.read_dir().unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, all);
        } else if !path.ends_with("tests.rs") {
            let text = std::fs::read_to_string(path).unwrap();
            all.push_str(text.split("#[cfg(test)]\nmod tests {").next().unwrap());
        }
    }
}

fn function<'a>(source: &'a str, beginning: &str) -> &'a str {
    let (_, rest) = source.split_once(beginning).unwrap();
    rest.split("\n}\n").next().unwrap()
}

fn strings(text: &str) -> impl Iterator<Item = &str> {
    text.split('"').skip(1).step_by(2)
}

/// The words that the arms of a function's `match` compare with.
fn arms(function: &str) -> Vec<String> {
    let arm = Regex::new(r#"(?m)^ {8}(?:\| )?("\w+"(?: \| "\w+")*)"#).unwrap();
    let lists = arm.captures_iter(function).map(|it| it.extract::<1>().1[0]);
    lists.flat_map(strings).map(str::to_owned).collect()
}

/// All routes, such as `GET images/*/json`, and the first segments that the main router knows.
pub(super) fn routes() -> (BTreeSet<String>, Vec<String>) {
    let mut source = String::new();
    sources(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join("../../skep/src/http"),
        &mut source,
    );
    let mut routes = BTreeSet::<String>::new();
    let pattern =
        Regex::new(r#"\(\s*(_|"[A-Z]+"(?: \| "[A-Z]+")*),\s*((?:\["[^\]]*\][\s|]*)+),?\s*\)"#)
            .unwrap();
    let slice = Regex::new(r"\[([^\]]*)\]").unwrap();
    for (_, [methods, paths]) in pattern.captures_iter(&source).map(|it| it.extract()) {
        for (_, [path]) in slice.captures_iter(paths).map(|it| it.extract()) {
            let segments = path
                .split(',')
                .map(|part| strings(part).next().unwrap_or("*"));
            let path = segments.collect::<Vec<_>>().join("/");
            for method in methods.split(" | ") {
                routes.insert(format!("{} {path}", strings(method).next().unwrap_or("*")));
            }
        }
    }
    // The router of containers passes the last segment on to a function for each method.
    for (method, beginning) in [
        ("GET", "async fn get(call: Call, id: &str, what: &str)"),
        (
            "POST",
            "async fn post(mut call: Call, id: &str, what: &str)",
        ),
    ] {
        assert!(routes.remove(&format!("{method} containers/*/*")));
        let verbs = arms(function(&source, beginning));
        routes.extend(
            verbs
                .iter()
                .map(|verb| format!("{method} containers/*/{verb}")),
        );
    }
    // Patterns that find the names of links, or only answer that there are no checkpoints.
    for no_route in [
        "DELETE containers/*/*",
        "* containers/*/*/*",
        "* containers/*/attach/ws",
    ] {
        assert!(routes.remove(no_route), "{no_route}");
    }
    routes.retain(|route| !route.contains("/checkpoints"));
    routes.insert("* containers/*/checkpoints".to_owned());
    (
        routes,
        arms(function(&source, "async fn route(call: Call, path: &str)")),
    )
}
