//! Images on this host: ls, inspect, history, tag, rm.

use serde_json::Value;
use skep_client::{escape, filters, url};

use super::tree;
use crate::cmd::container::age;
use crate::cmd::listing::list_format;
use crate::cmd::objects::{TemplateRules, inspect, text};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::json::elements;
use crate::opts::platform_json;
use crate::output::{Format, Item, List, Row, bytes_decimal, bytes_decimal_to, of_unix, short_id};

/// Escapes an image's name for a path, but for slashes and colons.
pub(super) fn path_of(name: &str) -> String {
    escape(name)
        .replace("%2F", "/")
        .replace("%3A", ":")
        .replace("%40", "@")
}

const LIST: List<'_> = List {
    kind: "*formatter.imageContext",
    columns: &[],
    heads: &[
        ("REPOSITORY", "Repository"),
        ("TAG", "Tag"),
        ("IMAGE ID", "ID"),
        ("CREATED", "CreatedSince"),
        ("CREATED AT", "CreatedAt"),
        ("SIZE", "Size"),
        ("DIGEST", "Digest"),
        ("CONTAINERS", "Containers"),
        ("VIRTUAL SIZE", "VirtualSize"),
        ("SHARED SIZE", "SharedSize"),
        ("UNIQUE SIZE", "UniqueSize"),
    ],
    raw: &[],
};

pub(super) async fn ls(context: &Context, matches: &Matches) -> Result<(), CliError> {
    if matches.flag("swarm") {
        return super::swarm::ls(context, matches).await;
    }
    let mut given = matches.list("filter").to_vec();
    if !matches.arg(0).is_empty() {
        given.push(format!("reference={}", matches.arg(0)));
    }
    let query = filters(&given)?;
    let all = if matches.flag("all") { "1" } else { "" };
    if matches.flag("tree") {
        tree::check(matches)?;
        let asked = [
            ("all", all),
            ("filters", query.as_str()),
            ("manifests", "1"),
        ];
        let found = context.client.get(&url("/images/json", &asked)).await?;
        tree::print(&found, matches);
        return Ok(());
    }
    let path = url("/images/json", &[("all", all), ("filters", &query)]);
    let found = context.client.get(&path).await?;
    let full = matches.flag("no-trunc");
    let text = list_format(context, matches, "imagesFormat");
    let format = Format::read(text);
    let by_digest = matches.flag("digests") || text.contains(".Digest");
    let images = elements(&found);
    let items: Vec<Item> = images
        .flat_map(|image| items_of(image, full, by_digest))
        .collect();
    if matches.flag("quiet") && matches!(text, "" | "table") {
        items
            .iter()
            .for_each(|item| println!("{}", item.text("ID")));
        return Ok(());
    }
    let mut columns = vec![("REPOSITORY", "Repository"), ("TAG", "Tag")];
    let mut raw = vec![("repository", "Repository"), ("tag", "Tag")];
    if matches.flag("digests") {
        columns.push(("DIGEST", "Digest"));
        raw.push(("digest", "Digest"));
    }
    columns.extend([
        ("IMAGE ID", "ID"),
        ("CREATED", "CreatedSince"),
        ("SIZE", "Size"),
    ]);
    raw.extend([
        ("image_id", "ID"),
        ("created_at", "CreatedAt"),
        ("virtual_size", "Size"),
    ]);
    let list = List {
        columns: &columns,
        raw: &raw,
        ..LIST
    };
    list.print(&format, &items)
}

/// An item for each tag; with digests, the digest of the same repository.
pub(crate) fn items_of(image: &Value, full: bool, by_digest: bool) -> Vec<Item> {
    let none = "<none>";
    let names = |field: &str| -> Vec<&str> {
        let names = elements(&image[field]).filter_map(Value::as_str);
        names.filter(|name| !name.starts_with("<none>")).collect()
    };
    let (tags, digests) = (names("RepoTags"), names("RepoDigests"));
    let digest_of = |repository: &str| {
        let mut pairs = digests.iter().filter_map(|name| name.split_once('@'));
        pairs
            .find(|(name, _)| *name == repository)
            .map(|(_, digest)| digest)
    };
    if tags.is_empty() {
        return match digests.first().and_then(|name| name.split_once('@')) {
            Some((repository, digest)) => vec![item(image, full, repository, none, digest)],
            None => vec![item(image, full, none, none, none)],
        };
    }
    let pairs = tags.iter().filter_map(|name| name.rsplit_once(':'));
    pairs
        .map(|(repository, tag)| {
            let digest = if by_digest {
                digest_of(repository)
            } else {
                None
            };
            item(image, full, repository, tag, digest.unwrap_or(none))
        })
        .collect()
}

pub(super) fn item(image: &Value, full: bool, repository: &str, tag: &str, digest: &str) -> Item {
    let id = text(image, "/Id");
    let created = image["Created"].as_i64().unwrap_or(0);
    let number = |field: &str| image[field].as_f64().filter(|number| *number >= 0.0);
    let size = number("Size").unwrap_or(0.0);
    let or_unknown = |bytes: Option<f64>| bytes.map_or_else(|| "N/A".to_owned(), bytes_decimal);
    let row = Row::from([
        ("Repository", repository.to_owned()),
        ("Tag", tag.to_owned()),
        ("Digest", digest.to_owned()),
        ("ID", if full { id.to_owned() } else { short_id(id) }),
        ("CreatedAt", of_unix(created)),
        ("CreatedSince", format!("{} ago", age(created))),
        ("Size", bytes_decimal_to(size, 3)),
        (
            "Containers",
            number("Containers").map_or_else(|| "N/A".to_owned(), |count| format!("{count:.0}")),
        ),
        ("SharedSize", or_unknown(number("SharedSize"))),
        (
            "UniqueSize",
            or_unknown(number("SharedSize").map(|shared| size - shared)),
        ),
        ("VirtualSize", bytes_decimal(size)),
    ]);
    Item::new(row, &Value::Null)
}

pub(super) async fn show(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let platform = platform_json(matches.text("platform"))?;
    let platform = platform.as_str();
    let shown = TemplateRules::of_host(|_| "image.InspectResponse", true);
    inspect(matches.args(), matches.text("format"), shown, |name| {
        let path = url(
            &format!("/images/{}/json", path_of(name)),
            &[("platform", platform)],
        );
        async move { context.client.get(&path).await }
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn every_tag_is_a_row_and_nameless_images_are_none() {
        let image = json!({"Id": "sha256:0123456789abcdef", "RepoTags": ["r:5000/a:1", "b:2"], "Size": 10, "Created": 0});
        let items = items_of(&image, false, false);
        assert_eq!(
            (items[0].text("Repository"), items[0].text("Tag")),
            ("r:5000/a".to_owned(), "1".to_owned())
        );
        assert_eq!(items[1].text("ID"), "0123456789ab");
        assert_eq!(
            items_of(&json!({"Id": "x"}), false, false)[0].text("Repository"),
            "<none>"
        );
    }
}
