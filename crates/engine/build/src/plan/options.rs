//! Build options besides the Dockerfile: the attributes of BuildKit's frontend.

use std::collections::BTreeMap;

use skep_objects::api::container::Ulimit;
use skep_objects::platform::Platform;
use skep_objects::reference::Reference;

use crate::BuildError;
use crate::notes::Notes;
use crate::request::BuildRequest;

/// Attributes without an effect here: keys of caches, hints for records of builds.
const IGNORED_ATTRIBUTES: [&str; 9] = [
    "contextkey",
    "dockerfilekey",
    "frontend.caps",
    "multi-platform",
    "no-push",
    "requestid",
    "source-policy",
    "build-keep-git-dir",
    "input-metadata",
];

/// Rights that a client may give to steps.
const ENTITLEMENTS: [&str; 2] = ["network.host", "security.insecure"];

#[derive(Debug, Clone, Default)]
pub struct BuildOptions {
    /// The Dockerfile's path.
    pub file: String,
    /// A stage's name or number; empty for the last.
    pub target: String,
    /// What is built for; empty for this host.
    pub platforms: Vec<Platform>,
    pub arguments: BTreeMap<String, String>,
    pub labels: BTreeMap<String, String>,
    /// Named contexts: what stands for an image or a stage.
    pub contexts: BTreeMap<String, String>,
    /// Where the context is, if not in a folder of the client's.
    pub context: String,
    /// Stages that are built without the cache; an empty name means all.
    pub uncached: Vec<String>,
    /// Whether registries are asked for base images even if they are here.
    pub pulls: bool,
    /// `name:address` each.
    pub extra_hosts: Vec<String>,
    /// The network of steps that do not name one.
    pub network: NetworkChoice,
    /// Bytes of `/dev/shm`; 0 is the usual.
    pub shm_bytes: i64,
    /// Limits of programs.
    pub ulimits: Vec<Ulimit>,
    /// Below which cgroup steps run.
    pub cgroup_parent: String,
    pub hostname: String,
    /// Seconds since 1970 that stand for every time in the image.
    pub epoch: Option<i64>,
    /// Every stage is looked at, not only those that the target needs.
    pub plans_all_stages: bool,
    /// `network.host` and `security.insecure`, as far as they are given.
    pub entitlements: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum NetworkChoice {
    /// The default bridge.
    #[default]
    Bridge,
    /// Another: `none`, `host`, or one of this host's networks by name.
    Named(String),
}

impl BuildOptions {
    /// # Errors
    /// An attribute has a value that makes no sense, or asks for what cannot be done.
    pub(crate) fn parse(request: &BuildRequest, notes: &mut Notes) -> Result<Self, BuildError> {
        let mut options = Self {
            file: "Dockerfile".to_owned(),
            hostname: "buildkitsandbox".to_owned(),
            entitlements: request.entitlements.clone(),
            ..Self::default()
        };
        for (key, value) in &request.attributes {
            options.set(key, value, notes)?;
        }
        for right in &request.entitlements {
            if !ENTITLEMENTS.contains(&right.as_str()) {
                notes.unknown("entitlement", right);
            }
        }
        let epoch = options.arguments.get("SOURCE_DATE_EPOCH");
        options.epoch =
            match epoch.filter(|epoch| !epoch.is_empty()) {
                None => None,
                Some(epoch) => Some(epoch.parse().map_err(|_| {
                    BuildError::invalid(format!("invalid SOURCE_DATE_EPOCH: {epoch}"))
                })?),
            };
        if let Some(hostname) = options.arguments.get("BUILDKIT_SANDBOX_HOSTNAME") {
            options.hostname.clone_from(hostname);
        }
        if let Some(syntax) = options.arguments.get("BUILDKIT_SYNTAX") {
            skep_dockerfile::check_syntax(syntax).map_err(BuildError::Invalid)?;
        }
        Ok(options)
    }

    fn set(&mut self, key: &str, value: &str, notes: &mut Notes) -> Result<(), BuildError> {
        let bad = |why: String| BuildError::Invalid(why);
        let list = |text: &str| -> Vec<String> {
            let items = text.split(',').map(|item| item.trim().to_owned());
            items.filter(|item| !item.is_empty()).collect()
        };
        if let Some((group, name)) = key.split_once(':') {
            let (name, value) = (name.to_owned(), value.to_owned());
            match group {
                "build-arg" => drop(self.arguments.insert(name, value)),
                "label" => drop(self.labels.insert(name, value)),
                "context" => drop(self.contexts.insert(name, value)),
                // Attestations are read elsewhere; so is where the source came from.
                "attest" | "input" | "vcs" => {}
                "input-metadata" | "local-sessionid" | "sharedkey" => {}
                _ => notes.unknown("build option", key),
            }
            return Ok(());
        }
        match key {
            "filename" if !value.is_empty() => value.clone_into(&mut self.file),
            "target" => value.clone_into(&mut self.target),
            "context" => value.clone_into(&mut self.context),
            "platform" => {
                let platforms = list(value);
                let platforms = platforms.iter().map(|text| Platform::parse(text));
                let platforms: Result<Vec<_>, _> = platforms.collect();
                self.platforms = platforms.map_err(|why| bad(why.to_string()))?;
            }
            "no-cache" => {
                self.uncached = list(value);
                if value.is_empty() {
                    self.uncached.push(String::new());
                }
            }
            "image-resolve-mode" => self.pulls = value == "pull",
            "add-hosts" => {
                let hosts = list(value).into_iter();
                self.extra_hosts = hosts.map(|host| host.replacen('=', ":", 1)).collect();
            }
            "force-network-mode" => {
                self.network = match value {
                    "" | "default" | "sandbox" | "bridge" => NetworkChoice::Bridge,
                    other => NetworkChoice::Named(other.to_owned()),
                };
            }
            "shm-size" => {
                let bytes = value.parse().ok();
                self.shm_bytes = bytes.ok_or_else(|| bad(format!("invalid shm-size: {value}")))?;
            }
            "ulimit" => {
                // Pairs have a comma between them, and so may a limit's two numbers.
                let limits = value.split(',').filter(|text| !text.is_empty());
                let limits: Result<Vec<_>, _> = limits.map(ulimit).collect();
                self.ulimits = limits?;
            }
            "cgroup-parent" => value.clone_into(&mut self.cgroup_parent),
            "hostname" if !value.is_empty() => value.clone_into(&mut self.hostname),
            "cmdline" | "source" => {
                skep_dockerfile::check_syntax(value).map_err(bad)?;
            }
            "filename" | "hostname" => {}
            known if IGNORED_ATTRIBUTES.contains(&known) => {}
            _ if value == "false" => {}
            _ => notes.unknown("build option", key),
        }
        Ok(())
    }

    /// The named context of this name, and its key: first for this platform, then for all.
    #[must_use]
    pub fn context(&self, name: &str, platform: &Platform) -> Option<(&str, &str)> {
        let familiar = Reference::parse(name).map(|name| name.familiar());
        let familiar = familiar.unwrap_or_else(|_| name.to_owned());
        let bare = familiar.strip_suffix(":latest").unwrap_or(&familiar);
        let keys = [
            format!("{bare}::{platform}"),
            bare.to_owned(),
            name.to_owned(),
        ];
        let found = keys.iter().find_map(|key| self.contexts.get_key_value(key));
        found.map(|(key, value)| (key.as_str(), value.as_str()))
    }

    #[must_use]
    pub fn targets(&self) -> Vec<Platform> {
        match self.platforms.is_empty() {
            true => vec![Platform::host()],
            false => self.platforms.clone(),
        }
    }

    #[must_use]
    pub fn allows(&self, right: &str) -> bool {
        self.entitlements.iter().any(|given| given == right)
    }

    /// Whether a stage is done whatever the cache has.
    #[must_use]
    pub fn is_uncached(&self, stage: &str) -> bool {
        let is_named = |name: &String| name.is_empty() || name.eq_ignore_ascii_case(stage);
        self.uncached.iter().any(is_named)
    }
}

/// `nofile=1024:2048`.
fn ulimit(text: &str) -> Result<Ulimit, BuildError> {
    let bad = || BuildError::invalid(format!("invalid ulimit argument: {text}"));
    let (name, limits) = text.split_once('=').ok_or_else(bad)?;
    let (soft, hard) = limits.split_once(':').unwrap_or((limits, limits));
    let number = |text: &str| text.trim().parse::<i64>().map_err(|_| bad());
    Ok(Ulimit {
        name: name.to_owned(),
        soft: number(soft)?,
        hard: number(hard)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(attributes: &[(&str, &str)]) -> Result<BuildOptions, BuildError> {
        let pair = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        let attributes = attributes.iter().map(pair).collect();
        let request = BuildRequest {
            attributes,
            ..BuildRequest::default()
        };
        BuildOptions::parse(&request, &mut Notes::default())
    }

    #[test]
    fn attributes_are_read() {
        let options = parse(&[
            ("platform", "linux/amd64,linux/arm64"),
            ("build-arg:SOURCE_DATE_EPOCH", "7"),
            ("add-hosts", "a=1.2.3.4,b=::1"),
            ("ulimit", "nofile=1:2"),
            ("no-cache", ""),
            ("attest:provenance", "mode=min,inline-only=true"),
        ]);
        let options = options.unwrap();
        assert_eq!(options.platforms.len(), 2);
        assert_eq!(options.epoch, Some(7));
        assert_eq!(options.extra_hosts, ["a:1.2.3.4", "b:::1"]);
        assert_eq!((options.ulimits[0].soft, options.ulimits[0].hard), (1, 2));
        assert!(options.is_uncached("any"));
        let refused = |key, value| parse(&[(key, value)]).unwrap_err().to_string();
        for key in ["cmdline", "build-arg:BUILDKIT_SYNTAX"] {
            assert!(refused(key, "other/front").contains("other/front"));
        }
    }
}
