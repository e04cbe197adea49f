//! The top-level modules of a crate have no dependency cycles.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// Modules, and those that each uses.
type Uses = BTreeMap<String, BTreeSet<String>>;

#[test]
fn top_level_modules_have_no_cycles() {
    for folder in crate::support::crates() {
        let mut uses = Uses::new();
        for entry in fs::read_dir(folder.join("src")).unwrap() {
            let path = entry.unwrap().path();
            let module = path.file_stem().unwrap().to_str().unwrap().to_owned();
            if module != "lib" {
                read(&path, uses.entry(module).or_default());
            }
        }
        assert_eq!(cycles(uses), Uses::new(), "in {}", folder.display());
    }
}

#[test]
fn a_cycle_is_found() {
    let uses = |module: &str, used: &[&str]| {
        let used = used.iter().map(|name| (*name).to_owned()).collect();
        (module.to_owned(), used)
    };
    let chain = [uses("a", &["b", "c"]), uses("b", &["c"]), uses("c", &[])];
    assert_eq!(cycles(chain.into()), Uses::new());
    let cyclic = [uses("a", &["b", "d"]), uses("b", &["a"]), uses("d", &[])];
    assert_eq!(cycles(cyclic.into()).len(), 2);
}

/// Repeatedly removes modules without dependencies. The rest are in a cycle, or depend on one.
fn cycles(mut uses: Uses) -> Uses {
    loop {
        let names: BTreeSet<String> = uses.keys().cloned().collect();
        let before = uses.len();
        uses.retain(|module, used| used.iter().any(|it| it != module && names.contains(it)));
        if uses.len() == before {
            return uses;
        }
    }
}

/// Adds the modules that a file or folder names by `crate::`, outside of tests and comments.
fn read(path: &Path, used: &mut BTreeSet<String>) {
    if path.is_dir() {
        if path.file_name().is_some_and(|name| name != "tests") {
            for entry in fs::read_dir(path).unwrap() {
                read(&entry.unwrap().path(), used);
            }
        }
        return;
    }
    let is_code = path.extension().is_some_and(|extension| extension == "rs");
    if !is_code || path.ends_with("tests.rs") {
        return;
    }
    let text = fs::read_to_string(path).unwrap();
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines = code.lines();
    let code: Vec<&str> = lines
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect();
    used.extend(modules_named_in(&code.join("\n")));
}

/// The first segments of all paths that begin with `crate::`, also of `crate::{a::{b, c}, d}`.
fn modules_named_in(code: &str) -> Vec<String> {
    let mut names = Vec::new();
    for path in code.split("crate::").skip(1) {
        let Some(list) = path.strip_prefix('{') else {
            names.push(first_word(path));
            continue;
        };
        let mut depth = 0;
        let mut is_start = true;
        for (at, letter) in list.char_indices() {
            match letter {
                '{' => depth += 1,
                '}' if depth == 0 => break,
                '}' => depth -= 1,
                ',' if depth == 0 => is_start = true,
                _ if is_start && is_letter(letter) => {
                    names.push(first_word(&list[at..]));
                    is_start = false;
                }
                _ => {}
            }
        }
    }
    names
}

fn first_word(text: &str) -> String {
    text.chars().take_while(|c| is_letter(*c)).collect()
}

fn is_letter(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

#[test]
fn the_modules_of_grouped_imports_are_found() {
    let code = "use crate::a::B;\nuse crate::{\n    c::{self, D},\n    e_f,\n};\ncrate::g::h()";
    assert_eq!(modules_named_in(code), ["a", "c", "e_f", "g"]);
}
