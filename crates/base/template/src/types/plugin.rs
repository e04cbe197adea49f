//! Types of managed plugins.

use super::Type;

pub(super) const TYPES: &[Type] = &[
    (
        "types.Plugin",
        "Config types.PluginConfig,Enabled bool,ID=Id string,Name string,PluginReference string,Settings types.PluginSettings",
    ),
    (
        "types.PluginConfig",
        "Args types.PluginConfigArgs,Description string,DockerVersion string,Documentation string,Entrypoint []string,Env []types.PluginEnv,Interface types.PluginConfigInterface,IpcHost bool,Linux types.PluginConfigLinux,Mounts []types.PluginMount,Network types.PluginConfigNetwork,PidHost bool,PropagatedMount string,User types.PluginConfigUser,WorkDir string,Rootfs=rootfs *types.PluginConfigRootfs",
    ),
    (
        "types.PluginConfigArgs",
        "Description string,Name string,Settable []string,Value []string",
    ),
    // Docker's type of an interface prints itself as this text.
    (
        "types.PluginConfigInterface",
        "ProtocolScheme string,Socket string,Types []string",
    ),
    (
        "types.PluginConfigLinux",
        "AllowAllDevices bool,Capabilities []string,Devices []types.PluginDevice",
    ),
    ("types.PluginConfigNetwork", "Type string"),
    ("types.PluginConfigUser", "GID uint32,UID uint32"),
    (
        "types.PluginConfigRootfs",
        "DiffIds=diff_ids []string,Type=type string",
    ),
    (
        "types.PluginSettings",
        "Args []string,Devices []types.PluginDevice,Env []string,Mounts []types.PluginMount",
    ),
    (
        "types.PluginDevice",
        "Description string,Name string,Path *string,Settable []string",
    ),
    (
        "types.PluginEnv",
        "Description string,Name string,Settable []string,Value *string",
    ),
    (
        "types.PluginMount",
        "Description string,Destination string,Name string,Options []string,Settable []string,Source *string,Type string",
    ),
];
