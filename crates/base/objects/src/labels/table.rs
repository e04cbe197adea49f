//! Every `skep.*` label. A name that ends with a dot is a prefix. Columns: the constant and the name, the kinds of
//! objects, the parser, the flag, the key in a stack file, and the help.

use super::Kind::{
    Config, Container, Engine, Node, Secret, Service, ServiceContainer, Swarm, Volume,
};
use super::{Label, Section, parsers};

macro_rules! table {
    ($($title:literal, $page:literal {
        $($constant:ident = $name:literal, $on:expr, $parser:ident, $flag:literal, $key:literal, $help:literal;)*
    })*) => {
        $($(
            #[doc = $help]
            pub const $constant: &str = $name;
        )*)*

        /// The labels by subject.
        pub const SECTIONS: &[Section] = &[$(Section {
            title: $title,
            page: $page,
            labels: &[$(Label {
                name: $name,
                on: &$on,
                parser: parsers::$parser,
                flag: $flag,
                stack_key: $key,
                help: $help,
            }),*],
        }),*];
    };
}

table! {
    "Containers of services", "labels.md#container-options-for-services" {
        PRIVILEGED_LABEL = "skep.privileged", [ServiceContainer, Service], extra, "privileged", "privileged",
            "`true` or `false`";
        DEVICE_LABEL = "skep.device", [ServiceContainer, Service], extra, "device", "devices",
            "`/dev/x[:/dev/y[:rwm]]`, or a CDI device (`vendor.com/class=name`); several with commas";
        GPUS_LABEL = "skep.gpus", [ServiceContainer, Service], extra, "gpus", "gpus",
            "`all`, a number, or pairs as in `docker run`: `\"device=0,1\",driver=nvidia`";
        PID_LABEL = "skep.pid", [ServiceContainer, Service], extra, "pid", "pid",
            "`host`";
        IPC_LABEL = "skep.ipc", [ServiceContainer, Service], extra, "ipc", "ipc",
            "`host`, `none`, `private` or `shareable`";
        SHM_SIZE_LABEL = "skep.shm-size", [ServiceContainer, Service], extra, "shm-size", "shm_size",
            "A size, such as `256m`";
        SECURITY_OPT_LABEL = "skep.security-opt", [ServiceContainer, Service], extra, "security-opt", "security_opt",
            "Options as in `docker run`, with commas or as a JSON array";
    }
    "Ports", "networks.md#publish-a-port-on-one-address" {
        PORTS_LABEL = "skep.ports", [ServiceContainer], ports, "", "ports",
            "Ports on one address of the task's node, such as `127.0.0.1:8080:80` or `[::1]:53:53/udp`; several with commas";
    }
    "Images", "images.md#which-image-a-service-runs" {
        KEEP_DIGESTS_LABEL = "skep.keep-digests", [Swarm], boolean, "keep-digests", "",
            "`false` makes `service update --force` take the newest image of a registry's tag. By default it keeps the digest, as Docker does";
    }
    "Encryption", "encryption.md" {
        ENCRYPT_LABEL = "skep.encrypt", [Swarm], boolean, "", "",
            "`false` keeps the leader from turning encryption on. `--encrypt=false` sets it, and also turns encryption off";
    }
    "Placement", "services.md" {
        STRATEGY_LABEL = "skep.placement.strategy", [Service, Swarm], strategy, "placement-strategy", "",
            "`spread`, `binpack` or `random`. The swarm's is the default for all services";
        REBALANCE_LABEL = "skep.rebalance", [Service, Swarm], rebalance, "", "",
            "`auto` rebalances replicated services whenever a node joins, returns or changes";
        LOST_AFTER_LABEL = "skep.lost-after", [Service, Swarm], duration_or_never, "lost-after", "",
            "How long a node that is down keeps its tasks, such as `10m` or `never`. The swarm's, which the flag sets, is the default for tasks without data";
        DATA_LABEL = "skep.data", [Service], data_sources, "", "",
            "Volumes and host paths that exist on one node only, with commas or as a JSON array. All tasks run on that node";
        DATA_OVERLAP_LABEL = "skep.data.overlap", [Service], boolean, "", "",
            "`true` lets `start-first` run two tasks that write to the same volume or path";
        DATA_LEAVE_LABEL = "skep.data.leave", [Service], data_sources, "", "",
            "Volumes and host paths that an update may replace by an empty one, with commas or as a JSON array";
    }
    "Compose projects", "compose-projects.md" {
        COMPOSE_LABEL = "skep.compose", [Service], boolean, "", "",
            "Whether project files are copied, anonymous volumes are kept and a one-shot service runs once. A new service of a Compose file gets `true`";
    }
    "Autoscaling", "services.md" {
        AUTOSCALE_MIN_LABEL = "skep.autoscale.min", [Service], count, "", "",
            "The least number of replicas. Required";
        AUTOSCALE_MAX_LABEL = "skep.autoscale.max", [Service], count, "", "",
            "The greatest number of replicas. Required";
        AUTOSCALE_CPU_LABEL = "skep.autoscale.cpu", [Service], count, "", "",
            "Target CPU use, in per cent of a task's limit, or else of its reservation, or else of one CPU";
        AUTOSCALE_MEMORY_LABEL = "skep.autoscale.memory", [Service], count, "", "",
            "Target memory use, in per cent of a task's limit, or else of its reservation. One of them must be set";
        AUTOSCALE_CONNECTIONS_LABEL = "skep.autoscale.connections", [Service], count, "", "",
            "Target number of open TCP connections to the ports that a task listens on";
        AUTOSCALE_COOLDOWN_LABEL = "skep.autoscale.cooldown", [Service], duration, "", "",
            "How long the load must stay lower before replicas are removed. The default is `5m`";
    }
    "Pre-deploy hooks", "pre-deploy-hooks.md" {
        PRE_DEPLOY_LABEL = "skep.pre-deploy", [Service], command, "", "", "A command that runs once in the new image, before any task changes";
        PRE_DEPLOY_TIMEOUT_LABEL = "skep.pre-deploy.timeout", [Service], timeout, "", "", "How long it may take, including the pull of the image. The default is `5m`";
        PRE_DEPLOY_ENTRYPOINT_LABEL = "skep.pre-deploy.entrypoint", [Service], boolean, "", "", "`false` runs the command without the entrypoint";
    }
    "Canaries", "canaries.md" {
        CANARY_LABEL = "skep.canary", [Service], canary, "", "",
            "How long an update compares the errors of one new task with those of the old ones, such as `2m`. `manual` waits for `service promote`";
    }
    "Image updates", "image-updates.md" {
        FOLLOW_LABEL = "skep.follow", [Service], follow, "", "", "Deploys new images by itself: `tag` for those with the same tag, or a range such as `17.x`";
        FOLLOW_AFTER_LABEL = "skep.follow.after", [Service], follow_delay, "", "", "How long a new image waits before it is deployed, such as `3d`";
        FOLLOW_EVERY_LABEL = "skep.follow.every", [Service], follow_period, "", "", "How often the registry is asked. The default is `1h`";
    }
    "Schedules", "schedules.md" {
        SCHEDULE_LABEL = "skep.schedule", [Service], zoned_schedule, "", "", "When to start the job or restart the service: a cron expression, `@daily` or `every 10m`";
        SCHEDULE_TIMEZONE_LABEL = "skep.schedule.timezone", [Service], time_zone, "", "", "A time zone such as `Europe/Berlin`. The default is UTC";
        SCHEDULE_OVERLAP_LABEL = "skep.schedule.overlap", [Service], overlap, "", "", "If the previous run has not ended: `skip` (the default), `wait` or `replace`";
        SCHEDULE_TIMEOUT_LABEL = "skep.schedule.timeout", [Service], timeout, "", "", "How long a run of a job may take, including the pull of the image. By default there is no limit";
        SCHEDULE_PAUSED_LABEL = "skep.schedule.paused", [Service], boolean, "", "", "`true` starts nothing at ticks";
        SCHEDULE_LABELS_LABEL = "skep.schedule.labels", [Swarm], schedule_labels, "schedule-labels", "", "`swarm-cronjob` also runs services by the labels of that tool";
    }
    "Secrets", "secrets.md#secrets-as-environment-variables" {
        SECRET_VARIABLES_LABEL = "skep.secret-variables", [Service], boolean, "", "", "`false` passes values that begin with `secret://` to the container unchanged";
    }
    "Reverse proxy", "reverse-proxy.md" {
        HTTP_LABEL = "skep.http", [Service, Container], http, "http", "x-http",
            "Domains, with optional ports and paths";
        HTTP_AUTH_LABEL = "skep.http.auth", [Service], any, "", "x-http-auth",
            "Basic auth: the secret with an htpasswd file";
        HTTP_FORWARD_AUTH_LABEL = "skep.http.forward-auth", [Service, Container], any, "", "x-http-forward-auth",
            "Forward auth: the URL that allows or denies each request";
        HTTP_FORWARD_AUTH_HEADERS_LABEL = "skep.http.forward-auth-headers", [Service, Container], any, "", "x-http-forward-auth-headers",
            "Headers of its response that the service gets";
        HTTP_ALLOW_LABEL = "skep.http.allow", [Service, Container], any, "", "x-http-allow",
            "The addresses and CIDRs of the clients that are served";
        HTTP_CLIENT_CA_LABEL = "skep.http.client-ca", [Service], any, "", "x-http-client-ca",
            "The secret with the CAs whose client certificates are required";
        HTTP_REDIRECT_LABEL = "skep.http.redirect", [Service, Container], any, "", "x-http-redirect",
            "Domains that redirect to the first domain, or `DOMAIN[/PATH]=URL`";
        HTTP_PLAIN_LABEL = "skep.http.plain", [Service, Container], any, "", "x-http-plain",
            "`true` serves HTTP beside HTTPS, `only` instead of it";
        HTTP_STRIP_PREFIX_LABEL = "skep.http.strip-prefix", [Service, Container], any, "", "x-http-strip-prefix",
            "`true` removes the route's path from requests";
        HTTP_MAX_BODY_LABEL = "skep.http.max-body", [Service, Container], any, "", "x-http-max-body",
            "The largest request body, such as `10m`";
        HTTP_RATE_LIMIT_LABEL = "skep.http.rate-limit", [Service, Container], any, "", "x-http-rate-limit",
            "Requests of one client to one node, such as `10/s` or `100/5m`";
        TLS_LABEL = "skep.tls", [Service], tcp, "", "",
            "Domains of TCP services, for which the proxy terminates TLS";
        TLS_PASSTHROUGH_LABEL = "skep.tls-passthrough", [Service], tcp, "", "",
            "Domains of TCP services that terminate TLS themselves";
        CERTIFICATE_LABEL = "skep.certificate", [Secret], any, "", "",
            "The secret is a certificate with its key, in PEM";
        ACME_KEY_ID_LABEL = "skep.acme.key-id", [Secret], any, "", "",
            "The key id for external account binding (EAB). The secret is the key";
        MIDDLEWARES_LABEL = "skep.http.middlewares", [Config], any, "", "",
            "The config is a file with Traefik middlewares";
        ACME_EMAIL_LABEL = "skep.acme.email", [Swarm], any, "acme-email", "",
            "Contact address of the ACME account";
        ACME_SERVER_LABEL = "skep.acme.server", [Swarm], acme_server, "acme-server", "",
            "URL of the CA's ACME directory, or `off`. The default is Let's Encrypt";
        ACME_DNS_LABEL = "skep.acme.dns", [Swarm], dns_hook, "acme-dns", "",
            "What sets DNS-01 records: `PROVIDER:SECRET`, a URL, or the path of a program on the managers. Wildcard domains need it";
        ACME_PROFILE_LABEL = "skep.acme.profile", [Swarm], any, "acme-profile", "",
            "The CA's certificate profile, such as `shortlived`";
        HTTP_LABELS_LABEL = "skep.http.labels", [Swarm], any, "http-labels", "",
            "Also route by the labels of `traefik` or `caddy`, and with `containers` by those of containers too; several with commas";
        HTTP_LOG_LABEL = "skep.http.log", [Swarm], any, "http-log", "",
            "Access log on each node: `combined`, `json` or `off`";
        HTTP_TRUST_LABEL = "skep.http.trust", [Swarm], any, "http-trust", "",
            "Trusted proxies (CIDRs) whose X-Forwarded-For is accepted";
        HTTP_PROXY_PROTOCOL_LABEL = "skep.http.proxy-protocol", [Swarm], any, "http-proxy-protocol", "",
            "`true` if the trusted proxies use the PROXY protocol";
        HTTP_PAGE_LABEL = "skep.http.page", [Swarm], any, "http-page", "",
            "Name of the config with the error page";
        HTTP_CONNECTIONS_LABEL = "skep.http.connections", [Swarm], count, "http-connections", "",
            "Limit of connections from one client to one node";
    }
    "Kept logs", "logs.md#what-is-kept" {
        LOGS_KEEP_LABEL = "skep.logs.keep", [Service, Swarm], log_age, "logs-keep", "",
            "How long nodes keep the logs of tasks, such as `30d`, or `off`. The swarm's, which the flag sets, is the default for all services, and otherwise `14d`";
        LOGS_MAX_DISK_LABEL = "skep.logs.max-disk", [Swarm], disk_limit, "logs-max-disk", "",
            "How much of each node's disk they may use, such as `2g`. The default is `5%`";
    }
    "Thresholds", "monitoring.md#thresholds" {
        ALERT_CPU_LABEL = "skep.alert.cpu", [Service], threshold, "", "",
            "A limit and a period, such as `90%/10m`, in per cent of a task's limit, or else of one CPU";
        ALERT_MEMORY_LABEL = "skep.alert.memory", [Service], threshold, "", "",
            "The same in per cent of a task's limit, or else of its node's memory";
        ALERT_ERRORS_LABEL = "skep.alert.errors", [Service], threshold, "", "",
            "The share of responses with 5xx at the reverse proxy. The default is `10%/3m`, and `off` turns it off";
        ALERT_LATENCY_LABEL = "skep.alert.latency", [Service], threshold, "", "",
            "The mean time until a response begins, such as `500ms/10m`";
    }
    "Alerts", "monitoring.md" {
        WEBHOOK_LABEL = "skep.webhook", [Swarm], url, "webhook", "",
            "Webhook URL for alerts";
        ALERT_EMAIL_LABEL = "skep.alert-email", [Swarm], email, "alert-email", "",
            "E-mail addresses for alerts, with commas";
        SMTP_SERVER_LABEL = "skep.smtp.server", [Swarm], smtp_server, "smtp-server", "",
            "The mail server: `smtp://HOST[:PORT]` with STARTTLS, `smtps://` with TLS, or `smtp+insecure://` without";
        SMTP_SECRET_LABEL = "skep.smtp.secret", [Swarm], any, "smtp-secret", "",
            "The secret with `USER:PASSWORD` for the mail server";
        SMTP_FROM_LABEL = "skep.smtp.from", [Swarm], email, "smtp-from", "",
            "The sender's address. The default is the first recipient";
    }
    "Volume backups", "volume-backups.md#scheduled-backups" {
        BACKUP_LABEL = "skep.backup", [Volume], schedule, "", "",
            "The schedule: a cron expression, or a word such as `@daily`";
        BACKUP_TO_LABEL = "skep.backup.to", [Volume], destination, "", "",
            "The destination. The default is `backup-to` of daemon.json";
        BACKUP_SECRET_LABEL = "skep.backup.secret", [Volume], any, "", "",
            "The swarm secret with the repository's password and keys";
        BACKUP_KEEP_LABEL = "skep.backup.keep", [Volume], retention, "", "",
            "The retention policy";
        BACKUP_BEFORE_LABEL = "skep.backup.before", [Volume], any, "", "",
            "A command to run in the container before each backup";
        BACKUP_AFTER_LABEL = "skep.backup.after", [Volume], any, "", "",
            "A command to run in the container after each backup";
        BACKUP_LIVE_LABEL = "skep.backup.live", [Volume], boolean, "", "",
            "`true` copies files while they change: nothing is paused, and the backup need not be of one instant";
        BACKUP_DUMP_LABEL = "skep.backup.dump", [Volume], any, "", "",
            "Back up a dump instead of the files: `postgres`, `mariadb`, `redis`, `sqlite`, or a command that writes one";
        BACKUP_LOAD_LABEL = "skep.backup.load", [Volume], any, "", "",
            "The preset or command that loads the dump of a command";
        BACKUP_TEST_LABEL = "skep.backup.test", [Volume], any, "", "",
            "Test a restore each week: `true`, or the preset or command that checks the restored data";
        BACKUP_BEFORE_DEPLOY_LABEL = "skep.backup.before-deploy", [Volume], boolean, "", "",
            "Make a backup before a release that runs a hook, or changes the image of the volume's service";
    }
    "Swarm backups", "swarm-backup.md#scheduled-backups" {
        SWARM_BACKUP_LABEL = "skep.swarm-backup", [Swarm], schedule, "backup", "",
            "The schedule: a cron expression, or a word such as `@daily`";
        SWARM_BACKUP_TO_LABEL = "skep.swarm-backup.to", [Swarm], destination, "backup-to", "",
            "The repository. Required";
        SWARM_BACKUP_SECRET_LABEL = "skep.swarm-backup.secret", [Swarm], any, "backup-secret", "",
            "The secret with the repository's password and keys. Required";
        SWARM_BACKUP_KEEP_LABEL = "skep.swarm-backup.keep", [Swarm], retention, "backup-keep", "",
            "The retention policy. The default is to keep all";
    }
    "Cluster volumes (CSI)", "cluster-volumes.md" {
        CSI_SOCKET_LABEL = "skep.csi.socket", [Service, ServiceContainer], any, "", "",
            "The path of a CSI driver's socket in its container";
        VOLUME_ID_LABEL = "skep.volume.id", [Volume], any, "", "",
            "The driver's id of an existing volume to use";
        VOLUME_FROM_LABEL = "skep.volume.from", [Volume], any, "", "",
            "The cluster volume to clone";
        VOLUME_FROM_SNAPSHOT_LABEL = "skep.volume.from-snapshot", [Volume], any, "", "",
            "The snapshot to create the volume from";
        VOLUME_SNAPSHOT_OPT_LABEL = "skep.volume.snapshot-opt.", [Volume], any, "", "",
            "A parameter that the driver gets for each snapshot of the volume";
        SNAPSHOT_LABEL = "skep.snapshot.", [Volume], any, "", "",
            "The volume has a snapshot with this name";
    }
    "Registry credentials", "images.md" {
        REGISTRY_LABEL = "skep.registry", [Secret], any, "", "",
            "Address of the registry that the secret is the password for";
        REGISTRY_USER_LABEL = "skep.registry.user", [Secret], any, "", "",
            "The user name at that registry";
    }
    "Set by skep", "" {
        VERSION_OF_LABEL = "skep.version.of", [Secret, Config], any, "", "",
            "The name that this is a version of";
        VERSION_LABEL = "skep.version", [Secret, Config], any, "", "",
            "The number of that version. It is 0 until the release that brings it has run its hooks";
        DASHBOARD_LABEL = "skep.dashboard", [Config], any, "", "",
            "The config is a dashboard user, or the key that signs their sessions";
        DASHBOARD_RECORD_LABEL = "skep.dashboard.record", [Config], any, "", "",
            "That user's record";
        DASHBOARD_STACK_LABEL = "skep.dashboard.stack", [Config], any, "", "",
            "The stack, deployed in the dashboard, whose file the config holds";
        DASHBOARD_VARIABLES_LABEL = "skep.dashboard.variables", [Config], any, "", "",
            "The stack whose variables the config holds";
        DIALECT_LABEL = "skep.stack.dialect", [Service], any, "", "",
            "`compose` for the Compose Specification, or `compose-v3` for a Compose project in Docker's format. The stack keeps that dialect";
        COPIED_FILES_LABEL = "skep.copied-files", [ServiceContainer], any, "", "",
            "The mounts that are paths of a stack with `--files copy`";
        IGNORED_FILES_LABEL = "skep.ignored-files", [Secret], any, "", "",
            "The project files in the secret that Git ignores";
        JOINS_LABEL = "skep.joins", [ServiceContainer], any, "", "",
            "The services of its stack whose network, IPC or PID namespace or volumes the container uses";
        PROJECT_SNAPSHOT_LABEL = "skep.project-snapshot", [ServiceContainer], any, "", "",
            "The project's mounts that nodes keep a snapshot of, because Docker's CLI has deployed them";
        DASHBOARD_STOPPED_LABEL = "skep.dashboard.stopped", [Service], any, "", "",
            "What the dashboard restores when a stopped stack is started";
        SET_ASIDE_LABEL = "skep.set-aside", [Volume], any, "", "",
            "The volume has former content of the replicated volume, or was replaced by the move, with this id";
        INCOMING_LABEL = "skep.incoming", [Volume], any, "", "",
            "The volume is an incomplete copy for a restore, or for the move with this id, and is removed if that fails";
        IMAGE_VOLUME_LABEL = "skep.image-volume", [Volume], any, "", "",
            "A Compose service mounts the volume because its image declares a `VOLUME`";
        PREVIEW_LABEL = "skep.preview", [Volume], any, "", "",
            "The preview with this id has created the volume, which is removed when that expires";
        BUILD_INPUTS_LABEL = "skep.build-inputs", [Service], any, "", "",
            "The hash of the files and settings from which a stack that follows Git has built its images";
        ADOPT_DRAINED_LABEL = "skep.adopt.drained", [Node], any, "", "",
            "`skep adopt` has drained the node, and will activate it again";
        ADOPT_PENDING_LABEL = "skep.adopt.pending", [Engine], any, "", "",
            "`true` while `skep adopt --undo` can return the host to Docker";
        ADOPT_REPLICAS_LABEL = "skep.adopt.replicas", [Service], any, "", "",
            "`skep adopt` has added replicas, and will remove them again: `2+1`";
        ONE_OFF_LABEL = "skep.one-off", [Service], any, "", "", "The job is a one-off task or a pre-deploy hook of the service with this id";
        ONE_OFF_ATTACHED_LABEL = "skep.one-off.attached", [Service], any, "", "", "A client starts its container, after it has attached. The value is the size of its terminal, as `ROWSxCOLUMNS`";
        UPGRADE_NODE_LABEL = "skep.upgrade.node", [Config], any, "", "", "The id of the node that `swarm upgrade` is restarting";
        UPGRADE_PROGRESS_LABEL = "skep.upgrade.progress", [Config], any, "", "", "How far `swarm upgrade` is";
        UPGRADE_PENDING_LABEL = "skep.upgrade.pending", [Engine], any, "", "", "`true` while the node can still be rolled back to its previous program";
        DATA_FORMAT_LABEL = "skep.data-format", [Engine], any, "", "", "The newest data format that the node's program reads. Without the label, it is 1";
        OPERATIONS_LABEL = "skep.operations", [Engine], any, "", "", "`true` if the node supports secret variables, one-off tasks, hooks and schedules";
        CAPABILITIES_LABEL = "skep.capabilities", [Engine], any, "", "", "The features that the node supports, separated by commas";
        OBSTACLE_LABEL = "skep.copies.obstacle", [Engine], any, "", "",
            "Why the node cannot store replicated volumes";
        DATA_PATH_LABEL = "skep.data-path-addr", [Engine], any, "", "",
            "The node's address for overlay networks, if it is not its advertised one";
        SOURCE_ADDRS_LABEL = "skep.source-addrs", [Engine], any, "", "",
            "The addresses that the node sends overlay packets from, separated by commas";
        WIREGUARD_LABEL = "skep.wireguard-key", [Engine], any, "", "",
            "The node's WireGuard public key, in base64";
        SUBNETS_LABEL = "skep.subnets", [Engine], any, "", "",
            "The subnets of the host, which swarm networks avoid: `192.0.2.0/24,198.51.100.0/24 via 10.0.0.0/8`";
    }
}
