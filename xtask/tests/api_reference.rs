//! `docs/manual/api.md` lists exactly the routes that skep serves and Docker does not.
//!
//! The routes are read from the features' `api` modules, and from the dashboard's source. That assigns a role to every
//! other route, and its own tests compare that list with the engine's routers.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const METHODS: [&str; 6] = ["GET", "HEAD", "POST", "PUT", "DELETE", "*"];

/// The paths of the Docker Engine API: the first segment, and what can follow it. `.` is nothing, and `*` a name.
/// `session` is left out, because the dashboard has a route of that name too.
const DOCKER: &[(&str, &str)] = &[
    ("_ping", "."),
    ("auth", "."),
    ("build", ". cancel prune"),
    ("commit", "."),
    ("configs", ". * create */update"),
    (
        "containers",
        "* create json prune */archive */attach */attach/ws */changes */checkpoints */exec */export */json */kill \
         */logs */pause */rename */resize */restart */start */stats */stop */top */unpause */update */wait",
    ),
    ("distribution", "*/json"),
    ("events", "."),
    ("exec", "*/json */resize */start"),
    ("grpc", "."),
    (
        "images",
        "* create get json load prune search */attestations */get */history */json */push */tag",
    ),
    ("info", "."),
    ("networks", ". * create prune */connect */disconnect"),
    ("nodes", ". * */update"),
    (
        "plugins",
        ". * create privileges pull */disable */enable */json */push */set */upgrade",
    ),
    ("secrets", ". * create */update"),
    ("services", ". * create */logs */update"),
    ("swarm", ". init join leave unlock unlockkey update"),
    ("system", "df"),
    ("tasks", ". * */logs"),
    ("version", "."),
    ("volumes", ". * create prune"),
];

#[test]
fn the_reference_lists_every_route_that_docker_lacks() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut source = String::new();
    read_sources(&root.join("crates/clients/dashboard/src"), &mut source);
    for feature in fs::read_dir(root.join("crates/features")).unwrap() {
        for part in fs::read_dir(feature.unwrap().path()).unwrap() {
            let files =
                ["src/api.rs", "src/api/mod.rs"].map(|it| part.as_ref().unwrap().path().join(it));
            source.extend(files.iter().flat_map(fs::read_to_string));
        }
    }
    let mut served = served(&source);
    served.retain(|route| !is_dockers(route));
    let documented = documented(&fs::read_to_string(root.join("docs/manual/api.md")).unwrap());

    let missing: Vec<_> = served.difference(&documented).collect();
    assert!(missing.is_empty(), "not in the reference: {missing:#?}");
    let stale: Vec<_> = documented.difference(&served).collect();
    assert!(stale.is_empty(), "not in the source: {stale:#?}");
}

/// Appends the code below a folder, without its tests.
fn read_sources(dir: &Path, source: &mut String) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().is_some_and(|name| name == "tests") {
            continue;
        }
        if path.is_dir() {
            read_sources(&path, source);
        } else {
            let text = fs::read_to_string(path).unwrap();
            source.push_str(text.split("#[cfg(test)]\nmod tests {").next().unwrap());
        }
    }
}

/// Routes in literals such as `"GET images/**/json"`, and in patterns such as `(&Method::GET, "/session", _)`.
fn served(source: &str) -> BTreeSet<String> {
    let mut routes = BTreeSet::new();
    for method in METHODS {
        for start in [format!("\"{method} "), format!("(&Method::{method}, \"/")] {
            for rest in source.split(&start).skip(1) {
                let path = rest.split('"').next().unwrap();
                routes.insert(format!("{method} {}", path.replace("**", "*")));
            }
        }
    }
    routes
}

fn is_dockers(route: &str) -> bool {
    let (method, path) = route.split_once(' ').unwrap();
    let (first, rest) = path.split_once('/').unwrap_or((path, "."));
    // Docker deletes only whole objects.
    if method == "DELETE" && rest != "*" {
        return false;
    }
    DOCKER
        .iter()
        .any(|(name, paths)| *name == first && paths.split_whitespace().any(|it| it == rest))
}

/// The routes in the first column of the page's tables, in the notation of [`served`].
fn documented(page: &str) -> BTreeSet<String> {
    let cells = page.lines().filter_map(|line| line.strip_prefix("| "));
    let quoted = cells.flat_map(|row| row.split('|').next().unwrap().split('`'));
    quoted
        .filter_map(|text| text.split_once(" /"))
        .map(|(method, path)| {
            let method = if method == "ANY" { "*" } else { method };
            let segments = path.split_terminator('/');
            let segments = segments.map(|it| if it.starts_with('{') { "*" } else { it });
            format!("{method} {}", segments.collect::<Vec<_>>().join("/"))
        })
        .collect()
}
