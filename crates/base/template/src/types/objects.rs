//! The Go types of networks, volumes, contexts and events, and of what placeholders can name.

use super::Type;

pub(super) const TYPES: &[Type] = &[
    ("network.ConfigReference", "Network string"),
    (
        "network.Inspect",
        "Name string,ID=Id string,Created time.Time,Scope string,Driver string,EnableIPv4 bool,EnableIPv6 bool,IPAM network.IPAM,Internal bool,Attachable bool,Ingress bool,ConfigFrom network.ConfigReference,ConfigOnly bool,Containers map[string]network.EndpointResource,Options map[string]string,Labels map[string]string,Peers []network.PeerInfo,Services map[string]network.ServiceInfo",
    ),
    (
        "network.IPAM",
        "Driver string,Options map[string]string,Config []network.IPAMConfig",
    ),
    (
        "network.IPAMConfig",
        "Subnet string,IPRange string,Gateway string,AuxAddress=AuxiliaryAddresses map[string]string",
    ),
    (
        "network.EndpointResource",
        "Name string,EndpointID string,MacAddress string,IPv4Address string,IPv6Address string",
    ),
    ("network.PeerInfo", "Name string,IP string"),
    (
        "network.ServiceInfo",
        "VIP string,Ports []string,LocalLBIndex int,Tasks []network.Task",
    ),
    (
        "network.Task",
        "Name string,EndpointID string,EndpointIP string,Info map[string]string",
    ),
    (
        "volume.Volume",
        "ClusterVolume *volume.ClusterVolume,CreatedAt string,Driver string,Labels map[string]string,Mountpoint string,Name string,Options map[string]string,Scope string,Status map[string]interface {},UsageData *volume.UsageData",
    ),
    ("volume.UsageData", "RefCount int64,Size int64"),
    (
        "volume.ClusterVolume",
        "ID string,+Meta swarm.Meta,Spec interface {},PublishStatus []interface {},Info interface {}",
    ),
    (
        "context.contextWithTLSListing",
        "+Metadata store.Metadata,TLSMaterial map[string][]string,Storage context.contextStorage",
    ),
    (
        "store.Metadata",
        "Name string,Metadata command.DockerContext,Endpoints map[string]context.EndpointMetaBase",
    ),
    (
        "command.DockerContext",
        "Description string,AdditionalFields map[string]interface {}",
    ),
    ("context.EndpointMetaBase", "Host string,SkipTLSVerify bool"),
    (
        "events.Message",
        "Status=status string,ID=id string,From=from string,Type events.Type,Action events.Action,Actor events.Actor,Scope=scope string,Time=time int64,TimeNano=timeNano int64",
    ),
    ("events.Type", "string"),
    ("events.Action", "string"),
    ("events.Actor", "ID string,Attributes map[string]string"),
    (
        "template.Context",
        "Service struct { ID string; Name string; Labels map[string]string },Node struct { ID string; Hostname string; Platform template.Platform },Task struct { ID string; Name string; Slot string }",
    ),
    (
        "struct { ID string; Name string; Labels map[string]string }",
        "ID string,Name string,Labels map[string]string",
    ),
    (
        "struct { ID string; Hostname string; Platform template.Platform }",
        "ID string,Hostname string,Platform template.Platform",
    ),
    (
        "struct { ID string; Name string; Slot string }",
        "ID string,Name string,Slot string",
    ),
    ("template.Platform", "Architecture string,OS string"),
    ("template.PayloadContext", "+Context template.Context"),
    (
        "context.contextStorage",
        "MetadataPath string,TLSPath string",
    ),
];
