//! Security options of a container.

use proto::privileges::app_armor_opts::AppArmorMode;
use proto::privileges::credential_spec::Source;
use proto::privileges::seccomp_opts::SeccompMode;

use crate::api::service as api;
use crate::convert::{ConvertError, proto_name, word};
use crate::swarmkit as proto;

pub(super) fn from_privileges(privileges: &proto::Privileges) -> api::Privileges {
    let credential = |spec: &proto::privileges::CredentialSpec| {
        let mut converted = api::CredentialSpec::default();
        match spec.source.clone() {
            Some(Source::Config(config)) => converted.config = config,
            Some(Source::File(file)) => converted.file = file,
            Some(Source::Registry(registry)) => converted.registry = registry,
            None => {}
        }
        converted
    };
    api::Privileges {
        credential_spec: privileges.credential_spec.as_ref().map(credential),
        selinux_context: privileges
            .selinux_context
            .as_ref()
            .map(|c| api::SeLinuxContext {
                disable: c.disable,
                user: c.user.clone(),
                role: c.role.clone(),
                kind: c.r#type.clone(),
                level: c.level.clone(),
            }),
        seccomp: privileges.seccomp.as_ref().map(|seccomp| api::SeccompOpts {
            mode: word(seccomp.mode().as_str_name(), "SECCOMP_MODE_"),
            profile: seccomp.profile.clone(),
        }),
        app_armor: privileges
            .apparmor
            .as_ref()
            .map(|apparmor| api::AppArmorOpts {
                mode: word(apparmor.mode().as_str_name(), "APP_ARMOR_MODE_"),
            }),
        no_new_privileges: privileges.no_new_privileges,
    }
}

pub(super) fn to_privileges(
    privileges: api::Privileges,
) -> Result<proto::Privileges, ConvertError> {
    let seccomp = |opts: api::SeccompOpts| {
        let mode = SeccompMode::from_str_name(&proto_name("SECCOMP_MODE_", &opts.mode));
        proto::privileges::SeccompOpts {
            mode: mode.unwrap_or_default().into(),
            profile: opts.profile,
        }
    };
    let apparmor = |opts: api::AppArmorOpts| {
        let mode = AppArmorMode::from_str_name(&proto_name("APP_ARMOR_MODE_", &opts.mode));
        let mode = mode.unwrap_or_default().into();
        proto::privileges::AppArmorOpts { mode }
    };
    Ok(proto::Privileges {
        credential_spec: privileges.credential_spec.map(to_credential).transpose()?,
        selinux_context: privileges
            .selinux_context
            .map(|c| proto::privileges::SeLinuxContext {
                disable: c.disable,
                user: c.user,
                role: c.role,
                r#type: c.kind,
                level: c.level,
            }),
        seccomp: privileges.seccomp.map(seccomp),
        apparmor: privileges.app_armor.map(apparmor),
        no_new_privileges: privileges.no_new_privileges,
    })
}

fn to_credential(
    spec: api::CredentialSpec,
) -> Result<proto::privileges::CredentialSpec, ConvertError> {
    let given = [
        ("\"config\"", Source::Config(spec.config)),
        ("\"file\"", Source::File(spec.file)),
        ("\"registry\"", Source::Registry(spec.registry)),
    ];
    let given = given.into_iter().filter(|(_, source)| match source {
        Source::Config(text) | Source::File(text) | Source::Registry(text) => !text.is_empty(),
    });
    let (names, mut sources): (Vec<_>, Vec<_>) = given.unzip();
    let refused = |why: &str| Err(ConvertError(format!("invalid CredentialSpec: {why}")));
    match names[..] {
        [_] => {}
        [] => {
            return refused(
                "must either provide \"file\", \"registry\", or \"config\" for credential spec",
            );
        }
        [ref first @ .., last] => {
            let comma = if first.len() > 1 { "," } else { "" };
            let first = first.join(", ");
            return refused(&format!(
                "cannot specify both {first}{comma} and {last} credential specs"
            ));
        }
    }
    Ok(proto::privileges::CredentialSpec {
        source: sources.pop(),
    })
}
