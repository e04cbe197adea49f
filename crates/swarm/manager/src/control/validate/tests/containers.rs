//! Specs of containers.

use prost_types::Duration;
use skep_objects::swarmkit::privileges::CredentialSpec;
use skep_objects::swarmkit::privileges::credential_spec::Source;
use skep_objects::swarmkit::{
    ConfigReference, ContainerSpec, FileTarget, HealthConfig, Mount, Privileges, RuntimeTarget,
    SecretReference, config_reference, secret_reference,
};

use super::{check_container, seconds};

#[test]
fn an_image_is_a_valid_reference() {
    check_container("ContainerSpec: image reference must be provided", |spec| {
        spec.image.clear()
    });
    check_container(
        "ContainerSpec: \"Nginx:::\" is not a valid repository/tag",
        |spec| {
            spec.image = "Nginx:::".to_owned();
        },
    );
}

#[test]
fn placeholders_must_expand() {
    check_container("", |container| {
        container.hostname = "{{.Service.Name}}-{{.Task.Slot}}".into();
        container.env = vec!["NODE={{.Node.Hostname}}".into(), "PLAIN={}".into()];
    });
    check_container(
        "expanding hostname failed: template: expansion:1:2: executing \"expansion\" at <.Nothing>: can't evaluate field Nothing in type *template.Context",
        |container| container.hostname = "{{.Nothing}}".into(),
    );
    check_container(
        "expanding env failed: expanding env \"A={{.Task.Colour}}\": template: expansion:1:7: executing \"expansion\" at <.Task.Colour>: can't evaluate field Colour in type struct { ID string; Name string; Slot string }",
        |container| container.env = vec!["A={{.Task.Colour}}".into()],
    );
}

#[test]
fn two_mounts_cannot_share_a_target() {
    let mount = Mount {
        target: "/data".to_owned(),
        ..Default::default()
    };
    check_container("", |spec| spec.mounts = vec![mount.clone()]);
    check_container("ContainerSpec: duplicate mount point: /data", |spec| {
        spec.mounts = vec![mount.clone(), mount.clone()];
    });
}

#[test]
fn health_check_durations_are_unset_or_a_millisecond() {
    let tiny = || {
        Some(Duration {
            seconds: 0,
            nanos: 999_999,
        })
    };
    let health =
        |check: HealthConfig| move |spec: &mut ContainerSpec| spec.healthcheck = Some(check);
    check_container(
        "",
        health(HealthConfig {
            interval: seconds(0),
            ..Default::default()
        }),
    );
    let text =
        |name: &str| format!("ContainerSpec: {name} in HealthConfig cannot be less than 1ms");
    check_container(
        &text("Interval"),
        health(HealthConfig {
            interval: tiny(),
            ..Default::default()
        }),
    );
    check_container(
        &text("Timeout"),
        health(HealthConfig {
            timeout: tiny(),
            ..Default::default()
        }),
    );
    check_container(
        &text("StartPeriod"),
        health(HealthConfig {
            start_period: seconds(-1),
            ..Default::default()
        }),
    );
    check_container(
        &text("StartInterval"),
        health(HealthConfig {
            start_interval: tiny(),
            ..Default::default()
        }),
    );
    check_container(
        "ContainerSpec: Retries in HealthConfig cannot be negative",
        health(HealthConfig {
            retries: -1,
            ..Default::default()
        }),
    );
}

fn secret(name: &str, file: &str) -> SecretReference {
    SecretReference {
        secret_id: format!("id-{name}"),
        secret_name: name.to_owned(),
        target: Some(secret_reference::Target::File(FileTarget {
            name: file.to_owned(),
            ..Default::default()
        })),
    }
}

#[test]
fn secret_references_are_whole_and_do_not_collide() {
    check_container("", |spec| {
        spec.secrets = vec![secret("a", "a"), secret("b", "b")]
    });
    check_container(
        "secret references 'a' and 'b' have a conflicting target: 'x'",
        |spec| {
            spec.secrets = vec![secret("a", "x"), secret("b", "x")];
        },
    );
    check_container(
        "malformed file based secret reference, invalid target file name provided",
        |spec| spec.secrets = vec![secret("a", "")],
    );
    check_container("malformed secret reference, no target provided", |spec| {
        spec.secrets = vec![SecretReference {
            target: None,
            ..secret("a", "a")
        }];
    });
    check_container("malformed secret reference", |spec| {
        spec.secrets = vec![SecretReference {
            secret_id: String::new(),
            ..secret("a", "a")
        }];
    });
}

#[test]
fn a_credential_spec_needs_its_config_among_the_references() {
    let config = |target| ConfigReference {
        config_id: "c1".to_owned(),
        config_name: "spec".to_owned(),
        target: Some(target),
    };
    let privileges = || {
        Some(Privileges {
            credential_spec: Some(CredentialSpec {
                source: Some(Source::Config("c1".to_owned())),
            }),
            ..Default::default()
        })
    };
    check_container("", |spec| {
        spec.privileges = privileges();
        spec.configs = vec![config(config_reference::Target::Runtime(RuntimeTarget {}))];
    });
    check_container(
        "CredentialSpec references config c1 that isn't in config references with RuntimeTarget",
        |spec| spec.privileges = privileges(),
    );
}
