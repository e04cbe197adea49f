//! Files and settings that users write, or that skep wrote.

use serde_json::json;

use super::{documents, texts};

pub fn stacks() -> Vec<Vec<u8>> {
    texts(&[
        "version: \"3.8\"\nservices: {\"a.\": {image: x, deploy: {replicas: -1}}}\n",
        "version: \"3.8\"\nservices:\n  web:\n    image: nginx:${TAG:-1}\n    ports: [\"8080:80\", {target: 1, published: 2}]\n    deploy:\n      replicas: 2\n      update_config: {parallelism: 1, delay: 1m30s}\n    volumes: [\"data:/data:ro\", \"./x:/y\"]\n    networks: [n]\n    secrets: [s]\nvolumes: {data: {}}\nnetworks: {n: {driver: overlay}}\nsecrets: {s: {external: true}}\n",
        "x-a: &a\n  image: b\nservices:\n  c:\n    <<: *a\n    command: [\"sh\", \"-c\", \"true\"]\n    healthcheck: {test: [\"CMD\", \"x\"], interval: 10s}\n    depends_on: {d: {condition: service_healthy}}\n  d:\n    <<: *a\n",
    ])
}

pub fn templates() -> Vec<Vec<u8>> {
    let bodies = |text: &str| text.repeat(60);
    let endless = format!(
        "{{{{define \"a\"}}}}{}{{{{template \"a\"}}}}{}{{{{end}}}}{{{{template \"a\"}}}}",
        bodies("{{if 1}}"),
        bodies("{{end}}")
    );
    texts(&[
        &endless,
        "{{$k := 1}}{{range $k, $v = .Labels}}{{$v}}{{end}}{{printf \"%[2]*.[1]*f\" 1 2 3.0}}",
        "{{.ID}}\t{{json .Labels}} {{if eq .Name \"a\"}}x{{else}}{{upper .Name}}{{end}}",
        "{{range $i, $e := .List}}{{$i}}={{printf \"%-5s|%d\" $e 3}}{{end}}{{with .X}}{{.}}{{end}}",
        "table {{.Names}}\t{{truncate .ID 3}}{{- /* c */ -}}",
    ])
}

pub fn task_templates() -> Vec<Vec<u8>> {
    texts(&[
        "{{.Service.Name}}-{{.Task.Slot}}.{{index .Service.Labels \"a\"}}",
        "{{env \"A\"}}{{if eq .Slot 1}}x{{else}}y{{end}}{{join \",\" .Service.Name .Task.ID}}{{range .Service.Labels}}{{.}}{{end}}",
    ])
}

pub fn oci() -> Vec<Vec<u8>> {
    documents(&[json!({
        "ociVersion": "1.2.0",
        "process": {"args": ["sh"], "cwd": "/", "user": {"uid": 0, "gid": 0}, "capabilities": {"bounding": ["CAP_KILL"]}},
        "root": {"path": "rootfs", "readonly": true},
        "mounts": [{"destination": "/proc", "type": "proc", "source": "proc", "options": ["nosuid", "rbind", "size=1m"]}],
        "linux": {"namespaces": [{"type": "pid"}, {"type": "mount"}],
            "seccomp": {"defaultAction": "SCMP_ACT_ERRNO", "defaultErrnoRet": 1, "architectures": ["SCMP_ARCH_X86_64"],
                "syscalls": [{"names": ["read", "nothing"], "action": "SCMP_ACT_ALLOW", "args": [{"index": 0, "value": 1, "op": "SCMP_CMP_EQ"}]}]},
            "resources": {"memory": {"limit": 1}}},
        "hooks": {"prestart": [{"path": "/bin/true"}]},
    })])
}

pub fn users() -> Vec<Vec<u8>> {
    texts(&[
        "nobody:nogroup|root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534::/:\n|root:x:0:\nwheel:x:10:nobody\n",
    ])
}

pub fn tokens() -> Vec<Vec<u8>> {
    texts(&[
        "SWMTKN-1-49nj1cmql0jkz5s954yi3oex3nedyz0fb0xx14ie39trti4wxv-8vxv8rssmk743ojnwacrr2e7c",
    ])
}

pub fn log_records() -> Vec<Vec<u8>> {
    texts(&[
        "{\"log\":\"a\\u0000b\\n\",\"stream\":\"stderr\",\"attrs\":{\"a\":\"b\"},\"time\":\"2026-01-01T00:00:00.123456789Z\"}\n",
        "{\"log\":\"x\",\"stream\":\"stdout\",\"time\":\"2026-01-01T00:00:00+01:00\"}\n{\"log\":\"half",
    ])
}

/// A line, and the last part of another.
pub fn plugin_logs() -> Vec<Vec<u8>> {
    let line = b"\0\0\0\x0f\x0a\x06stderr\x10\xac\x02\x1a\x02hi";
    let part =
        b"\0\0\0\x18\x0a\x06stdout\x10\x01\x1a\x01a\x20\x01\x2a\x07\x08\x01\x12\x01x\x18\x02";
    vec![[&line[..], part].concat()]
}

pub fn plugin_files() -> Vec<Vec<u8>> {
    let tls = r#"{"CAFile":"/ca","CertFile":"/c","KeyFile":"/k","InsecureSkipVerify":false}"#;
    let text = format!(r#"{{"Name":"x","Addr":"https://h:1/p","TLSConfig":{tls}}}"#);
    vec![text.into_bytes(), br#"{"Addr":"unix:///x"}"#.to_vec()]
}
