//! `RUN --mount=type=…,…`.

mod options;

use crate::expansion::Expander;
use options::Options;

/// Files that a `RUN` sees and that do not become part of the image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    pub kind: MountKind,
    /// Relative to the working directory, which is the default. Secrets and SSH agents have their own defaults.
    pub target: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MountKind {
    /// Files of a stage, an image or the context.
    Bind {
        /// A stage, an image or a named context; empty for the build context.
        from: String,
        /// A path there.
        source: String,
        is_writable: bool,
    },
    /// A directory that stays on this host for later builds.
    Cache {
        /// Its name; empty for its target.
        id: String,
        from: String,
        /// A path there.
        source: String,
        /// The sharing mode for concurrent builds.
        sharing: CacheSharing,
        is_read_only: bool,
        /// Mode, owner and group, if any of them is given.
        access: Option<[u32; 3]>,
    },
    Tmpfs {
        /// 0 for no limit.
        max_bytes: u64,
    },
    /// A secret of the client's: as a file, a variable, or both.
    Secret {
        id: String,
        /// The variable; empty for a file only.
        variable: String,
        /// The step fails without it.
        is_required: bool,
        /// Mode, owner, group.
        access: [u32; 3],
    },
    /// A socket to the client's SSH agent.
    Ssh {
        id: String,
        /// The step fails without it.
        is_required: bool,
        /// Mode, owner, group.
        access: [u32; 3],
    },
}

/// How concurrent builds share a cache.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum CacheSharing {
    #[default]
    Shared,
    /// Used by one build at a time; others get their own directories.
    Private,
    Locked,
}

impl Mount {
    /// Reads the value of the flag; variables in it are replaced.
    ///
    /// # Errors
    /// Unknown or missing options, worded for the Dockerfile's author.
    pub fn parse(text: &str, expander: &Expander<'_>) -> Result<Self, String> {
        let mut options = Options::default();
        for field in fields(text) {
            let (key, value) = match field.split_once('=') {
                Some((key, value)) => (key, Some(expander.expand(value)?)),
                None => (field.as_str(), None),
            };
            options.set(&key.to_ascii_lowercase(), value, text)?;
        }
        options.into_mount()
    }
}

/// The parts between commas; a part in quotes may have commas of its own.
fn fields(text: &str) -> Vec<String> {
    let (mut fields, mut field, mut is_quoted) = (Vec::new(), String::new(), false);
    for letter in text.chars() {
        match letter {
            '"' => is_quoted = !is_quoted,
            ',' if !is_quoted => fields.push(std::mem::take(&mut field)),
            letter => field.push(letter),
        }
    }
    fields.push(field);
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Mount, String> {
        let variables = ["D=/data".to_owned()];
        Mount::parse(text, &Expander::new(&variables))
    }

    #[test]
    fn each_kind_has_its_options_and_defaults() {
        let cache = parse("type=cache,target=$D,sharing=locked,uid=7").unwrap();
        assert_eq!(cache.target, "/data");
        assert!(matches!(
            cache.kind,
            MountKind::Cache {
                sharing: CacheSharing::Locked,
                access: Some([0o755, 7, 0]),
                ..
            }
        ));
        let bind = parse("target=/a,from=b,source=/c").unwrap();
        assert!(matches!(
            bind.kind,
            MountKind::Bind {
                is_writable: false,
                ..
            }
        ));
        let secret = parse("type=secret,id=x,env=X,required").unwrap();
        assert!(matches!(
            secret.kind,
            MountKind::Secret {
                is_required: true,
                access: [0o400, 0, 0],
                ..
            }
        ));
        let memory = parse("type=tmpfs,dst=/t,size=64m").unwrap();
        assert_eq!(
            memory.kind,
            MountKind::Tmpfs {
                max_bytes: 64 << 20
            }
        );
        let agent = parse("type=ssh").unwrap();
        assert!(matches!(agent.kind, MountKind::Ssh { id, .. } if id == "default"));
    }

    #[test]
    fn what_is_wrong_is_named() {
        let check = |text, expect: &str| {
            let why = parse(text).unwrap_err();
            assert!(why.contains(expect), "{why}");
        };
        check("type=volume,target=/a", "unsupported mount type \"volume\"");
        check(
            "target=/a,uid=1",
            "uid not allowed for \"bind\" type mounts",
        );
        check("type=tmpfs,mode=700", "mode not allowed for \"tmpfs\"");
        check(
            "type=ssh,sharing=locked",
            "invalid cache sharing set for ssh",
        );
        check("type=cache,target=/a,color=red", "unexpected key 'color'");
        check("type=cache,target=/a,mode=9", "invalid value 9 for mode");
        check("type=secret", "required: secret");
        check("type=cache,target", "invalid field 'target'");
    }
}
