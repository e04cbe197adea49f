//! SELinux labels of containers, from the contexts that the host's policy has for them.

use std::path::Path;

use crate::error::{EngineError, Result};

/// Says so when the host's policy cannot do what the settings ask for.
pub(crate) fn warn_without_contexts() {
    let why = match (is_enabled(), Contexts::load()) {
        (true, Some(_)) => return,
        (true, None) => {
            "the host's policy has no container types: install the package container-selinux"
        }
        (false, _) => "SELinux is not enabled in this kernel",
    };
    tracing::warn!("could not enable SELinux for containers: {why}");
}

/// The contexts of containers that the policy names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Contexts {
    process: Context,
    file: Context,
}

/// `user:role:type:level`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Context {
    user: String,
    role: String,
    kind: String,
    level: String,
}

/// Whether the host can give containers labels.
#[must_use]
pub fn labels_containers() -> bool {
    Contexts::load().is_some()
}

/// Whether this kernel has SELinux, and a policy.
#[must_use]
pub(crate) fn is_enabled() -> bool {
    Path::new("/sys/fs/selinux/enforce").exists()
}

impl Contexts {
    /// Those of the policy in force; none without SELinux, or with a policy that has no containers.
    pub fn load() -> Option<Self> {
        if !is_enabled() {
            return None;
        }
        let config = std::fs::read_to_string("/etc/selinux/config").unwrap_or_default();
        let policy = value(&config, "SELINUXTYPE").unwrap_or("targeted");
        let places = [
            format!("/etc/selinux/{policy}/contexts/lxc_contexts"),
            "/usr/share/containers/selinux/contexts".to_owned(),
        ];
        let texts = places.iter().flat_map(std::fs::read_to_string);
        let mut all = texts.filter_map(|text| Self::parse(&text));
        all.find(|contexts| contexts.process.is_known() && contexts.file.is_known())
    }

    fn parse(text: &str) -> Option<Self> {
        Some(Self {
            process: Context::parse(value(text, "process")?)?,
            file: Context::parse(value(text, "file")?)?,
        })
    }

    /// Labels of processes and files of a container whose level is `level`, as `--security-opt label=`
    /// changes them. One that shares the host's namespaces or rights has none of its own.
    pub fn labels(
        &self,
        options: &[String],
        is_open: bool,
        level: &str,
    ) -> Result<(String, String)> {
        let (mut process, mut file) = (self.process.clone(), self.file.clone());
        if is_open || options.iter().any(|option| option == "disable") {
            return Ok((String::new(), file.text()));
        }
        for context in [&mut process, &mut file] {
            // The policy's level is the sensitivity alone.
            let sensitivity = context.level.split(':').next().unwrap_or("s0");
            context.level = format!("{sensitivity}:{level}");
        }
        for option in options {
            let (key, value) = option.split_once(':').ok_or_else(|| bad(option))?;
            match key {
                "user" => {
                    value.clone_into(&mut process.user);
                    value.clone_into(&mut file.user);
                }
                "level" => {
                    value.clone_into(&mut process.level);
                    value.clone_into(&mut file.level);
                }
                "role" => value.clone_into(&mut process.role),
                "type" => value.clone_into(&mut process.kind),
                "filetype" => value.clone_into(&mut file.kind),
                _ => return Err(bad(option)),
            }
        }
        Ok((process.text(), file.text()))
    }
}

fn bad(option: &str) -> EngineError {
    EngineError::invalid(format!(
        "Bad label option \"{option}\", valid options 'disable, user, role, level, type, filetype'"
    ))
}

impl Context {
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(4, ':').map(str::to_owned);
        Some(Self {
            user: parts.next()?,
            role: parts.next()?,
            kind: parts.next()?,
            level: parts.next().unwrap_or_default(),
        })
    }

    /// Whether the policy in force has it. The file that names it may come without.
    fn is_known(&self) -> bool {
        std::fs::write("/sys/fs/selinux/context", self.text()).is_ok()
    }

    fn text(&self) -> String {
        let Self {
            user,
            role,
            kind,
            level,
        } = self;
        match level.as_str() {
            "" => format!("{user}:{role}:{kind}"),
            level => format!("{user}:{role}:{kind}:{level}"),
        }
    }
}

/// The value of `key = "value"`.
fn value<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    let mut lines = text.lines().filter_map(|line| line.split_once('='));
    let (_, value) = lines.find(|(name, _)| name.trim() == key)?;
    Some(value.trim().trim_matches('"'))
}

/// Two categories of the 1024, by which containers are kept apart. They follow from the id, so a
/// container finds its files again.
pub(super) fn categories(id: &str) -> String {
    let digits = |at: usize| {
        let part = id.get(at..at + 8).unwrap_or_default();
        u32::from_str_radix(part, 16).unwrap_or_default()
    };
    let first = digits(0) % 1024;
    // The two categories must differ.
    let second = (first + 1 + digits(8) % 1023) % 1024;
    format!("c{},c{}", first.min(second), first.max(second))
}

/// The label for files that all containers may use.
pub(super) fn shared(label: &str) -> String {
    match Context::parse(label) {
        Some(mut context) => {
            let sensitivity = context.level.split(':').next().unwrap_or_default();
            context.level = sensitivity.to_owned();
            context.text()
        }
        None => label.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POLICY: &str = "process = \"system_u:system_r:container_t:s0\"\n\
        content = \"system_u:object_r:virt_var_lib_t:s0\"\n\
        file = \"system_u:object_r:container_file_t:s0\"\n";

    fn labels(options: &[&str], is_open: bool) -> Result<(String, String)> {
        let options: Vec<String> = options.iter().map(|option| (*option).to_owned()).collect();
        let contexts = Contexts::parse(POLICY).expect("the policy has containers");
        contexts.labels(&options, is_open, "c1,c2")
    }

    #[test]
    fn labels_are_the_policy_s_with_the_container_s_categories() {
        let check = |options: &[&str], is_open: bool, process: &str, file: &str| {
            let expect = (process.to_owned(), file.to_owned());
            assert_eq!(labels(options, is_open).expect("good options"), expect);
        };
        let file = "system_u:object_r:container_file_t:s0:c1,c2";
        check(&[], false, "system_u:system_r:container_t:s0:c1,c2", file);
        check(
            &["type:spc_t", "user:u"],
            false,
            "u:system_r:spc_t:s0:c1,c2",
            "u:object_r:container_file_t:s0:c1,c2",
        );
        check(
            &["level:s0:c7", "filetype:own_t", "role:r"],
            false,
            "system_u:r:container_t:s0:c7",
            "system_u:object_r:own_t:s0:c7",
        );
        let plain = "system_u:object_r:container_file_t:s0";
        check(&["disable"], false, "", plain);
        check(&[], true, "", plain);
        assert_eq!(shared(file), plain);
    }

    #[test]
    fn options_that_say_nothing_are_refused() {
        for option in ["type", "kind:x", ""] {
            let error = labels(&[option], false).expect_err("refused").to_string();
            assert!(error.starts_with("Bad label option"), "{error}");
        }
    }

    #[test]
    fn a_container_has_two_categories() {
        let check = |id: &str, expect: &str| assert_eq!(categories(id), expect);
        check("00000000000000000000", "c0,c1");
        check("000003ff000000010000", "c1,c1023");
        check("", "c0,c1");
    }
}
