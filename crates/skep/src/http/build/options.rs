//! The parameters of `POST /build`, as the builder has them.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use skep_build::classic::ContainerRemoval;
use skep_build::request::{BuildRequest, CacheLocation, Export};
use skep_objects::api::container::{HostConfig, Ulimit};
use skep_objects::reference::Reference;

use crate::http::error::{ApiError, Result};
use crate::http::query::Query;

/// Limits of the programs of a build, which have none here.
const LIMITS: [&str; 7] = [
    "memory",
    "memswap",
    "cpushares",
    "cpusetcpus",
    "cpusetmems",
    "cpuperiod",
    "cpuquota",
];
/// Where clients that have a session say that their files are.
const IN_SESSION: &str = "client-session";

/// A value that is JSON; the zero value if there is none.
fn json<T: DeserializeOwned + Default>(query: &Query, name: &str) -> Result<T> {
    let Some(text) = query.given(name) else {
        return Ok(T::default());
    };
    let parsed: Option<T> = serde_json::from_str(text)
        .map_err(|error| ApiError::invalid(format!("error reading {name}: {error}")))?;
    Ok(parsed.unwrap_or_default())
}

/// What BuildKit does not do, by name: its steps have no containers of their own.
pub fn refuse_limits(query: &Query) -> Result<()> {
    let is_set = |name: &&str| !matches!(query.get(name), "" | "0");
    if let Some(name) = LIMITS.iter().find(|name| is_set(name)) {
        return Err(ApiError::not_implemented(format!(
            "{name} is not supported: build steps have no resource limits: set them on the cgroup given by cgroup-parent"
        )));
    }
    let options: Vec<String> = json(query, "securityopt")?;
    match options.first() {
        Some(option) => Err(ApiError::not_implemented(format!(
            "security option {option:?} is not supported in builds"
        ))),
        None => Ok(()),
    }
}

/// What the containers of a classic build's steps have.
pub fn host_config(query: &Query) -> Result<HostConfig> {
    let number = |name: &str| -> Result<i64> { Ok(query.strict(name)?.unwrap_or_default()) };
    let text = |name: &str| query.get(name).to_owned();
    let hosts: Vec<String> = query.all("extrahosts").map(str::to_owned).collect();
    Ok(HostConfig {
        memory: number("memory")?,
        memory_swap: number("memswap")?,
        cpu_shares: number("cpushares")?,
        cpu_period: number("cpuperiod")?,
        cpu_quota: number("cpuquota")?,
        cpuset_cpus: text("cpusetcpus"),
        cpuset_mems: text("cpusetmems"),
        shm_size: number("shmsize")?,
        cgroup_parent: text("cgroupparent"),
        network_mode: text("networkmode"),
        extra_hosts: Some(hosts),
        ulimits: Some(json(query, "ulimits")?),
        security_opt: Some(json(query, "securityopt")?),
        ..HostConfig::default()
    })
}

/// When the containers of a classic build's steps go.
pub fn removal(query: &Query) -> ContainerRemoval {
    match query.get("rm") {
        _ if query.flag("forcerm") => ContainerRemoval::Always,
        "" => ContainerRemoval::Done,
        _ if query.flag("rm") => ContainerRemoval::Done,
        _ => ContainerRemoval::Never,
    }
}

/// Images that serve as cache sources.
pub fn cache_from(query: &Query) -> Result<Vec<String>> {
    json(query, "cachefrom")
}

/// Rejects unsupported parameters, and names them in the error.
fn refuse(query: &Query) -> Result<()> {
    if query.flag("squash") {
        return Err(ApiError::not_implemented(
            "squash is not supported: copy the result into a last stage that begins with FROM scratch",
        ));
    }
    if !matches!(query.get("isolation"), "" | "default") {
        let text = format!("isolation {:?} is not supported", query.get("isolation"));
        return Err(ApiError::invalid(text));
    }
    // Before the first step, though only the last needs them.
    for name in query.all("t").filter(|name| !name.is_empty()) {
        Reference::parse(name)?;
    }
    Ok(())
}

pub fn request(query: &Query) -> Result<BuildRequest> {
    refuse(query)?;
    let mut attributes = BTreeMap::new();
    let mut set = |name: &str, value: &str| {
        if !value.is_empty() {
            attributes.insert(name.to_owned(), value.to_owned());
        }
    };
    set("filename", query.get("dockerfile"));
    set("target", query.get("target"));
    set("platform", query.get("platform"));
    set("cgroup-parent", query.get("cgroupparent"));
    if query.get("remote") != IN_SESSION {
        set("context", query.get("remote"));
    }
    if query.get("shmsize") != "0" {
        set("shm-size", query.get("shmsize"));
    }
    let hosts = query
        .all("extrahosts")
        .map(|host| host.replacen(':', "=", 1));
    set("add-hosts", &hosts.collect::<Vec<_>>().join(","));
    let pulls = if query.flag("pull") { "pull" } else { "local" };
    set("image-resolve-mode", pulls);
    let network = query.get("networkmode");
    set("force-network-mode", network);
    let limits: Vec<Ulimit> = json(query, "ulimits")?;
    let limits = limits
        .iter()
        .map(|it| format!("{}={}:{}", it.name, it.soft, it.hard));
    set("ulimit", &limits.collect::<Vec<_>>().join(","));
    if query.flag("nocache") {
        attributes.insert("no-cache".to_owned(), String::new());
    }
    // An argument without a value has that of the client's environment, which the client looks up.
    let arguments: BTreeMap<String, Option<String>> = json(query, "buildargs")?;
    let arguments = arguments
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    attributes.extend(arguments.map(|(name, value)| (format!("build-arg:{name}"), value)));
    let labels: BTreeMap<String, String> = json(query, "labels")?;
    attributes.extend(
        labels
            .into_iter()
            .map(|(name, value)| (format!("label:{name}"), value)),
    );
    let cached = cache_from(query)?.into_iter().map(|name| CacheLocation {
        kind: "registry".to_owned(),
        attributes: BTreeMap::from([("ref".to_owned(), name)]),
    });
    let rights = (network == "host").then(|| "network.host".to_owned());
    Ok(BuildRequest {
        attributes,
        exports: exports(query)?,
        cache_imports: cached.collect(),
        cache_exports: Vec::new(),
        entitlements: rights.into_iter().collect(),
    })
}

/// An image, unless a client with a session says otherwise.
fn exports(query: &Query) -> Result<Vec<Export>> {
    #[derive(serde::Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Output {
        r#type: String,
        #[serde(default)]
        attrs: BTreeMap<String, String>,
    }
    let outputs: Vec<Output> = json(query, "outputs")?;
    if !outputs.is_empty() {
        let export = |output: Output| Export {
            kind: output.r#type,
            attributes: output.attrs,
        };
        return Ok(outputs.into_iter().map(export).collect());
    }
    let tags: Vec<&str> = query.all("t").filter(|tag| !tag.is_empty()).collect();
    let mut attributes = BTreeMap::new();
    if !tags.is_empty() {
        attributes.insert("name".to_owned(), tags.join(","));
    }
    Ok(vec![Export {
        kind: "image".to_owned(),
        attributes,
    }])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(query: &str) -> Result<BuildRequest> {
        request(&Query::parse(query))
    }

    #[test]
    fn parameters_become_attributes() {
        let query = "t=a&t=b:1&dockerfile=x/Dockerfile&nocache=1&pull=0&memory=0&rm=1\
                     &buildargs={\"A\":\"1\",\"B\":null}&labels={\"l\":\"m\"}&extrahosts=h:1.2.3.4\
                     &networkmode=host&ulimits=[{\"Name\":\"nofile\",\"Soft\":1,\"Hard\":2}]";
        let request = read(query).expect("good");
        let expected = [
            ("add-hosts", "h=1.2.3.4"),
            ("build-arg:A", "1"),
            ("filename", "x/Dockerfile"),
            ("force-network-mode", "host"),
            ("image-resolve-mode", "local"),
            ("label:l", "m"),
            ("no-cache", ""),
            ("ulimit", "nofile=1:2"),
        ];
        let expected = expected.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(request.attributes, expected.into());
        assert_eq!(request.exports[0].attributes["name"], "a,b:1");
        assert_eq!(request.entitlements, ["network.host"]);
    }

    #[test]
    fn what_is_not_supported_is_refused_by_name() {
        let told = |query| read(query).expect_err("refused").message;
        let limits = |query| {
            refuse_limits(&Query::parse(query))
                .expect_err("refused")
                .message
        };
        assert!(limits("memory=1000").starts_with("memory is not supported"));
        assert!(told("squash=1").starts_with("squash is not supported"));
        assert!(told("isolation=hyperv").contains("hyperv"));
        assert!(told("labels=[").starts_with("error reading labels"));
        assert!(limits("securityopt=[\"x=y\"]").contains("x=y"));
        assert!(told("t=good&t=Shop").contains("must be lowercase"));
    }

    #[test]
    fn containers_of_steps_have_what_is_asked_for() {
        let query = "memory=1000&cpusetcpus=0-1&networkmode=none&extrahosts=h:1.2.3.4&rm=0";
        let host = host_config(&Query::parse(query)).expect("good");
        assert_eq!((host.memory, host.cpuset_cpus.as_str()), (1000, "0-1"));
        assert_eq!(host.network_mode, "none");
        assert_eq!(host.extra_hosts.unwrap(), ["h:1.2.3.4"]);
        let removal = |query| removal(&Query::parse(query));
        assert_eq!(removal(query), ContainerRemoval::Never);
        assert_eq!(removal(""), ContainerRemoval::Done);
        assert_eq!(removal("rm=1"), ContainerRemoval::Done);
        assert_eq!(removal("rm=0&forcerm=1"), ContainerRemoval::Always);
    }
}
