//! Entry points for the fuzzer only.

use crate::{ServiceInfo, Settings, read};

/// Labels of one service, a line each, and the same text as a file with middlewares.
pub fn sites(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return;
    };
    let labels = text.lines().filter_map(|line| line.split_once('='));
    let labels = labels.map(|(label, value)| (label.to_owned(), value.to_owned()));
    let service = ServiceInfo {
        id: "a".to_owned(),
        name: "a".to_owned(),
        labels: labels.collect(),
        arguments: text.lines().map(str::to_owned).collect(),
        ..ServiceInfo::default()
    };
    let settings = Settings {
        reads_traefik: true,
        reads_caddy: true,
        files: vec![text.to_owned()],
        ..Settings::default()
    };
    let _ = read(&[service], &settings).addresses();
}

/// Valid inputs to begin with.
#[must_use]
pub fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        "skep.http=a.example/x:80, *.b.example, :81\nskep.tls=db.example:993:5432",
        "traefik.http.routers.a.rule=Host(`a.example`, `b.example`) && (PathPrefix(`/a{b:c+}`) || !Method(\"GET\"))\n\
         traefik.http.routers.a.middlewares=b,c@file\n\
         traefik.http.middlewares.b.ratelimit.period=1m30s\n\
         traefik.http.services.a.loadbalancer.server.port=80",
        "traefik.tcp.routers.a.rule=HostSNI(`a.example`)\ntraefik.tcp.routers.a.entrypoints=websecure",
        "traefik.frontend.rule=Host:a.example;PathPrefixStrip:/a\ntraefik.port=80",
        "--entrypoints.web.address=:80\n--entrypoints.web.http.redirections.entrypoint.to=websecure",
        "caddy=http://a.example b.example\ncaddy.reverse_proxy={{upstreams http 80}}\ncaddy.handle_path=/a/*",
    ];
    texts.map(|text| text.as_bytes().to_vec()).into()
}
