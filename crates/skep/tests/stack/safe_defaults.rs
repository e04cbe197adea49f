//! Ordinary mistakes in a deployment are refused, with no option given.

use skep_testkit::Output;

use super::Site;

const TASK: &str = "image: 'IMAGE', command: [sleep, '100000'], stop_signal: SIGKILL";
const QUICK: &str = "deploy: {update_config: {monitor: 100ms}}";

#[track_caller]
fn assert_refused(output: Output, reason: &str) {
    let refusal = output.refused();
    assert!(refusal.contains(reason), "{refusal}");
}

#[test]
fn harmful_deployments_fail_and_an_explicit_option_permits_them() {
    let site = Site::start();
    a_renamed_volume(&site);
    a_forgotten_variable(&site);
    ciphertext(&site);
    a_loopback_port(&site);
    a_stack_that_cannot_run(&site);
}

fn a_renamed_volume(site: &Site) {
    let write = |volume: &str, labels: &str| {
        let deploy = format!("deploy: {{labels: {{{labels}}}, update_config: {{monitor: 100ms}}}}");
        let service = format!("{{{TASK}, {deploy}, volumes: ['{volume}:/data']}}");
        let file =
            format!("version: '3.8'\nservices: {{db: {service}}}\nvolumes: {{{volume}: {{}}}}");
        site.write("db.yml", &file);
    };
    let deploy = "stack deploy -c FILES/db.yml shop";
    write("data", "");
    site.skep(deploy).ok();
    site.exec("shop_db", "touch /data/rows");
    write("renamed", "");
    let way_out = "skep.data.leave=shop_data";
    assert_refused(site.skep(deploy), way_out);
    assert_refused(site.docker(deploy), way_out);
    assert_eq!(site.exec("shop_db", "ls /data"), "rows");

    write("renamed", "skep.data.leave: shop_data");
    site.skep(deploy).ok();
    assert_eq!(site.exec("shop_db", "ls /data"), "");
    // The first volume has files, so no label is needed to return.
    write("data", "");
    site.skep(deploy).ok();
    assert_eq!(site.exec("shop_db", "ls /data"), "rows");
}

fn a_forgotten_variable(site: &Site) {
    let write = |entry: &str| {
        let file = format!("services: {{app: {{{TASK}, {QUICK}, environment: ['{entry}']}}}}");
        site.write("compose.yml", &file);
    };
    let deploy = "stack deploy -d -c FILES/compose.yml env";
    write("PASSWORD=${PASSWORD}");
    site.write(".env", "PASSWORD=secret\n");
    site.skep(deploy).ok();
    std::fs::remove_file(site.path(".env")).unwrap();
    assert_refused(site.skep(deploy), "are not set: PASSWORD.");
    write("PASSWORD");
    assert_refused(site.skep(deploy), "are not set: PASSWORD.");
    write("PASSWORD=${PASSWORD:-}");
    site.skep(deploy).ok();
}

fn ciphertext(site: &Site) {
    site.write(
        "db.env",
        "PASSWORD=ENC[AES256_GCM,data:eA==,iv:eA==,tag:eA==,type:str]\n",
    );
    site.write(
        "sops.yml",
        &format!("services: {{app: {{{TASK}, env_file: db.env}}}}"),
    );
    assert_refused(
        site.skep("stack deploy -c FILES/sops.yml sops"),
        "--sops=false",
    );
    site.skep("stack deploy -d --sops=false -c FILES/sops.yml sops")
        .ok();
}

fn a_loopback_port(site: &Site) {
    let service = format!("{{{TASK}, {QUICK}, ports: ['127.0.0.1:5432:5432']}}");
    site.write(
        "port.yml",
        &format!("version: '3.8'\nservices: {{db: {service}}}"),
    );
    let printed = site.skep("stack config -c FILES/port.yml").ok();
    assert!(printed.contains("127.0.0.1:5432:5432/tcp"), "{printed}");
    site.write("printed.yml", &printed);
    site.skep("stack deploy -d -c FILES/printed.yml port").ok();

    let by_docker = "stack deploy -d -c FILES/port.yml port";
    let way_out = "service update --container-label-rm skep.ports port_db";
    assert_refused(site.docker(by_docker), way_out);
    site.docker(way_out).ok();
    site.docker(by_docker).ok();
}

fn a_stack_that_cannot_run(site: &Site) {
    let service = "{image: 'IMAGE', command: [/missing], deploy: {restart_policy: {delay: 100ms}}}";
    site.write(
        "broken.yml",
        &format!("version: '3.8'\nservices: {{app: {service}}}"),
    );
    assert_refused(
        site.skep("stack deploy -c FILES/broken.yml broken"),
        "/missing",
    );
    site.skep("stack deploy --detach -c FILES/broken.yml detached")
        .ok();
}
