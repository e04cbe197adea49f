//! The container of a service's tasks.

mod mounts;
mod privileges;

use crate::api::container::{HealthConfig, Ulimit};
use crate::api::encode::{duration, nanoseconds};
use crate::api::service as api;
use crate::swarmkit as proto;
use proto::container_spec::Isolation;
use proto::{config_reference, secret_reference};

use self::mounts::{from_mount, to_mount};
use self::privileges::{from_privileges, to_privileges};
use super::{ConvertError, proto_name, word};

/// A container's spec as the API shows it.
pub fn from_spec(spec: &proto::ContainerSpec) -> api::ContainerSpec {
    api::ContainerSpec {
        image: spec.shown_image().to_owned(),
        labels: spec.labels.clone(),
        command: spec.command.clone(),
        args: spec.args.clone(),
        hostname: spec.hostname.clone(),
        env: spec.env.clone(),
        dir: spec.dir.clone(),
        user: spec.user.clone(),
        groups: spec.groups.clone(),
        privileges: spec.privileges.as_ref().map(from_privileges),
        init: spec.init,
        stop_signal: spec.stop_signal.clone(),
        tty: spec.tty,
        open_stdin: spec.open_stdin,
        read_only: spec.read_only,
        mounts: spec.mounts.iter().map(from_mount).collect(),
        stop_grace_period: spec
            .stop_grace_period
            .as_ref()
            .map(|p| nanoseconds(Some(p))),
        healthcheck: spec.healthcheck.as_ref().map(from_health),
        hosts: spec.hosts.clone(),
        dns_config: spec.dns_config.as_ref().map(|dns| api::DnsConfig {
            nameservers: dns.nameservers.clone(),
            search: dns.search.clone(),
            options: dns.options.clone(),
        }),
        secrets: spec.secrets.iter().map(from_secret).collect(),
        configs: spec.configs.iter().map(from_config).collect(),
        isolation: word(spec.isolation().as_str_name(), "ISOLATION_"),
        sysctls: spec.sysctls.clone(),
        capability_add: spec.capability_add.clone(),
        capability_drop: spec.capability_drop.clone(),
        ulimits: spec
            .ulimits
            .iter()
            .map(|limit| Ulimit {
                name: limit.name.clone(),
                hard: limit.hard,
                soft: limit.soft,
            })
            .collect(),
        oom_score_adj: spec.oom_score_adj,
    }
}

/// A container's spec as managers store it. As in dockerd, unknown values are refused in fields that say what
/// is mounted and how, and mean the default elsewhere.
pub fn to_spec(spec: api::ContainerSpec) -> Result<proto::ContainerSpec, ConvertError> {
    let isolation = Isolation::from_str_name(&proto_name("ISOLATION_", &spec.isolation));
    Ok(proto::ContainerSpec {
        image: spec.image,
        image_resolution: None,
        labels: spec.labels,
        command: spec.command,
        args: spec.args,
        env: spec.env,
        dir: spec.dir,
        user: spec.user,
        mounts: spec
            .mounts
            .into_iter()
            .map(to_mount)
            .collect::<Result<_, _>>()?,
        stop_grace_period: spec.stop_grace_period.map(duration),
        pull_options: None,
        groups: spec.groups,
        secrets: spec
            .secrets
            .into_iter()
            .map(to_secret)
            .collect::<Result<_, _>>()?,
        tty: spec.tty,
        hostname: spec.hostname,
        dns_config: spec.dns_config.map(|dns| proto::container_spec::DnsConfig {
            nameservers: dns.nameservers,
            search: dns.search,
            options: dns.options,
        }),
        healthcheck: spec.healthcheck.map(to_health),
        hosts: spec.hosts,
        open_stdin: spec.open_stdin,
        read_only: spec.read_only,
        stop_signal: spec.stop_signal,
        configs: spec
            .configs
            .into_iter()
            .map(to_config)
            .collect::<Result<_, _>>()?,
        privileges: spec.privileges.map(to_privileges).transpose()?,
        init: spec.init,
        isolation: isolation.unwrap_or_default().into(),
        pids_limit: 0,
        sysctls: spec.sysctls,
        capability_add: spec.capability_add,
        capability_drop: spec.capability_drop,
        ulimits: spec
            .ulimits
            .into_iter()
            .map(|limit| proto::container_spec::Ulimit {
                name: limit.name,
                soft: limit.soft,
                hard: limit.hard,
            })
            .collect(),
        oom_score_adj: spec.oom_score_adj,
    })
}

fn from_health(health: &proto::HealthConfig) -> HealthConfig {
    HealthConfig {
        test: Some(health.test.clone()),
        interval: nanoseconds(health.interval.as_ref()),
        timeout: nanoseconds(health.timeout.as_ref()),
        start_period: nanoseconds(health.start_period.as_ref()),
        start_interval: nanoseconds(health.start_interval.as_ref()),
        retries: i64::from(health.retries),
    }
}

fn to_health(health: HealthConfig) -> proto::HealthConfig {
    proto::HealthConfig {
        test: health.test.unwrap_or_default(),
        interval: Some(duration(health.interval)),
        timeout: Some(duration(health.timeout)),
        retries: i32::try_from(health.retries).unwrap_or(i32::MAX),
        start_period: Some(duration(health.start_period)),
        start_interval: Some(duration(health.start_interval)),
    }
}

fn from_file(file: &proto::FileTarget) -> api::FileTarget {
    api::FileTarget {
        name: file.name.clone(),
        uid: file.uid.clone(),
        gid: file.gid.clone(),
        mode: file.mode,
    }
}

fn to_file(file: api::FileTarget) -> proto::FileTarget {
    proto::FileTarget {
        name: file.name,
        uid: file.uid,
        gid: file.gid,
        mode: file.mode,
    }
}

fn from_secret(reference: &proto::SecretReference) -> api::SecretReference {
    api::SecretReference {
        file: reference
            .target
            .as_ref()
            .map(|secret_reference::Target::File(file)| from_file(file)),
        secret_id: reference.secret_id.clone(),
        secret_name: reference.secret_name.clone(),
    }
}

fn to_secret(reference: api::SecretReference) -> Result<proto::SecretReference, ConvertError> {
    Ok(proto::SecretReference {
        secret_id: reference.secret_id,
        secret_name: reference.secret_name,
        target: reference
            .file
            .map(|file| secret_reference::Target::File(to_file(file))),
    })
}

fn from_config(reference: &proto::ConfigReference) -> api::ConfigReference {
    let mut converted = api::ConfigReference {
        config_id: reference.config_id.clone(),
        config_name: reference.config_name.clone(),
        ..api::ConfigReference::default()
    };
    match &reference.target {
        Some(config_reference::Target::File(file)) => converted.file = Some(from_file(file)),
        Some(config_reference::Target::Runtime(_)) => {
            converted.runtime = Some(api::RuntimeTarget {});
        }
        None => {}
    }
    converted
}

fn to_config(reference: api::ConfigReference) -> Result<proto::ConfigReference, ConvertError> {
    let target = match (reference.file, reference.runtime) {
        (Some(_), Some(_)) => {
            let text = "invalid Config: cannot specify both File and Runtime";
            return Err(ConvertError(text.to_owned()));
        }
        (Some(file), None) => Some(config_reference::Target::File(to_file(file))),
        (None, Some(_)) => Some(config_reference::Target::Runtime(proto::RuntimeTarget {})),
        (None, None) => {
            let text = "invalid Config: either File or Runtime should be set";
            return Err(ConvertError(text.to_owned()));
        }
    };
    Ok(proto::ConfigReference {
        config_id: reference.config_id,
        config_name: reference.config_name,
        target,
    })
}
