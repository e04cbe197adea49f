//! The records of the registry's tags.

use std::collections::BTreeMap;

use skep_store::View;
use skep_store::records::{Content, Encoding, Record, UnreadableRecord};

const DIGEST: &str = "digest";

/// Digests by repository and tag.
pub type Repositories = BTreeMap<String, BTreeMap<String, String>>;

/// The record's name is `team/web:1`, and a label has the digest.
#[derive(Debug)]
pub struct Tag {
    pub digest: String,
}

impl Record for Tag {
    const KIND: &str = "skep.registry-tag";
    type Encoding = Self;
}

impl Encoding<Self> for Tag {
    fn encode(tag: &Self, content: &mut Content) {
        content.labels.insert(DIGEST.to_owned(), tag.digest.clone());
    }

    fn decode(content: &Content) -> Result<Self, String> {
        let digest = content
            .labels
            .get(DIGEST)
            .ok_or("it has no digest")?
            .clone();
        Ok(Self { digest })
    }
}

/// The tags in a manager's store whose names begin with `prefix`.
pub fn stored(view: &View, prefix: &str) -> Result<Repositories, UnreadableRecord> {
    let tags: Result<_, _> = Tag::with_prefix(view, prefix).collect();
    tags.map(by_repository)
}

/// Groups records, with their names, by repository.
#[must_use]
pub fn by_repository(tags: Vec<(String, Tag)>) -> Repositories {
    let mut all = Repositories::new();
    for (name, Tag { digest }) in tags {
        if let Some((repository, tag)) = tag_of(&name) {
            all.entry(repository).or_default().insert(tag, digest);
        }
    }
    all
}

/// Names of records differ by more than the case of letters, and tags need not.
#[must_use]
pub fn key(repository: &str, tag: &str) -> String {
    let mut name = format!("{repository}:");
    for letter in tag.chars() {
        if letter.is_ascii_uppercase() {
            name.push('^');
        }
        name.push(letter.to_ascii_lowercase());
    }
    name
}

fn tag_of(name: &str) -> Option<(String, String)> {
    let (repository, written) = name.split_once(':')?;
    let (mut tag, mut is_upper) = (String::new(), false);
    for letter in written.chars() {
        match letter {
            '^' => is_upper = true,
            letter if std::mem::take(&mut is_upper) => tag.push(letter.to_ascii_uppercase()),
            letter => tag.push(letter),
        }
    }
    Some((repository.to_owned(), tag))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_that_differ_in_case_alone_have_names_of_their_own() {
        for (tag, expect) in [
            ("v1.2-RC", "team/web:v1.2-^r^c"),
            ("v1.2-rc", "team/web:v1.2-rc"),
        ] {
            let name = key("team/web", tag);
            assert_eq!(name, expect);
            let read = tag_of(&name).unwrap();
            assert_eq!(read, ("team/web".to_owned(), tag.to_owned()));
        }
    }
}
