//! Go's rules for values: truth, printing, and which empty fields JSON omits.

use serde_json::Value;

use super::printf::{plain, shortest};
use super::typed_value::{TypeHint, TypedValue};
use super::types::Form;
use super::{layout, methods};

/// The hidden field of a row that holds its labels, for `.Label "name"`.
pub const LABELS: &str = "\0labels";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ZeroValue {
    Text,
    Number,
    Bool,
    List,
    Map,
    Pointer,
}

const TEXTS: &str = " Err Message Hostname Dir User StopSignal Isolation MacAddress Runtime Driver Author Comment Variant \
    OSVersion GraphDriver Propagation Source Consistency Subpath ContainerID Error Addr NodeAddr NodeID IPv4Address IPv6Address \
    Gateway IPRange IdentityToken RegistryToken ProductLicense ";
const NUMBERS: &str = " Slot Pid PID ExitCode ForceUpdate MaxReplicas NanoCPUs MemoryBytes Pids StopTimeout Retries Interval \
    Timeout StartPeriod StartInterval Delay Monitor MaxFailureRatio OomScoreAdj Nodes Managers DataPathPort SubnetSize \
    PublishedPort RunningTasks DesiredTasks CompletedTasks ";
const BOOLS: &str =
    " TTY OpenStdin ReadOnly Leader NetworkDisabled ArgsEscaped RootRotationInProgress Warnings ";
const LISTS: &str = " Env Command Args Groups Hosts Secrets Configs CapabilityAdd CapabilityDrop Ulimits Mounts Constraints \
    Preferences Platforms VirtualIPs Ports Shell OnBuild Entrypoint Cmd Binds Devices CapAdd CapDrop Links Aliases DNSNames \
    GenericResources NetworksAttachments Addresses Peers LinkLocalIPs RepoDigests RepoTags ExtraHosts SecurityOpt GroupAdd \
    VolumesFrom DnsSearch Dns DnsOptions DeviceRequests DeviceCgroupRules RemoteManagers Config ";
const MAPS: &str = " Labels Options Volumes ExposedPorts PortBindings Sysctls Tmpfs StorageOpt Annotations LogOpts DriverOpts \
    Networks Containers Services AuxAddress AuxiliaryAddresses Status EngineLabels Details ";
const POINTERS: &str = " Health Healthcheck Init SizeRw SizeRootFs UsageData ClusterVolume IPAMConfig OomKillDisable \
    MemorySwappiness PidsLimit UpdateStatus PreviousSpec UpdateConfig RollbackConfig ManagerStatus ServiceStatus JobStatus \
    ContainerStatus PortStatus EndpointSpec Privileges DNSConfig Limits Reservations RestartPolicy Placement LogDriver \
    StopGracePeriod Resources Replicated Global ReplicatedJob GlobalJob JobIteration Cluster CSIInfo MaxAttempts Window \
    Replicas BindOptions VolumeOptions TmpfsOptions ImageOptions DriverConfig Manifests Descriptor ConfigFrom TLSInfo ";

/// The zero value of a field that the API omits when empty; none for fields that it never omits.
pub(super) fn absent(name: &str) -> Option<ZeroValue> {
    let padded = format!(" {name} ");
    [
        (POINTERS, ZeroValue::Pointer),
        (LISTS, ZeroValue::List),
        (MAPS, ZeroValue::Map),
        (TEXTS, ZeroValue::Text),
        (NUMBERS, ZeroValue::Number),
        (BOOLS, ZeroValue::Bool),
    ]
    .into_iter()
    .find(|(names, _)| names.contains(&padded))
    .map(|(_, absent)| absent)
}

/// Formats a value as Go prints it.
pub(super) fn print(held: &TypedValue) -> String {
    if matches!(held.form(), Form::Pointer(_)) && held.value.is_null() {
        return "<nil>".to_owned();
    }
    let held = held.clone().pointed();
    match &held.type_hint {
        TypeHint::NoValue => "<no value>".to_owned(),
        TypeHint::Go(_) => plain(&held),
        TypeHint::Guess(name) => print_named(name, &held.value),
        TypeHint::Raw | TypeHint::Row(_) => print_json(&held.value),
    }
}

/// The result of the `String` method, if the type has one.
pub(super) fn string_method(value: &Value, of: &str) -> Option<String> {
    let number = || value.as_i64().unwrap_or(0);
    match of {
        "time.Time" => Some(print_time(value)),
        "os.FileMode" => Some(print_mode(value.as_u64().unwrap_or(0))),
        "swarm.Version" => Some(number_text(&value["Index"])),
        of => methods::word(number(), of),
    }
}

pub(super) fn number_text(value: &Value) -> String {
    match value.as_f64() {
        None => "0".to_owned(),
        Some(number) if value.is_f64() => shortest(number),
        Some(_) => value.to_string(),
    }
}

/// `2026-11-28 09:26:21.943 +0000 UTC`
fn print_time(value: &Value) -> String {
    let layout = "2006-01-02 15:04:05.999999999 -0700 MST";
    layout::shown(layout::moment(value), layout)
}

/// `-r--r--r--`
fn print_mode(mode: u64) -> String {
    let letters = "rwxrwxrwx".chars().enumerate();
    let shown = letters.map(|(at, c)| if mode >> (8 - at) & 1 == 1 { c } else { '-' });
    std::iter::once('-').chain(shown).collect()
}

fn bytes_of(value: &Value) -> Vec<u8> {
    use base64::Engine as _;
    let text = value.as_str().unwrap_or_default();
    base64::engine::general_purpose::STANDARD
        .decode(text)
        .unwrap_or_default()
}

impl TypedValue {
    /// A list of bytes, which is base64 in the API.
    pub(super) fn bytes(&self) -> Vec<u8> {
        bytes_of(&self.value)
    }
}

/// Formats the value of a field as Go prints it.
fn print_named(name: &str, value: &Value) -> String {
    match (value, absent(name)) {
        (Value::Null, Some(ZeroValue::List)) => "[]".to_owned(),
        (Value::Null, Some(ZeroValue::Map)) => "map[]".to_owned(),
        (Value::Object(fields), Some(ZeroValue::Map)) => print_map(fields),
        _ => print_json(value),
    }
}

pub(super) fn print_json(value: &Value) -> String {
    match value {
        Value::Null => "<nil>".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(items) => {
            let items: Vec<_> = items.iter().map(print_json).collect();
            format!("[{}]", items.join(" "))
        }
        // Go prints a structure's values in the order of its fields.
        Value::Object(fields) if is_structure(fields) => {
            let fields: Vec<_> = fields
                .iter()
                .filter(|(name, _)| *name != LABELS)
                .map(|(name, value)| print_named(name, value))
                .collect();
            format!("{{{}}}", fields.join(" "))
        }
        Value::Object(fields) => print_map(fields),
        other => number_or_bool(other),
    }
}

fn number_or_bool(value: &Value) -> String {
    match value {
        Value::Number(_) => number_text(value),
        other => other.to_string(),
    }
}

fn print_map(fields: &serde_json::Map<String, Value>) -> String {
    let mut items: Vec<_> = fields
        .iter()
        .map(|(name, value)| match value.as_object() {
            Some(empty) if empty.is_empty() => format!("{name}:{{}}"),
            _ => format!("{name}:{}", print_json(value)),
        })
        .collect();
    items.sort();
    format!("map[{}]", items.join(" "))
}

fn is_structure(fields: &serde_json::Map<String, Value>) -> bool {
    !fields.is_empty()
        && fields
            .keys()
            .all(|name| name == LABELS || name.starts_with(|c: char| c.is_ascii_uppercase()))
}
