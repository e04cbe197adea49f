//! The real programs around the swarm: MinIO as the bucket, Pebble as the CA, a registry, and rclone as a volume plugin.

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::json;
use skep_testkit::{ChildGuard, Host, Registry, eventually, inside};

use crate::soak::schedule::Peer;

/// For restic, and for the daemons' file of credentials.
pub const CREDENTIALS: [(&str, &str); 3] = [
    ("RESTIC_PASSWORD", "for the test"),
    ("AWS_ACCESS_KEY_ID", "test-user"),
    ("AWS_SECRET_ACCESS_KEY", "test-password"),
];

/// The servers in the clients' namespace.
pub struct Peers {
    pub namespace: PathBuf,
    address: Ipv4Addr,
    pub dir: PathBuf,
    bucket: ChildGuard,
    registry: Registry,
    /// The name server, and Pebble.
    ca: [ChildGuard; 2],
}

pub fn conda_program(name: &str) -> PathBuf {
    let path = skep_testkit::tool("conda/bin").join(name);
    path.canonicalize()
        .expect("`cargo xtask install` fetches it")
}

/// Runs a command that has to succeed. Returns its output.
pub fn run(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

pub fn spawn(command: &mut Command, log: &Path) -> ChildGuard {
    let log = File::options().create(true).append(true).open(log).unwrap();
    let command = command
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log);
    ChildGuard(command.spawn().unwrap())
}

/// The address of the clients' namespace in a host's lab.
pub fn address_near(host: &Host) -> Ipv4Addr {
    // A LAN behind a router has the same third byte.
    Ipv4Addr::new(198, 18, host.address.octets()[2], 100)
}

fn repository_at(address: Ipv4Addr) -> String {
    format!("s3:http://{address}:9000/backups")
}

/// Makes a host's next daemon trust the CA's server. Returns its flags for backups and the registry.
pub fn configure(host: &mut Host) -> [String; 3] {
    let (dir, address) = (host.dir.parent().unwrap(), address_near(host));
    let (certificate, credentials) = (dir.join("pebble.pem"), dir.join("backup.env"));
    if !certificate.exists() {
        let request = format!(
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout pebble.key -out pebble.pem \
             -subj /CN=pebble -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:{address}"
        );
        run(Command::new("openssl")
            .args(request.split(' '))
            .current_dir(dir));
        let lines = CREDENTIALS.map(|(name, value)| format!("{name}={value}\n"));
        fs::write(&credentials, lines.concat()).unwrap();
        fs::set_permissions(&credentials, fs::Permissions::from_mode(0o600)).unwrap();
    }
    host.environment = vec![(
        "SSL_CERT_FILE".to_owned(),
        certificate.display().to_string(),
    )];
    [
        format!("--backup-to={}", repository_at(address)),
        format!("--backup-credentials={}", credentials.display()),
        format!("--insecure-registry={address}:5000"),
    ]
}

impl Peers {
    /// The CA finds every domain at `host`.
    pub fn start(namespace: PathBuf, host: &Host) -> Self {
        let (dir, address) = (host.dir.parent().unwrap().to_owned(), address_near(host));
        let config = json!({"pebble": {
            "listenAddress": ":14000", "managementListenAddress": ":15000",
            "certificate": dir.join("pebble.pem"), "privateKey": dir.join("pebble.key"),
            "httpPort": 80, "tlsPort": 443,
        }});
        fs::write(dir.join("pebble.json"), config.to_string()).unwrap();
        let mut names = inside(&namespace, "pebble-challtestsrv");
        names.args(["-defaultIPv6=", "-http01=", "-https01=", "-tlsalpn01="]);
        names.arg(format!("-defaultIPv4={}", host.address));
        let mut pebble = inside(&namespace, "pebble");
        pebble
            .args(["-dnsserver", "127.0.0.1:8053", "-config"])
            .arg(dir.join("pebble.json"));
        pebble.env("PEBBLE_VA_NOSLEEP", "1");
        let ca = [names, pebble].map(|mut it| spawn(&mut it, &dir.join("pebble.log")));
        let peers = Self {
            bucket: start_bucket(&namespace, &dir),
            registry: Registry::start(&namespace, &address.to_string(), &dir).unwrap(),
            namespace,
            address,
            dir,
            ca,
        };
        peers.fetch("http://127.0.0.1:9000/minio/health/cluster");
        peers
    }

    /// The process and the port.
    pub fn server(&self, peer: Peer) -> (&ChildGuard, u16) {
        match peer {
            Peer::Bucket => (&self.bucket, 9000),
            Peer::Ca => (&self.ca[1], 14000),
            Peer::Registry => (&self.registry.process, 5000),
        }
    }

    pub fn pushed_image(&self) -> String {
        format!("{}/pulled:1", self.registry.name)
    }

    pub fn acme_directory(&self) -> String {
        format!("https://{}:14000/dir", self.address)
    }

    pub fn repository(&self) -> String {
        repository_at(self.address)
    }

    /// The root of the certificates that the CA issues, as PEM.
    pub fn ca_root(&self) -> Vec<u8> {
        self.fetch("https://127.0.0.1:15000/roots/0")
    }

    fn fetch(&self, url: &str) -> Vec<u8> {
        eventually(url, || {
            let mut curl = inside(&self.namespace, "curl");
            let output = curl.args(["-fsk", "--noproxy", "*", url]).output().unwrap();
            output
                .status
                .success()
                .then_some(output.stdout)
                .ok_or(output.status.to_string())
        })
    }
}

pub(crate) fn start_bucket(namespace: &Path, dir: &Path) -> ChildGuard {
    fs::create_dir_all(dir.join("minio/backups")).unwrap();
    let mut minio = inside(namespace, &conda_program("minio").to_string_lossy());
    minio.args(["server", "--quiet"]).arg(dir.join("minio"));
    minio.envs([
        ("MINIO_ROOT_USER", CREDENTIALS[1].1),
        ("MINIO_ROOT_PASSWORD", CREDENTIALS[2].1),
    ]);
    minio
        .envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off")])
        .env("HOME", dir);
    spawn(&mut minio, &dir.join("minio.log"))
}

/// Starts the plugin `rclone` on a host. It ends when the host loses power.
pub fn start_plugin(host: &Host) -> ChildGuard {
    let socket = host.exec_root().join("plugins/rclone.sock");
    fs::create_dir_all(socket.parent().unwrap()).unwrap();
    let mut rclone = host.inside("rclone");
    rclone
        .args([
            "serve",
            "docker",
            "--no-spec",
            "--forget-state",
            "--socket-addr",
        ])
        .arg(&socket);
    rclone
        .arg("--base-dir")
        .arg(host.dir.join("rclone"))
        .env("HOME", &host.dir);
    let plugin = spawn(&mut rclone, &host.dir.join("rclone.log"));
    eventually("rclone listens", || {
        socket.exists().then_some(()).ok_or("no socket".to_owned())
    });
    plugin
}
