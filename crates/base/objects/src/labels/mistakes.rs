//! Finds `skep.*` labels that are unknown, on the wrong kind of object, or have an invalid value.
//!
//! A new mistake is refused, because a misspelt label may leave a route open or turn backups off.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::{Kind, PREFIX, all, find};
use crate::CERTIFICATE_LABEL;
use crate::similar_word::nearest;
use crate::swarmkit::ServiceSpec;

/// The rest is counted.
const MAX_LISTED: usize = 20;
/// A longer name is not compared with the known ones, and is shown in part.
const MAX_NAME_CHARS: usize = 64;

/// The mistakes in the spec of an object, as the Engine API has it. For a service, that includes the labels of its
/// containers and volumes.
#[must_use]
pub fn of_spec(kind: Kind, spec: &Value) -> Vec<String> {
    let certificate = missing_certificate(spec).filter(|_| kind == Kind::Secret);
    listed(in_spec(kind, spec).chain(certificate))
}

/// The mistakes in names and values that the object does not have yet. Earlier ones must not block other updates.
#[must_use]
pub fn added(kind: Kind, spec: &Value, current: &Value) -> Vec<String> {
    let known = BTreeSet::from_iter(in_spec(kind, current));
    listed(in_spec(kind, spec).filter(|mistake| !known.contains(mistake)))
}

/// The mistakes of a stored service.
#[must_use]
pub fn of_service(spec: &ServiceSpec) -> Vec<String> {
    let own = spec.annotations.iter();
    let own = own.map(|annotations| (Kind::Service, &annotations.labels));
    let container = spec.container_spec();
    let of_container = container.map(|container| (Kind::ServiceContainer, &container.labels));
    let mounts = container
        .into_iter()
        .flat_map(|container| &container.mounts);
    let volumes =
        mounts.filter_map(|mount| Some((Kind::Volume, &mount.volume_options.as_ref()?.labels)));
    let objects = own.chain(of_container).chain(volumes);
    listed(objects.flat_map(|(kind, labels)| in_labels(kind, labels)))
}

fn in_labels(kind: Kind, labels: &BTreeMap<String, String>) -> impl Iterator<Item = String> {
    let labels = labels.iter();
    labels.filter_map(move |(name, value)| mistake(kind, name, value))
}

fn in_spec(kind: Kind, spec: &Value) -> impl Iterator<Item = String> {
    let container = &spec["TaskTemplate"]["ContainerSpec"];
    let mounts = container["Mounts"].as_array().into_iter().flatten();
    let volumes = mounts.map(|mount| (Kind::Volume, &mount["VolumeOptions"]));
    let objects = [(kind, spec), (Kind::ServiceContainer, container)];
    let objects = objects.into_iter().chain(volumes);
    objects.flat_map(|(kind, object)| {
        let labels = object["Labels"].as_object().into_iter().flatten();
        labels.filter_map(move |(name, value)| {
            mistake(kind, name, value.as_str().unwrap_or_default())
        })
    })
}

fn listed(mut all: impl Iterator<Item = String>) -> Vec<String> {
    let mut first: Vec<String> = all.by_ref().take(MAX_LISTED).collect();
    first.extend(all.next().map(|_| "more labels have mistakes".to_owned()));
    first
}

/// An update has no `Data`. The leader checks the certificate itself.
fn missing_certificate(secret: &Value) -> Option<String> {
    secret["Labels"].get(CERTIFICATE_LABEL)?;
    let data = STANDARD.decode(secret["Data"].as_str()?).ok()?;
    let text = String::from_utf8_lossy(&data);
    let is_pem = text.contains("BEGIN CERTIFICATE-----") && text.contains("PRIVATE KEY-----");
    (!is_pem && !data.is_empty()).then(|| {
        format!("label {CERTIFICATE_LABEL} has no effect: the secret must have a certificate and its key in PEM")
    })
}

/// The value is left out: it may be a secret.
fn mistake(kind: Kind, name: &str, value: &str) -> Option<String> {
    name.get(..PREFIX.len())
        .filter(|it| it.eq_ignore_ascii_case(PREFIX))?;
    let Some(label) = find(name) else {
        return Some(unknown(kind, name));
    };
    let name = label.name;
    if !label.on.contains(&kind) {
        let places = match (kind, label.on) {
            (Kind::ServiceContainer, [Kind::Service, ..]) => {
                "a service (--label, or deploy.labels in a stack file)".to_owned()
            }
            _ => label.places(),
        };
        return Some(format!(
            "label {name} has no effect on {}: set it on {places}",
            kind.name()
        ));
    }
    let error = label.check(value).err()?;
    Some(format!("invalid value of label {name}: {error}"))
}

fn unknown(kind: Kind, name: &str) -> String {
    let name: String = name.chars().take(MAX_NAME_CHARS).collect();
    let lower = name.to_ascii_lowercase();
    let names = |is_here: bool| {
        all()
            .filter(move |it| it.on.contains(&kind) == is_here)
            .map(|it| it.name)
    };
    let parent = || {
        names(true)
            .filter(|it| lower.starts_with(it))
            .max_by_key(|it| it.len())
    };
    let similar = nearest(&lower, names(true))
        .or_else(parent)
        .or_else(|| nearest(&lower, names(false)));
    let hint = similar
        .and_then(find)
        .map(|it| match it.on.contains(&kind) {
            true => format!("; did you mean {}?", it.name),
            false => format!("; did you mean {}? Set it on {}", it.name, it.places()),
        });
    format!(
        "unknown label {name:?} on {}{}",
        kind.name(),
        hint.unwrap_or_default()
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_misspelled_label_gets_the_nearest_name() {
        for (kind, name, meant) in [
            (Kind::Service, "skep.htpp", "skep.http"),
            (Kind::Service, "skep.https", "skep.http"),
            (Kind::Service, "Skep.HTTP", "skep.http"),
            (Kind::Service, "skep.http.port", "skep.http"),
            (Kind::Service, "skep.shm_size", "skep.shm-size"),
            (Kind::Volume, "skep.backups", "skep.backup"),
            (Kind::Volume, "skep.backup.kep", "skep.backup.keep"),
        ] {
            let expected = format!(
                "unknown label {name:?} on {}; did you mean {meant}?",
                kind.name()
            );
            assert_eq!(mistake(kind, name, "x"), Some(expected));
        }
        let elsewhere = mistake(Kind::Network, "skep.bakup", "x").unwrap();
        assert!(
            elsewhere.ends_with("did you mean skep.backup? Set it on a volume"),
            "{elsewhere}"
        );
    }

    #[test]
    fn the_labels_of_a_service_its_containers_and_its_volumes_are_checked() {
        let volume = json!({"VolumeOptions": {"Labels": {"skep.backup": "@daily", "skep.zzzzzzzzzzzz": ""}}});
        let container = json!({"Labels": {"skep.http": "a.example", "skep.pid": "host"}, "Mounts": [{}, volume]});
        let labels = json!({"skep.backup": "@daily", "skep.http": "8080", "skeptic": "1", "é": ""});
        let spec = json!({"Labels": labels, "TaskTemplate": {"ContainerSpec": container}});
        assert_eq!(
            of_spec(Kind::Service, &spec),
            [
                "label skep.backup has no effect on a service: set it on a volume",
                "invalid value of label skep.http: must be domains, such as shop.example.com:8080",
                "label skep.http has no effect on a service's containers: set it on a service (--label, or deploy.labels in a stack file)",
                "unknown label \"skep.zzzzzzzzzzzz\" on a volume",
            ]
        );
    }

    #[test]
    fn an_update_may_keep_a_mistake_but_not_add_one() {
        let current = json!({"Labels": {"skep.htpp": "a"}});
        assert_eq!(added(Kind::Service, &current, &current), [""; 0]);
        let more = json!({"Labels": {"skep.htpp": "a", "skep.http.basic-auth": "users"}});
        let found = added(Kind::Service, &more, &current);
        assert!(
            matches!(&found[..], [one] if one.contains("basic-auth")),
            "{found:?}"
        );
    }

    #[test]
    fn the_values_of_backup_labels_are_checked() {
        for (name, valid, invalid) in [
            ("skep.backup", "0 3 * * mon", "daily"),
            ("skep.backup", "none", "0 0 31 2 *"),
            ("skep.backup.keep", "7d, 4w", "7days"),
            ("skep.backup.to", "s3://bucket", "backups"),
            ("skep.backup.to", "sftp:nas:backups", "sftp:nas"),
        ] {
            assert_eq!(mistake(Kind::Volume, name, valid), None);
            let text = mistake(Kind::Volume, name, invalid).unwrap();
            assert!(text.starts_with("invalid value of label"), "{text}");
        }
    }

    #[test]
    fn a_certificate_secret_needs_a_certificate_and_a_key() {
        let count = |data: &str| {
            let spec = json!({"Labels": {"skep.certificate": ""}, "Data": STANDARD.encode(data)});
            of_spec(Kind::Secret, &spec).len()
        };
        let certificate = "-----BEGIN CERTIFICATE-----";
        let both = format!("{certificate}\n-----BEGIN EC PRIVATE KEY-----");
        assert_eq!([&both, "", certificate, "text"].map(count), [0, 0, 1, 1]);
    }

    #[test]
    fn no_label_is_a_mistake_where_it_belongs_and_the_list_is_limited() {
        for label in all() {
            assert_eq!(
                all().filter(|it| it.name == label.name).count(),
                1,
                "{}",
                label.name
            );
            assert!(
                label
                    .on
                    .iter()
                    .all(|kind| mistake(*kind, label.name, "").is_none())
            );
        }
        assert_eq!(mistake(Kind::Volume, "skep.snapshot.monday", ""), None);
        let many: serde_json::Map<_, _> = (0..1000)
            .map(|it| (format!("skep.{it}"), json!("")))
            .collect();
        assert_eq!(
            of_spec(Kind::Config, &json!({"Labels": many})).len(),
            MAX_LISTED + 1
        );
    }
}
