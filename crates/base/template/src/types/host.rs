//! The Go types of containers, images, logs and the description of a host.

use super::Type;

pub(super) const TYPES: &[Type] = &[
    (
        "container.InspectResponse",
        "+ContainerJSONBase *container.ContainerJSONBase,Mounts []container.MountPoint,Config *container.Config,NetworkSettings *container.NetworkSettings,ImageManifestDescriptor *v1.Descriptor",
    ),
    (
        "container.ContainerJSONBase",
        "ID=Id string,Created string,Path string,Args []string,State *container.State,Image string,ResolvConfPath string,HostnamePath string,HostsPath string,LogPath string,Name string,RestartCount int,Driver string,Platform string,MountLabel string,ProcessLabel string,AppArmorProfile string,ExecIDs []string,HostConfig *container.HostConfig,GraphDriver storage.DriverData,SizeRw *int64,SizeRootFs *int64",
    ),
    (
        "container.State",
        "Status string,Running bool,Paused bool,Restarting bool,OOMKilled bool,Dead bool,Pid int,ExitCode int,Error string,StartedAt string,FinishedAt string,Health *container.Health",
    ),
    (
        "container.Health",
        "Status string,FailingStreak int,Log []*container.HealthcheckResult",
    ),
    (
        "container.HealthcheckResult",
        "Start time.Time,End time.Time,ExitCode int,Output string",
    ),
    (
        "container.MountPoint",
        "Type mount.Type,Name string,Source string,Destination string,Driver string,Mode string,RW bool,Propagation mount.Propagation",
    ),
    (
        "container.Config",
        "Hostname string,Domainname string,User string,AttachStdin bool,AttachStdout bool,AttachStderr bool,ExposedPorts nat.PortSet,Tty bool,OpenStdin bool,StdinOnce bool,Env []string,Cmd strslice.StrSlice,Healthcheck *v1.HealthcheckConfig,ArgsEscaped bool,Image string,Volumes map[string]struct {},WorkingDir string,Entrypoint strslice.StrSlice,NetworkDisabled bool,MacAddress string,OnBuild []string,Labels map[string]string,StopSignal string,StopTimeout *int,Shell strslice.StrSlice",
    ),
    ("strslice.StrSlice", "=[]string"),
    ("nat.Port", "string"),
    ("nat.PortSet", "=map[nat.Port]struct {}"),
    ("nat.PortMap", "=map[nat.Port][]nat.PortBinding"),
    ("nat.PortBinding", "HostIP=HostIp string,HostPort string"),
    (
        "container.HostConfig",
        "Binds []string,ContainerIDFile string,LogConfig container.LogConfig,NetworkMode container.NetworkMode,PortBindings nat.PortMap,RestartPolicy container.RestartPolicy,AutoRemove bool,VolumeDriver string,VolumesFrom []string,ConsoleSize [2]uint,Annotations map[string]string,CapAdd strslice.StrSlice,CapDrop strslice.StrSlice,CgroupnsMode container.CgroupnsMode,DNS=Dns []string,DNSOptions=DnsOptions []string,DNSSearch=DnsSearch []string,ExtraHosts []string,GroupAdd []string,IpcMode container.IpcMode,Cgroup container.CgroupSpec,Links []string,OomScoreAdj int,PidMode container.PidMode,Privileged bool,PublishAllPorts bool,ReadonlyRootfs bool,SecurityOpt []string,StorageOpt map[string]string,Tmpfs map[string]string,UTSMode container.UTSMode,UsernsMode container.UsernsMode,ShmSize int64,Sysctls map[string]string,Runtime string,Isolation container.Isolation,+Resources container.Resources,Mounts []mount.Mount,MaskedPaths []string,ReadonlyPaths []string,Init *bool",
    ),
    (
        "container.LogConfig",
        "Type string,Config map[string]string",
    ),
    ("container.NetworkMode", "string"),
    ("container.CgroupnsMode", "string"),
    ("container.IpcMode", "string"),
    ("container.CgroupSpec", "string"),
    ("container.PidMode", "string"),
    ("container.UTSMode", "string"),
    ("container.UsernsMode", "string"),
    ("container.RestartPolicyMode", "string"),
    (
        "container.RestartPolicy",
        "Name container.RestartPolicyMode,MaximumRetryCount int",
    ),
    (
        "container.Resources",
        "CPUShares=CpuShares int64,Memory int64,NanoCPUs=NanoCpus int64,CgroupParent string,BlkioWeight uint16,BlkioWeightDevice []*blkiodev.WeightDevice,BlkioDeviceReadBps []*blkiodev.ThrottleDevice,BlkioDeviceWriteBps []*blkiodev.ThrottleDevice,BlkioDeviceReadIOps []*blkiodev.ThrottleDevice,BlkioDeviceWriteIOps []*blkiodev.ThrottleDevice,CPUPeriod=CpuPeriod int64,CPUQuota=CpuQuota int64,CPURealtimePeriod=CpuRealtimePeriod int64,CPURealtimeRuntime=CpuRealtimeRuntime int64,CpusetCpus string,CpusetMems string,Devices []container.DeviceMapping,DeviceCgroupRules []string,DeviceRequests []container.DeviceRequest,KernelMemory int64,KernelMemoryTCP int64,MemoryReservation int64,MemorySwap int64,MemorySwappiness *int64,OomKillDisable *bool,PidsLimit *int64,Ulimits []*units.Ulimit,CPUCount=CpuCount int64,CPUPercent=CpuPercent int64,IOMaximumIOps uint64,IOMaximumBandwidth uint64",
    ),
    ("blkiodev.WeightDevice", "Path string,Weight uint16"),
    ("blkiodev.ThrottleDevice", "Path string,Rate uint64"),
    (
        "container.DeviceMapping",
        "PathOnHost string,PathInContainer string,CgroupPermissions string",
    ),
    (
        "container.DeviceRequest",
        "Driver string,Count int,DeviceIDs []string,Capabilities [][]string,Options map[string]string",
    ),
    (
        "container.NetworkSettings",
        "+NetworkSettingsBase container.NetworkSettingsBase,+DefaultNetworkSettings container.DefaultNetworkSettings,Networks map[string]*network.EndpointSettings",
    ),
    (
        "container.NetworkSettingsBase",
        "Bridge string,SandboxID string,SandboxKey string,Ports nat.PortMap,HairpinMode bool,LinkLocalIPv6Address string,LinkLocalIPv6PrefixLen int,SecondaryIPAddresses []network.Address,SecondaryIPv6Addresses []network.Address",
    ),
    (
        "container.DefaultNetworkSettings",
        "EndpointID string,Gateway string,GlobalIPv6Address string,GlobalIPv6PrefixLen int,IPAddress string,IPPrefixLen int,IPv6Gateway string,MacAddress string",
    ),
    ("network.Address", "Addr string,PrefixLen int"),
    (
        "network.EndpointSettings",
        "IPAMConfig *network.EndpointIPAMConfig,Links []string,Aliases []string,MacAddress string,DriverOpts map[string]string,GwPriority int,NetworkID string,EndpointID string,Gateway string,IPAddress string,IPPrefixLen int,IPv6Gateway string,GlobalIPv6Address string,GlobalIPv6PrefixLen int,DNSNames []string",
    ),
    (
        "network.EndpointIPAMConfig",
        "IPv4Address string,IPv6Address string,LinkLocalIPs []string",
    ),
    ("storage.DriverData", "Data map[string]string,Name string"),
    (
        "v1.Descriptor",
        "MediaType=mediaType string,Digest=digest string,Size=size int64,URLs=urls []string,Annotations=annotations map[string]string,Data=data []byte,Platform=platform *v1.Platform,ArtifactType=artifactType string",
    ),
    (
        "v1.Platform",
        "Architecture=architecture string,OS=os string,OSVersion=os.version string,OSFeatures=os.features []string,Variant=variant string",
    ),
    (
        "image.InspectResponse",
        "ID=Id string,RepoTags []string,RepoDigests []string,Parent string,Comment string,Created string,Container string,ContainerConfig *container.Config,DockerVersion string,Author string,Config *v1.DockerOCIImageConfig,Architecture string,Variant string,Os string,OsVersion string,Size int64,VirtualSize int64,GraphDriver storage.DriverData,RootFS image.RootFS,Metadata image.Metadata,Descriptor *v1.Descriptor,Manifests []interface {}",
    ),
    (
        "v1.DockerOCIImageConfig",
        "+ImageConfig v1.ImageConfig,+DockerOCIImageConfigExt v1.DockerOCIImageConfigExt",
    ),
    (
        "v1.ImageConfig",
        "User string,ExposedPorts map[string]struct {},Env []string,Entrypoint []string,Cmd []string,Volumes map[string]struct {},WorkingDir string,Labels map[string]string,StopSignal string,ArgsEscaped bool",
    ),
    (
        "v1.DockerOCIImageConfigExt",
        "Healthcheck *v1.HealthcheckConfig,OnBuild []string,Shell []string",
    ),
    ("image.RootFS", "Type string,Layers []string"),
    ("image.Metadata", "LastTagTime time.Time"),
    (
        "system.dockerInfo",
        "+Info *system.Info,ServerErrors []string,UserName string,ClientInfo interface {},ClientErrors []string",
    ),
    (
        "system.Info",
        "ID string,Containers int,ContainersRunning int,ContainersPaused int,ContainersStopped int,Images int,Driver string,DriverStatus [][2]string,SystemStatus [][2]string,Plugins system.PluginsInfo,MemoryLimit bool,SwapLimit bool,KernelMemory bool,KernelMemoryTCP bool,CPUCfsPeriod=CpuCfsPeriod bool,CPUCfsQuota=CpuCfsQuota bool,CPUShares bool,CPUSet bool,PidsLimit bool,IPv4Forwarding bool,Debug bool,NFd int,OomKillDisable bool,NGoroutines int,SystemTime string,LoggingDriver string,CgroupDriver string,CgroupVersion string,NEventsListener int,KernelVersion string,OperatingSystem string,OSVersion string,OSType string,Architecture string,IndexServerAddress string,RegistryConfig *registry.ServiceConfig,NCPU int,MemTotal int64,GenericResources []swarm.GenericResource,DockerRootDir string,HTTPProxy=HttpProxy string,HTTPSProxy=HttpsProxy string,NoProxy string,Name string,Labels []string,ExperimentalBuild bool,ServerVersion string,Runtimes map[string]system.RuntimeWithStatus,DefaultRuntime string,Swarm swarm.Info,LiveRestoreEnabled bool,Isolation container.Isolation,InitBinary string,ContainerdCommit system.Commit,RuncCommit system.Commit,InitCommit system.Commit,SecurityOptions []string,ProductLicense string,DefaultAddressPools []system.NetworkAddressPool,FirewallBackend *system.FirewallInfo,CDISpecDirs []string,DiscoveredDevices []interface {},Containerd *system.ContainerdInfo,Warnings []string",
    ),
    (
        "registry.ServiceConfig",
        "AllowNondistributableArtifactsCIDRs []registry.NetIPNet,AllowNondistributableArtifactsHostnames []string,InsecureRegistryCIDRs []registry.NetIPNet,IndexConfigs map[string]*registry.IndexInfo,Mirrors []string,ExtraFields map[string]interface {}",
    ),
    ("registry.NetIPNet", "string"),
    (
        "registry.IndexInfo",
        "Name string,Mirrors []string,Secure bool,Official bool",
    ),
    (
        "system.PluginsInfo",
        "Volume []string,Network []string,Authorization []string,Log []string",
    ),
    (
        "system.RuntimeWithStatus",
        "+Runtime system.Runtime,Status=status map[string]string",
    ),
    (
        "system.Runtime",
        "Path=path string,Args=runtimeArgs []string,Type=runtimeType string,Options=options map[string]interface {}",
    ),
    ("system.Commit", "ID string,Expected string"),
    ("system.NetworkAddressPool", "Base string,Size int"),
    ("system.FirewallInfo", "Driver string,Info [][2]string"),
    (
        "system.ContainerdInfo",
        "Address string,Namespaces system.ContainerdNamespaces",
    ),
    (
        "system.ContainerdNamespaces",
        "Containers string,Plugins string",
    ),
    (
        "logger.Info",
        "Config map[string]string,ContainerID string,ContainerName string,ContainerEntrypoint string,ContainerArgs []string,ContainerImageID string,ContainerImageName string,ContainerCreated time.Time,ContainerEnv []string,ContainerLabels map[string]string,LogPath string,DaemonName string,ID string,FullID string,Name string,ImageID string,ImageFullID string,ImageName string,Command string,Hostname string,ExtraAttributes map[string]string",
    ),
];
