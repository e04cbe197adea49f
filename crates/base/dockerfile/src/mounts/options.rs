//! The options of `--mount`, from `key=value` to a mount of its kind.

use super::{CacheSharing, Mount, MountKind};

/// The options of a mount of any kind, as far as they were given.
#[derive(Default)]
pub(super) struct Options {
    kind: String,
    from: String,
    source: String,
    target: String,
    id: String,
    variable: String,
    sharing: Option<CacheSharing>,
    is_read_only: Option<bool>,
    is_required: bool,
    size_bytes: u64,
    mode: Option<u32>,
    /// User and group.
    owner: [Option<u32>; 2],
}

impl Options {
    pub fn set(&mut self, key: &str, value: Option<String>, whole: &str) -> Result<(), String> {
        let switch = |value: &Option<String>| match value.as_deref() {
            None | Some("true" | "1") => Ok(true),
            Some("false" | "0") => Ok(false),
            Some(other) => Err(format!("invalid value for {key}: {other}")),
        };
        match key {
            "readonly" | "ro" => {
                self.is_read_only = Some(switch(&value)?);
                return Ok(());
            }
            "readwrite" | "rw" => {
                self.is_read_only = Some(!switch(&value)?);
                return Ok(());
            }
            "required" => {
                self.is_required = switch(&value)?;
                return Ok(());
            }
            _ => {}
        }
        let Some(value) = value else {
            return Err(format!("invalid field '{key}' must be a key=value pair"));
        };
        let number = |radix| {
            u32::from_str_radix(&value, radix)
                .map_err(|_| format!("invalid value {value} for {key}"))
        };
        match key {
            "type" => self.kind = value.to_ascii_lowercase(),
            "from" => self.from = value,
            "source" | "src" => self.source = value,
            "target" | "dst" | "destination" => self.target = value,
            "id" => self.id = value,
            "env" => self.variable = value,
            "mode" => self.mode = Some(number(8)?),
            "uid" => self.owner[0] = Some(number(10)?),
            "gid" => self.owner[1] = Some(number(10)?),
            "size" => {
                let bytes = bytes(&value);
                self.size_bytes =
                    bytes.ok_or_else(|| format!("invalid value for size: {value}"))?;
            }
            "sharing" => {
                self.sharing = Some(match value.to_ascii_lowercase().as_str() {
                    "shared" => CacheSharing::Shared,
                    "private" => CacheSharing::Private,
                    "locked" => CacheSharing::Locked,
                    other => return Err(format!("unsupported sharing value {other:?}")),
                });
            }
            _ => return Err(format!("unexpected key '{key}' in '{whole}'")),
        }
        Ok(())
    }

    pub fn into_mount(self) -> Result<Mount, String> {
        let [uid, gid] = self.owner;
        let access = |mode: u32| {
            let [uid, gid] = self.owner.map(Option::unwrap_or_default);
            [self.mode.unwrap_or(mode), uid, gid]
        };
        let is_bound = matches!(self.kind.as_str(), "" | "bind" | "tmpfs");
        for (name, is_given) in [
            ("mode", self.mode.is_some()),
            ("uid", uid.is_some()),
            ("gid", gid.is_some()),
        ] {
            if is_given && is_bound {
                let kind = if self.kind.is_empty() {
                    "bind"
                } else {
                    &self.kind
                };
                return Err(format!("{name} not allowed for {kind:?} type mounts"));
            }
        }
        if self.sharing.is_some() && self.kind != "cache" {
            return Err(format!("invalid cache sharing set for {} mount", self.kind));
        }
        let named = |what: &str| match (self.id.as_str(), self.target.rsplit('/').next()) {
            ("", None | Some("")) => Err(format!("one of source, target required: {what}")),
            ("", Some(name)) => Ok(name.to_owned()),
            (id, _) => Ok(id.to_owned()),
        };
        let kind = match self.kind.as_str() {
            "" | "bind" => MountKind::Bind {
                is_writable: self.is_read_only == Some(false),
                from: self.from,
                source: self.source,
            },
            "cache" => MountKind::Cache {
                access: (self.mode.or(uid).or(gid)).map(|_| access(0o755)),
                id: self.id,
                from: self.from,
                source: self.source,
                sharing: self.sharing.unwrap_or_default(),
                is_read_only: self.is_read_only == Some(true),
            },
            "tmpfs" => MountKind::Tmpfs {
                max_bytes: self.size_bytes,
            },
            "secret" => MountKind::Secret {
                id: match self.source.is_empty() {
                    true => named("secret")?,
                    false => self.source.clone(),
                },
                access: access(0o400),
                variable: self.variable,
                is_required: self.is_required,
            },
            "ssh" => MountKind::Ssh {
                access: access(0o600),
                id: match self.id.is_empty() {
                    true => "default".to_owned(),
                    false => self.id,
                },
                is_required: self.is_required,
            },
            other => return Err(format!("unsupported mount type {other:?}")),
        };
        Ok(Mount {
            kind,
            target: self.target,
        })
    }
}

/// `64m`, `1g`, `1024`.
fn bytes(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let number = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let unit: u64 = match text[number.len()..]
        .trim_end_matches('b')
        .trim_end_matches('i')
    {
        "" => 1,
        "k" => 1 << 10,
        "m" => 1 << 20,
        "g" => 1 << 30,
        "t" => 1 << 40,
        _ => return None,
    };
    number.trim().parse::<u64>().ok()?.checked_mul(unit)
}
