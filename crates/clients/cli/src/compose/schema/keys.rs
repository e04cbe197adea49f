//! Every key that a stack file may have, as paths: `services.*.deploy.mode`.

use super::{Key, Shape, compose, docker};

/// The keys of both dialects, each with the dialect's name in front.
pub(crate) fn all() -> Vec<String> {
    let dialects = [("docker", docker::SECTIONS), ("compose", compose::SECTIONS)];
    let mut found = Vec::new();
    for (dialect, sections) in dialects {
        for (section, keys) in sections {
            collect(&format!("{dialect} {section}.*"), keys, &mut found);
        }
    }
    found
}

fn collect(at: &str, keys: &[Key], found: &mut Vec<String>) {
    for (name, shape) in keys {
        let at = format!("{at}.{name}");
        match shape {
            Shape::Map(keys)
            | Shape::MapOrNull(keys)
            | Shape::FlagOrMap(keys)
            | Shape::TextOrMap(keys) => collect(&at, keys, found),
            Shape::Entries(keys) | Shape::TextOrEntries(keys) | Shape::ListOrNamed(keys) => {
                collect(&format!("{at}.*"), keys, found);
            }
            _ => {}
        }
        found.push(at);
    }
}
