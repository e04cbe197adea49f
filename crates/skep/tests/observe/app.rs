//! A web application whose status code is a variable, and clients that keep asking it.

use std::fs;
use std::process::Stdio;

use serde_json::{Value, json};
use skep_testkit::{ChildGuard, Cluster, Host, Output, Site, TestCluster as _, eventually};

const SERVER: &str = r#"echo "$$SAYS"; mkdir -p /www/cgi-bin; cd /www
printf '#!/bin/sh\necho Status: %s Code; echo; echo %s' $$CODE "$$SAYS" >cgi-bin/app; chmod +x cgi-bin/app
[ $$CODE = none ] && exec sleep 1000; exec httpd -f"#;
const ADDRESS: &str = "http://127.0.0.1/cgi-bin/app";

pub fn site() -> Site {
    Cluster::standard()
        .with_busybox(env!("CARGO_BIN_EXE_skep"))
        .unwrap()
}

/// The service `web`. It prints `says` when it starts, and answers with that and `code`. With the code `none` it does not listen.
pub fn web(site: &Site, code: &str, says: &str) -> Value {
    json!({
        "image": site.image,
        "command": ["sh", "-c", SERVER],
        "environment": {"CODE": code, "SAYS": says},
        "stop_signal": "KILL",
        "healthcheck": {"test": ["CMD", "true"], "interval": "200ms"},
        "deploy": {
            "labels": {"skep.http": "shop.test:80", "skep.http.plain": "only"},
            "update_config": {"monitor": "100ms", "order": "start-first"},
        },
    })
}

/// Deploys the stack `shop` at a follower.
pub fn deploy(site: &Site, web: &Value, flags: &str) -> Output {
    let manager = &site.cluster.hosts[0];
    let path = manager.dir.join("shop.yml");
    fs::write(
        &path,
        json!({"version": "3.8", "services": {"web": web}}).to_string(),
    )
    .unwrap();
    let line = format!(
        "stack deploy --detach=false {flags} -c {} shop",
        path.display()
    );
    crate::command_line::skep(manager, &line)
}

/// The status codes of so many requests to this host's proxy, each after its body.
pub fn ask(host: &Host, count: usize) -> String {
    let mut curl = host.inside("curl");
    curl.args([
        "-s",
        "-m",
        "10",
        "-H",
        "Host: shop.test",
        "-w",
        "%{http_code}\n",
    ]);
    String::from_utf8(
        curl.arg(format!("{ADDRESS}?[1-{count}]"))
            .output()
            .unwrap()
            .stdout,
    )
    .unwrap()
}

/// Waits until all of some requests get this answer.
pub fn await_answer(host: &Host, body: &str, code: &str) {
    eventually(&format!("{} answers {code}", host.name), || {
        let answers = ask(host, 6);
        (answers == format!("{body}\n{code}\n").repeat(6))
            .then_some(())
            .ok_or(answers)
    });
}

/// Asks 20 times a second until it is dropped.
pub fn clients(host: &Host) -> ChildGuard {
    let mut curl = host.inside("curl");
    curl.args(["-s", "-m", "10", "--rate", "20/s", "-H", "Host: shop.test"]);
    ChildGuard(
        curl.arg(format!("{ADDRESS}?[1-100000]"))
            .stdout(Stdio::null())
            .spawn()
            .unwrap(),
    )
}
