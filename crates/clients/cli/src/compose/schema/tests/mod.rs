//! Every key of the published Compose Specification is applied, or named as ignored or refused.

mod refusals;
mod versions;
mod wrong_types;

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};

use super::*;
use crate::compose::source::parse;
use crate::compose::{LoadOptions, convert, load};

const PUBLISHED: &str = include_str!("../published.txt");

/// A line of the list.
struct SpecifiedKey {
    /// Where the key stands, from the top of a file.
    place: String,
    verdict: &'static str,
    file: Value,
}

fn published() -> Vec<SpecifiedKey> {
    let is_line = |line: &&str| !line.is_empty() && !line.starts_with('#');
    PUBLISHED
        .lines()
        .filter(is_line)
        .map(|line| {
            let parts: Vec<&'static str> = line.splitn(3, " | ").collect();
            let place = match parts[0].strip_prefix("= ") {
                Some(place) => place.to_owned(),
                None => format!("services.*.{}", parts[0]),
            };
            let file =
                parse(parts[2].as_bytes()).unwrap_or_else(|e| panic!("{line}: {}", e.message));
            SpecifiedKey {
                place,
                verdict: parts[1],
                file: over(base(), file.file),
            }
        })
        .collect()
}

fn base() -> Value {
    json!({
        "services": {
            "a": {"image": "x:1", "networks": {"n": null}, "secrets": ["s"], "configs": ["c"], "volumes": ["v:/v"]},
            "b": {"image": "x:1", "profiles": ["asleep"]},
            "c": {"image": "x:1"},
        },
        "networks": {"n": {}}, "volumes": {"v": {}},
        "secrets": {"s": {"content": "x"}}, "configs": {"c": {"content": "x"}},
    })
}

fn over(base: Value, over: Value) -> Value {
    match (base, over) {
        (Value::Object(mut base), Value::Object(over)) => {
            for (key, value) in over {
                let old = base.remove(&key).unwrap_or_default();
                base.insert(key, self::over(old, value));
            }
            Value::Object(base)
        }
        (_, over) => over,
    }
}

/// What a file becomes, and what is said about it.
fn outcome(dir: &Path, file: &Value) -> Result<(String, Vec<String>), String> {
    let path = dir.join("stack.yml");
    std::fs::write(&path, file.to_string()).unwrap();
    let options = LoadOptions {
        files: vec![path.display().to_string()],
        ..LoadOptions::default()
    };
    let loaded = load(&options).map_err(|error| error.message)?;
    let stack = convert(&loaded, "stack").map_err(|error| error.message)?;
    Ok((format!("{stack:?}"), loaded.warnings))
}

fn verdict(dir: &Path, known: &SpecifiedKey) -> String {
    let shown = known.place.replace(".*", "").replace("services.", "");
    // What stands elsewhere once it is in its long form is named by that.
    let other = shown.replace("gpus.", "deploy.resources.reservations.devices.");
    let with = outcome(dir, &known.file);
    let (stack, warnings) = match with {
        Err(text) if text.contains(&shown) => return "refused".to_owned(),
        Err(text) => return format!("fails: {text}"),
        Ok(outcome) => outcome,
    };
    let names = |text: &String| {
        let words = |key: &str| text.split([' ', ',', '\n', ':']).any(|word| word == key);
        words(&shown) || words(&other)
    };
    if warnings.iter().any(names) {
        return "ignored".to_owned();
    }
    let mut without = known.file.clone();
    crate::compose::ignored_keys::remove(&mut without, &known.place);
    match outcome(dir, &without) {
        Ok((same, _)) if same == stack => "dropped in silence".to_owned(),
        _ => "applied".to_owned(),
    }
}

#[test]
fn no_key_of_the_specification_is_dropped_in_silence() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    std::fs::create_dir(dir.path().join("below")).unwrap();
    write("vars", "V=\"w\"\n");
    write("labels", "x=y\n");
    write(".env", "");
    write("below/.env", "V=below\n");
    write(
        "base.yml",
        "services: {d: {image: \"x:${V:-1}\", hostname: base}}",
    );
    write("stack.yml", "");
    // `extends` names its service in its own file, where no other is named.
    let wrong: Vec<String> = published()
        .iter()
        .map(|known| (known, verdict(dir.path(), known)))
        .filter(|(known, verdict)| known.verdict != verdict)
        .map(|(known, verdict)| format!("{}: {verdict}, not {}", known.place, known.verdict))
        .collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn secrets_and_configs_of_variables_know_the_env_file() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join(".env"), "SKEP_TEST_WHO=bees\n").unwrap();
    let file = |name: &str| {
        serde_json::json!({
            "services": {"web": {"image": "web:1"}},
            "configs": {"who": {"environment": name}},
        })
    };
    let (stack, _) = outcome(dir.path(), &file("SKEP_TEST_WHO")).unwrap();
    assert!(stack.contains("YmVlcw=="), "{stack}");
    let refusal = outcome(dir.path(), &file("SKEP_TEST_NOBODY")).unwrap_err();
    assert!(
        refusal.contains("\"SKEP_TEST_NOBODY\" is not set"),
        "{refusal}"
    );
}

/// Places of the tables of keys that have none below them.
fn places(keys: &[Key], at: &str, found: &mut BTreeSet<String>) {
    for (key, shape) in keys {
        let at = format!("{at}.{key}");
        match shape {
            Map(keys) | TextOrMap(keys) => places(keys, &at, found),
            FlagOrMap(keys) => {
                found.insert(at.clone());
                places(keys, &at, found);
            }
            Entries(keys) | TextOrEntries(keys) | ListOrNamed(keys) => {
                places(keys, &format!("{at}.*"), found);
            }
            _ => drop(found.insert(at)),
        }
    }
}

#[test]
fn the_table_of_keys_is_the_published_one() {
    let mut ours = BTreeSet::new();
    for (section, keys) in compose::SECTIONS {
        places(keys, &format!("{section}.*"), &mut ours);
    }
    let theirs: BTreeSet<String> = published()
        .into_iter()
        .map(|known| known.place)
        .filter(|place| !place.starts_with("include.") && place != "models")
        .collect();
    let difference: Vec<_> = ours.symmetric_difference(&theirs).collect();
    assert!(difference.is_empty(), "{difference:?}");
}

#[test]
fn marks_take_away_what_was_said_before() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let files = vec![
        write(
            "one.yml",
            "services: {a: {image: x, dns: [192.0.2.1], user: me, group_add: [5]}}",
        ),
        write(
            "two.yml",
            "services: {a: {dns: !override [192.0.2.2], user: !reset null, group_add: [6]}}",
        ),
    ];
    let options = LoadOptions {
        files,
        ..LoadOptions::default()
    };
    let service = load(&options).unwrap().file["services"]["a"].take();
    let expected = json!({"image": "x", "group_add": ["5", "6"], "dns": ["192.0.2.2"]});
    assert_eq!(service, expected);
}
