//! The base image of these tests: busybox, and programs of the usual languages that only leave traces.

use skep_testkit::images::ustar_header;
use tar::{Builder, EntryType};

const APPLETS: [&str; 48] = [
    "sh",
    "true",
    "false",
    "cat",
    "echo",
    "sleep",
    "id",
    "ls",
    "env",
    "chmod",
    "chown",
    "stat",
    "touch",
    "mkdir",
    "rm",
    "cp",
    "mv",
    "ln",
    "grep",
    "head",
    "printf",
    "test",
    "wc",
    "sed",
    "seq",
    "find",
    "sort",
    "dd",
    "tr",
    "basename",
    "dirname",
    "hostname",
    "ip",
    "nslookup",
    "wget",
    "tar",
    "date",
    "awk",
    "cut",
    "xargs",
    "mktemp",
    "tee",
    "uname",
    "which",
    "nproc",
    "diff",
    "readlink",
    "sha256sum",
];

/// Called by the names of what it stands for.
const TOOL: &str = r#"#!/bin/sh
set -e
name=${0##*/} out= url= id=1000 before=
for word; do
  case $before in
  -o | --output) out=$word ;;
  -u | -g | --uid | --gid) case $word in *[!0-9]*) ;; *) id=$word ;; esac ;;
  esac
  case $word in *://*) url=$word ;; esac
  before=$word
done
case "$name $1" in
"bash "*) exec sh "$@" ;;
"curl "*) if [ -n "$out" ]; then echo "$url" > "$out"; else echo "$url"; fi ;;
"git clone") mkdir -p "$before/.git"; echo "$*" > "$before/.git/config"; echo code > "$before/main.src" ;;
"apt-get update" | "apk update") mkdir -p /var/lib/apt/lists; echo list > /var/lib/apt/lists/main ;;
"apt-get install" | "apk add" | "dnf install" | "yum install")
  shift; for word; do case $word in -*) ;; *) echo "$word" >> /installed ;; esac; done ;;
"npm ci" | "npm install" | "yarn install" | "pnpm install")
  cat package.json > /dev/null; mkdir -p node_modules/dep; echo dep > node_modules/dep/index.js ;;
"npm run" | "yarn build" | "pnpm build") mkdir -p dist; cat src/* > dist/main.js ;;
"pip install" | "pip3 install" | "poetry install" | "gem install" | "bundle install" | "composer install")
  mkdir -p /opt/packages; echo "$*" >> /opt/packages/log; [ ! -d "$PIP_CACHE" ] || date > /dev/null ;;
"go mod" | "cargo fetch" | "mvn dependency:go-offline" | "dotnet restore") mkdir -p /root/deps; echo ok > /root/deps/ok ;;
"go build" | "gcc "* | "cargo build" | "dotnet publish" | "mvn package" | "make "* | "gradle build" | "./gradlew build")
  if [ -z "$out" ]; then
    case $name in cargo) out=target/release/app ;; mvn) out=target/app.jar ;; gradle) out=build/libs/app.jar ;; *) out=a.out ;; esac
  fi
  mkdir -p "$(dirname "$out")"; cat $(find . -xdev -name '*.src' | sort) /dev/null > "$out"; chmod 755 "$out" ;;
"useradd "* | "groupadd "* | "adduser "* | "addgroup "*)
  echo "$before:x:$id:$id::/home/$before:/bin/sh" >> /etc/passwd; echo "$before:x:$id:" >> /etc/group ;;
*) echo "$name $*" >> /log ;;
esac
"#;

const TOOLS: [&str; 34] = [
    "apt-get",
    "apk",
    "dnf",
    "yum",
    "npm",
    "yarn",
    "pnpm",
    "pip",
    "pip3",
    "poetry",
    "gem",
    "bundle",
    "composer",
    "go",
    "cargo",
    "mvn",
    "dotnet",
    "gcc",
    "make",
    "gradle",
    "useradd",
    "groupadd",
    "adduser",
    "addgroup",
    "nginx",
    "python",
    "ruby",
    "a2enmod",
    "docker-php-ext-install",
    "curl",
    "git",
    "uv",
    "mix",
    "rustup",
];

/// A tar of its root.
pub fn image() -> Vec<u8> {
    let mut tar = Builder::new(Vec::new());
    for (path, mode) in [
        ("bin", 0o755),
        ("etc", 0o755),
        ("tmp", 0o1777),
        ("root", 0o700),
        ("usr", 0o755),
        ("usr/bin", 0o755),
        ("usr/sbin", 0o755),
        ("usr/local", 0o755),
        ("usr/local/bin", 0o755),
        ("var", 0o755),
        ("run", 0o755),
        ("dev", 0o755),
        ("proc", 0o755),
        ("sys", 0o755),
    ] {
        let mut header = ustar_header(EntryType::Directory, mode, 0);
        tar.append_data(&mut header, path, &b""[..]).unwrap();
    }
    let busybox = std::fs::read("/bin/busybox").expect("busybox-static");
    let files: [(&str, u32, &[u8]); 7] = [
        ("bin/busybox", 0o755, &busybox),
        ("usr/bin/tool", 0o755, TOOL.as_bytes()),
        (
            "etc/passwd",
            0o644,
            b"root:x:0:0::/root:/bin/sh\nnode:x:1000:1000::/home/node:/bin/sh\nweb:x:33:33::/srv:/bin/sh\n",
        ),
        ("etc/group", 0o644, b"root:x:0:\nnode:x:1000:\nweb:x:33:\n"),
        ("etc/hosts", 0o644, b""),
        ("etc/resolv.conf", 0o644, b""),
        ("log", 0o666, b""),
    ];
    for (path, mode, bytes) in files {
        let mut header = ustar_header(EntryType::Regular, mode, bytes.len());
        tar.append_data(&mut header, path, bytes).unwrap();
    }
    append_capable(&mut tar, "usr/sbin/listen");
    let links = APPLETS
        .iter()
        .map(|name| (format!("bin/{name}"), "busybox"));
    let tools = TOOLS.iter().map(|name| (format!("usr/bin/{name}"), "tool"));
    let more = [("var/run", "/run"), ("bin/bash", "/usr/bin/tool")];
    let more = more.map(|(path, target)| (path.to_owned(), target));
    for (path, target) in links.chain(tools).chain(more) {
        let mut header = ustar_header(EntryType::Symlink, 0o777, 0);
        tar.append_link(&mut header, path, target).unwrap();
    }
    tar.into_inner().unwrap()
}

/// Appends a program that may use the ports below 1024 (`setcap cap_net_bind_service=ep`).
fn append_capable(tar: &mut Builder<Vec<u8>>, path: &str) {
    let mut line = b" SCHILY.xattr.security.capability=".to_vec();
    let (version_and_effective, bind_service) = (0x0200_0001_u32, 1_u32 << 10);
    for word in [version_and_effective, bind_service, 0, 0, 0] {
        line.extend(word.to_le_bytes());
    }
    line.push(b'\n');
    // With the length of its own two digits.
    line.splice(..0, (line.len() + 2).to_string().into_bytes());
    let mut extension = ustar_header(EntryType::XHeader, 0o644, line.len());
    tar.append_data(&mut extension, "capability", &line[..])
        .unwrap();
    let text = b"#!/bin/sh\n";
    let mut program = ustar_header(EntryType::Regular, 0o755, text.len());
    tar.append_data(&mut program, path, &text[..]).unwrap();
}
