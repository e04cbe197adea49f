//! What can be set of a plugin: variables, arguments, sources of mounts and paths of devices, as far as its config
//! allows it. Pure.

use skep_objects::api::plugin::{Plugin, PluginConfig, PluginSettings};

use crate::error::{EngineError, Result};

/// The settings of a new plugin.
pub(super) fn initial(config: &PluginConfig) -> PluginSettings {
    let env = config.env.iter().flatten();
    let env = env.filter_map(|env| Some(format!("{}={}", env.name, env.value.as_ref()?)));
    PluginSettings {
        args: Some(config.args.value.clone().unwrap_or_default()),
        devices: Some(config.linux.devices.clone().unwrap_or_default()),
        env: Some(env.collect()),
        mounts: Some(config.mounts.clone().unwrap_or_default()),
    }
}

/// The settings of a service's plugin, with its variables over those of the config.
pub(super) fn with_env(config: &PluginConfig, env: &[String]) -> PluginSettings {
    let mut settings = initial(config);
    // As in dockerd, an entry without a value is left out.
    for (name, value) in env.iter().filter_map(|it| it.split_once('=')) {
        set_variable(&mut settings, name, value);
    }
    settings
}

/// What `docker plugin set` asks for: `name[.field][=value]`.
#[derive(Debug, PartialEq)]
struct Setting<'a> {
    name: &'a str,
    field: &'a str,
    value: &'a str,
}

impl<'a> Setting<'a> {
    fn parse(word: &'a str) -> Result<Self> {
        let (name, value) = word.split_once('=').unwrap_or((word, ""));
        if name.is_empty() {
            let why = "invalid format, must be <name>[.<field>][=<value>]";
            return Err(EngineError::invalid(why));
        }
        let (name, field) = match name.rsplit_once('.') {
            Some((name, field)) if !name.is_empty() => (name, field),
            _ => (name, ""),
        };
        Ok(Self { name, field, value })
    }

    /// Refuses what the config does not let be set. `field` is the one that there is of this kind.
    fn check(&self, field: &str, settable: Option<&Vec<String>>) -> Result<()> {
        let settable = settable.map_or(&[][..], Vec::as_slice);
        let asked = match (self.field, settable) {
            ("", [only]) => only,
            ("", [_, _, ..]) => {
                let why = "multiple fields are settable, one must be specified";
                return Err(EngineError::invalid(why));
            }
            (asked, _) => asked,
        };
        if asked == field && settable.iter().any(|settable| settable == field) {
            return Ok(());
        }
        let shown = match self.field {
            "" => self.name.to_owned(),
            field => format!("{}.{field}", self.name),
        };
        Err(EngineError::invalid(format!("{shown:?} is not settable")))
    }
}

/// The settings after `docker plugin set` with these words.
pub(super) fn changed(plugin: &Plugin, words: &[String]) -> Result<PluginSettings> {
    let mut settings = plugin.settings.clone();
    for word in words {
        apply(&plugin.config, &mut settings, &Setting::parse(word)?)?;
    }
    Ok(settings)
}

fn apply(config: &PluginConfig, settings: &mut PluginSettings, set: &Setting<'_>) -> Result<()> {
    let value = set.value.to_owned();
    let mut env = config.env.iter().flatten();
    if let Some(env) = env.find(|env| env.name == set.name) {
        set.check("value", env.settable.as_ref())?;
        set_variable(settings, set.name, &value);
        return Ok(());
    }
    let mut mounts = config.mounts.iter().flatten();
    if let Some(mount) = mounts.find(|mount| mount.name == set.name) {
        set.check("source", mount.settable.as_ref())?;
        let own = settings.mounts.iter_mut().flatten();
        own.filter(|own| own.name == set.name)
            .for_each(|own| own.source = Some(value.clone()));
        return Ok(());
    }
    let mut devices = config.linux.devices.iter().flatten();
    if let Some(device) = devices.find(|device| device.name == set.name) {
        set.check("path", device.settable.as_ref())?;
        let own = settings.devices.iter_mut().flatten();
        own.filter(|own| own.name == set.name)
            .for_each(|own| own.path = Some(value.clone()));
        return Ok(());
    }
    if config.args.name == set.name {
        set.check("value", config.args.settable.as_ref())?;
        settings.args = Some(value.split(' ').map(str::to_owned).collect());
        return Ok(());
    }
    Err(EngineError::invalid(format!(
        "setting {:?} not found in the plugin configuration",
        set.name
    )))
}

fn set_variable(settings: &mut PluginSettings, name: &str, value: &str) {
    let variable = format!("{name}={value}");
    let env = settings.env.get_or_insert_default();
    let is_it = |known: &&mut String| known.split('=').next() == Some(name);
    match env.iter_mut().find(is_it) {
        Some(known) => *known = variable,
        None => env.push(variable),
    }
}

/// The settings after an upgrade: values that the user set are kept if the new config allows setting them.
pub(super) fn upgraded(old: &Plugin, config: &PluginConfig) -> PluginSettings {
    let (before, mut settings) = (initial(&old.config), initial(config));
    let mut keep = |name: &str, field: &str, value: &str| {
        let set = Setting { name, field, value };
        // Settings that were removed or are no longer settable follow the new config.
        let _ = apply(config, &mut settings, &set);
    };
    let untouched = before.env.unwrap_or_default();
    for variable in old.settings.env.iter().flatten() {
        if !untouched.contains(variable)
            && let Some((name, value)) = variable.split_once('=')
        {
            keep(name, "value", value);
        }
    }
    let untouched = before.mounts.unwrap_or_default();
    for mount in old.settings.mounts.iter().flatten() {
        if !untouched.contains(mount) {
            keep(&mount.name, "source", mount.source.as_deref().unwrap_or(""));
        }
    }
    let untouched = before.devices.unwrap_or_default();
    for device in old.settings.devices.iter().flatten() {
        if !untouched.contains(device) {
            keep(&device.name, "path", device.path.as_deref().unwrap_or(""));
        }
    }
    if old.settings.args != before.args {
        let args = old.settings.args.clone().unwrap_or_default();
        keep(&old.config.args.name, "value", &args.join(" "));
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;
    use skep_objects::api::decode::from_json;

    fn plugin() -> Plugin {
        let config: PluginConfig = from_json(
            br#"{
                "env": [{"name": "DEBUG", "settable": ["value"], "value": "0"}, {"name": "FIXED", "value": "1"}],
                "mounts": [{"name": "state", "source": "/srv", "settable": ["source"]}],
                "linux": {"devices": [{"name": "disk", "path": "/dev/null", "settable": ["path"]}]},
                "args": {"name": "args", "settable": ["value"], "value": ["a"]}
            }"#,
        )
        .unwrap();
        Plugin {
            settings: initial(&config),
            config,
            ..Plugin::default()
        }
    }

    fn set(words: &[&str]) -> Result<PluginSettings> {
        let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
        changed(&plugin(), &words)
    }

    #[test]
    fn each_kind_of_setting_is_set_by_its_name() {
        let words = ["DEBUG=1", "state.source=/mnt", "disk=/dev/zero", "args=b c"];
        let settings = set(&words).unwrap();
        assert_eq!(settings.env.unwrap(), ["DEBUG=1", "FIXED=1"]);
        assert_eq!(settings.mounts.unwrap()[0].source.as_deref(), Some("/mnt"));
        let device = &settings.devices.unwrap()[0];
        assert_eq!(device.path.as_deref(), Some("/dev/zero"));
        assert_eq!(settings.args.unwrap(), ["b", "c"]);
    }

    #[test]
    fn what_the_config_does_not_offer_is_refused() {
        for (word, why) in [
            ("FIXED=2", "\"FIXED\" is not settable"),
            ("state.options=ro", "\"state.options\" is not settable"),
            (
                "other=1",
                "setting \"other\" not found in the plugin configuration",
            ),
            ("=1", "invalid format, must be <name>[.<field>][=<value>]"),
        ] {
            assert_eq!(set(&[word]).unwrap_err().to_string(), why);
        }
    }

    #[test]
    fn variables_of_a_service_are_over_those_of_the_config() {
        let env = ["FIXED=2", "OTHER=3"].map(str::to_owned);
        let settings = with_env(&plugin().config, &env);
        let expect = ["DEBUG=0", "FIXED=2", "OTHER=3"];
        assert_eq!(settings.env.unwrap(), expect);
    }

    #[test]
    fn an_upgrade_keeps_what_was_set_and_can_still_be_set() {
        let mut old = plugin();
        let words = ["DEBUG=1", "args=b"].map(str::to_owned);
        old.settings = changed(&old, &words).unwrap();
        let new: PluginConfig = from_json(
            br#"{
                "env": [{"name": "DEBUG", "settable": ["value"], "value": "0"}, {"name": "NEW", "value": "2"}],
                "args": {"name": "args", "value": ["c"]}
            }"#,
        )
        .unwrap();
        let settings = upgraded(&old, &new);
        assert_eq!(settings.env.unwrap(), ["DEBUG=1", "NEW=2"]);
        assert_eq!(settings.args.unwrap(), ["c"]);
    }

    #[test]
    fn a_services_variable_without_a_value_is_left_out() {
        let env = ["BARE", "EMPTY="].map(str::to_owned);
        assert_eq!(
            with_env(&PluginConfig::default(), &env).env.unwrap(),
            ["EMPTY="]
        );
    }
}
