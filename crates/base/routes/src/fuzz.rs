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
    let traefik = ServiceInfo {
        arguments: vec!["--providers.swarm".to_owned()],
        ..ServiceInfo::default()
    };
    let services = [service, traefik];
    for count in [1, 2] {
        let _ = read(&services[..count], &settings).addresses();
    }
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
        "skep.http=bücher.example\nskep.http.allow=192.0.2.0/24\nskep.http.rate-limit=5/2m\nskep.http.max-body=1m\nskep.http.redirect=b.example/a=https://c.example\nskep.http.forward-auth=http://a:1/",
        "caddy=a.example\ncaddy.@m.not.path=/a* *.b\ncaddy.1_redir_0=@m \"/{uri} \\\"\" 301\ncaddy.handle.respond=`a`",
        "traefik.tcp.routers.a.rule=HostSNI(`a.example`)\ntraefik.tcp.routers.a.entrypoints=websecure",
        "traefik.http.routers.a.middlewares=b\ntraefik.http.middlewares.b.circuitbreaker.expression=NetworkErrorRatio() > 0.5 || LatencyAtQuantileMS(50.0) >= 9",
        "tls: {options: {default: {minVersion: VersionTLS13, curvePreferences: [CurveP384], sniStrict: true}}}",
        "traefik.frontend.rule=Host:a.example;PathPrefixStrip:/a\ntraefik.port=80",
        "--entrypoints.web.address=:80\n--entrypoints.web.http.redirections.entrypoint.to=websecure",
        "caddy=http://a.example b.example\ncaddy.reverse_proxy={{upstreams http 80}}\ncaddy.handle_path=/a/*",
    ];
    texts.map(|text| text.as_bytes().to_vec()).into()
}
