//! The daemon itself in the Engine API: version, info, disk usage, credentials, registries.
mod info;

pub use self::info::{
    AddressPool, DeviceInfo, FirewallInfo, IndexInfo, Info, Plugins, RegistryConfig, Runtime,
};
use super::container::StringMap;
use super::omit::empty;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
/// `GET /version`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Version {
    #[serde(rename = "Platform")]
    pub platform: VersionPlatform,
    #[serde(rename = "Components")]
    pub components: Vec<ComponentVersion>,
    #[serde(rename = "Version")]
    pub version: String,
    #[serde(rename = "ApiVersion")]
    pub api_version: String,
    #[serde(rename = "MinAPIVersion")]
    pub min_api_version: String,
    #[serde(rename = "GitCommit")]
    pub git_commit: String,
    #[serde(rename = "GoVersion")]
    pub go_version: String,
    #[serde(rename = "Os")]
    pub os: String,
    #[serde(rename = "Arch")]
    pub arch: String,
    #[serde(rename = "KernelVersion", skip_serializing_if = "empty")]
    pub kernel_version: String,
    #[serde(rename = "Experimental", skip_serializing_if = "empty")]
    pub experimental: bool,
    #[serde(rename = "BuildTime", skip_serializing_if = "empty")]
    pub build_time: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VersionPlatform {
    #[serde(rename = "Name")]
    pub name: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ComponentVersion {
    #[serde(rename = "Name")]
    pub name: String,
    #[serde(rename = "Version")]
    pub version: String,
    #[serde(rename = "Details", skip_serializing_if = "BTreeMap::is_empty")]
    pub details: StringMap,
}

/// Credentials for a registry: the body of `POST /auth`, and `X-Registry-Auth` decoded.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuthConfig {
    #[serde(rename = "username", skip_serializing_if = "empty")]
    pub username: String,
    #[serde(rename = "password", skip_serializing_if = "empty")]
    pub password: String,
    #[serde(rename = "auth", skip_serializing_if = "empty")]
    pub auth: String,
    #[serde(rename = "email", skip_serializing_if = "empty")]
    pub email: String,
    #[serde(rename = "serveraddress", skip_serializing_if = "empty")]
    pub serveraddress: String,
    #[serde(rename = "identitytoken", skip_serializing_if = "empty")]
    pub identitytoken: String,
    #[serde(rename = "registrytoken", skip_serializing_if = "empty")]
    pub registrytoken: String,
}

/// Answer to `POST /auth`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuthResponse {
    #[serde(rename = "IdentityToken")]
    pub identity_token: String,
    #[serde(rename = "Status")]
    pub status: String,
}

/// `GET /distribution/{name}/json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DistributionInspect {
    #[serde(rename = "Descriptor")]
    pub descriptor: Descriptor,
    #[serde(rename = "Platforms")]
    pub platforms: Vec<OciPlatform>,
}

/// The descriptor of a manifest, with the field names of the OCI.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Descriptor {
    #[serde(rename = "mediaType")]
    pub media_type: String,
    #[serde(rename = "digest")]
    pub digest: String,
    #[serde(rename = "size")]
    pub size: i64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OciPlatform {
    #[serde(rename = "architecture")]
    pub architecture: String,
    #[serde(rename = "os")]
    pub os: String,
    #[serde(rename = "variant", skip_serializing_if = "empty")]
    pub variant: String,
}
