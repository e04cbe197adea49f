//! Disk use levels off under deployments with builds. `SKEP_DEPLOYMENTS` raises their number, and adds a scheduled job
//! for each 50 of them. `SKEP_PROGRAM` names an optimised program.

use std::fs;
use std::process::Command;

use skep_testkit::{Cluster, Host, eventually, get_in};

use crate::stack::image_names::{build, run, runs};

const MIN_DEPLOYMENTS: u32 = 30;
const LAYER_KIB: usize = 512;
/// Ten releases, the test's other images, and a few that wait for the next collection.
const MAX_IMAGES: usize = 18;

/// No image has the first stage's layer, so only the cache keeps its random id.
const DOCKERFILE: &str = "FROM base AS tools
RUN cat /proc/sys/kernel/random/uuid > /id
FROM base
COPY data /data
COPY --from=tools /id /id
";

const STACK: &str = "services:
  app:
    build: .
    deploy:
      mode: global
      update_config: {parallelism: 0, monitor: 1ms}
";

const SCHEDULE: &str = "services:
  tick:
    image: base
    command: sleep 0
    deploy:
      mode: replicated-job
      labels: {skep.schedule: every 1s}
";

fn first_number(text: &str) -> usize {
    text.split_whitespace().next().unwrap().parse().unwrap()
}

fn disk_kib(host: &Host, dir: &str) -> usize {
    let du = Command::new("du")
        .arg("-skx")
        .arg(host.data_root().join(dir))
        .output();
    first_number(&String::from_utf8_lossy(&du.unwrap().stdout))
}

fn images_and_cache_kib(host: &Host) -> usize {
    disk_kib(host, "image") + disk_kib(host, "build")
}

fn print_usage(host: &Host, deployments: u32) {
    let pid = host.pid().unwrap();
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let metrics = get_in(&host.namespace, ([127, 0, 0, 1], 9323).into(), "/metrics")
        .unwrap()
        .text();
    let kinds = metrics
        .lines()
        .filter(|it| it.starts_with("skep_store_objects{"));
    let objects: usize = kinds
        .map(|it| first_number(it.split_once(' ').unwrap().1))
        .sum();
    let starts = metrics.split_once(r#"container_actions_seconds_count{action="start"}"#);
    println!(
        "{deployments} deployments, {}: {} containers started, disk {} KiB (images and cache {}), memory {} KiB, {} descriptors, {objects} objects",
        host.name,
        first_number(starts.unwrap().1),
        disk_kib(host, "."),
        images_and_cache_kib(host),
        first_number(status.split_once("RssAnon:").unwrap().1),
        fs::read_dir(format!("/proc/{pid}/fd")).unwrap().count(),
    );
}

#[test]
fn disk_use_levels_off_under_deployments_with_builds() {
    let count: u32 = std::env::var("SKEP_DEPLOYMENTS").map_or(0, |it| it.parse().unwrap());
    let count = count.max(MIN_DEPLOYMENTS);
    let builder = Cluster::standard().daemon_flag("--metrics-addr=127.0.0.1:9323");
    let cluster = builder.start(crate::soak::program()).unwrap();
    let (host, project) = (&cluster.hosts[0], cluster.dir().join("project"));
    let dir = project.display();
    let skep = |line: &str| run(Host::skep, host, line);
    let write = |name: &str, text: &str| fs::write(project.join(name), text).unwrap();
    let edit = |version: u32| {
        write(
            "Dockerfile",
            &format!("{DOCKERFILE}LABEL version={version}\n"),
        );
        write("data", &format!("{version:1024}").repeat(LAYER_KIB));
    };
    let cached_id = |image: &str| host.skep(&["run", "--rm", image, "cat", "/id"]).ok();
    fs::create_dir(&project).unwrap();
    build(host, "base", 0);
    write("stack.yml", STACK);
    write("schedule.yml", SCHEDULE);
    for job in 0..count.div_ceil(50) {
        skep(&format!("stack deploy -c {dir}/schedule.yml cron{job}"));
    }
    edit(0);
    skep(&format!("build -q -t s-app {dir}"));
    let unsubmitted = host.skep(&["images", "-q", "--no-trunc", "s-app"]).ok();

    let mut levels = Vec::new();
    for version in 1..=count {
        edit(version);
        skep(&format!(
            "stack deploy -q --build --detach=false -c {dir}/stack.yml s"
        ));
        if version == 1 {
            skep("tag s-app mine");
        } else if version == MIN_DEPLOYMENTS / 2 {
            levels.extend(cluster.hosts.iter().map(images_and_cache_kib));
        }
        if version.is_multiple_of((count / 20).max(10)) {
            cluster.hosts.iter().for_each(|it| print_usage(it, version));
        }
    }
    for (host, level) in cluster.hosts.iter().zip(levels) {
        eventually("disk use has levelled off", || {
            let list = host.api("GET", "/images/json", None).unwrap().json();
            let (images, kib) = (list.as_array().unwrap().len(), images_and_cache_kib(host));
            let is_level = images <= MAX_IMAGES && kib <= level + 6 * LAYER_KIB;
            is_level.then_some(()).ok_or(format!(
                "{}: {images} images, {kib} KiB after {level}",
                host.name
            ))
        });
    }
    assert_eq!(cached_id("s-app"), cached_id("mine"));
    assert_eq!(cached_id("s-app"), cached_id(&unsubmitted));
    // Older than the task history, so only its release has kept the image.
    skep(&format!("stack rollback s {}", count - 8));
    runs(&cluster, "s_app", &[count - 8; 5]);
}
