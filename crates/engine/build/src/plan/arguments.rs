//! Arguments defined before the first stage: the user's, and those that describe the platform.

use skep_dockerfile::{Dockerfile, InstructionKind};
use skep_dockerfile::{Expanded, Expander, set_variable};
use skep_objects::platform::Platform;

use super::compile::PlanError;
use super::options::BuildOptions;

/// Arguments that every `RUN` gets without an `ARG`. They are excluded from the cache and the history.
const PROXIES: [&str; 5] = [
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "FTP_PROXY",
    "NO_PROXY",
    "ALL_PROXY",
];

/// Whether every `RUN` has this argument, although none says `ARG`.
pub(crate) fn is_proxy(name: &str) -> bool {
    PROXIES.contains(&name)
        || PROXIES
            .iter()
            .any(|proxy| proxy.to_ascii_lowercase() == name)
}

/// `NAME=value` each.
#[derive(Debug, Clone, Default)]
pub(super) struct GlobalArguments(pub Vec<String>);

impl GlobalArguments {
    pub fn new(
        file: &Dockerfile,
        options: &BuildOptions,
        target: &Platform,
    ) -> Result<Self, PlanError> {
        let mut all = Vec::new();
        for (side, platform) in [("BUILD", &Platform::host()), ("TARGET", target)] {
            set_variable(&mut all, &format!("{side}PLATFORM"), &platform.to_string());
            set_variable(&mut all, &format!("{side}OS"), &platform.os);
            set_variable(&mut all, &format!("{side}ARCH"), &platform.architecture);
            set_variable(&mut all, &format!("{side}VARIANT"), &platform.variant);
        }
        let last = file.stages.last().map_or("", |stage| stage.name.as_str());
        let names = [options.target.as_str(), last, "default"];
        let stage = names.into_iter().find(|name| !name.is_empty());
        set_variable(&mut all, "TARGETSTAGE", stage.unwrap_or_default());
        for (name, value) in &options.arguments {
            if all
                .iter()
                .any(|known| known.split('=').next() == Some(name.as_str()))
            {
                set_variable(&mut all, name, value);
            }
        }
        for instruction in &file.arguments {
            let InstructionKind::Arg(arguments) = &instruction.kind else {
                continue;
            };
            for (name, default) in arguments {
                let value = match (options.arguments.get(name), default) {
                    (Some(given), _) => Some(given.clone()),
                    (None, Some(default)) => {
                        let expander = Expander {
                            variables: &all,
                            escape: file.escape,
                        };
                        let expanded = expander.expand(default);
                        Some(expanded.map_err(|why| PlanError::of(instruction, why))?)
                    }
                    (None, None) => None,
                };
                if let Some(value) = value {
                    set_variable(&mut all, name, &value);
                }
            }
        }
        Ok(Self(all))
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        let mut pairs = self.0.iter().filter_map(|pair| pair.split_once('='));
        pairs.find_map(|(known, value)| (known == name).then_some(value))
    }

    /// Replaces variables in `FROM`.
    pub fn expand(&self, text: &str, escape: char) -> Result<Expanded, String> {
        let variables = &self.0;
        Expander { variables, escape }.expand_with_unset(text)
    }
}

impl BuildOptions {
    /// What the environment of every `RUN` has, unless it says otherwise: each proxy in capitals and small
    /// letters, since clients send one of them and programs read the other.
    pub(crate) fn proxies(&self) -> Vec<String> {
        let given = PROXIES.iter().flat_map(|capitals| {
            let names = [(*capitals).to_owned(), capitals.to_ascii_lowercase()];
            let [first, second] = names.each_ref().map(|name| self.arguments.get(name));
            let values = [first.or(second), second.or(first)];
            names.into_iter().zip(values)
        });
        let given = given.filter_map(|(name, value)| Some(format!("{name}={}", value?)));
        given.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxies_are_there_in_capitals_and_small_letters() {
        let proxies = |given: &[(&str, &str)]| {
            let pairs = given.iter();
            let arguments = pairs.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
            let options = BuildOptions {
                arguments: arguments.collect(),
                ..BuildOptions::default()
            };
            options.proxies()
        };
        assert_eq!(proxies(&[("PROXY", "a")]), [""; 0]);
        assert_eq!(
            proxies(&[("HTTP_PROXY", "a"), ("no_proxy", "b")]),
            ["HTTP_PROXY=a", "http_proxy=a", "NO_PROXY=b", "no_proxy=b"]
        );
        assert_eq!(
            proxies(&[("HTTP_PROXY", "a"), ("http_proxy", "b")]),
            ["HTTP_PROXY=a", "http_proxy=b"]
        );
    }
}
