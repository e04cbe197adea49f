//! Creates the hosts and the web service, in the lab that the parent process reserved.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use serde_json::{Value, json};
use skep_lab::{Cluster, Host, LabLocation, within};

use super::dashboard::Page;
use super::guide::{self, Links};
use super::options::Options;
use super::{demo, image, names};

/// How long the page may take: on a small machine the image takes most of it.
const PAGE_TIMEOUT: Duration = Duration::from_secs(180);

pub(super) fn run(options: &Options, dir: &Path) -> Result<()> {
    // Without the parent process nothing would remove what is created here.
    nix::sys::prctl::set_pdeathsig(nix::sys::signal::Signal::SIGKILL)?;
    let program = std::env::current_exe().context("find this program's file")?;
    let cluster = Cluster::managers(options.managers)
        .workers(options.workers)
        .reachable_at(LabLocation::at(dir)?)
        .reporting(report)
        .start(&program)?;
    report("Loading the web page's image");
    let first = cluster.hosts.first().context("a cluster without hosts")?;
    // The others get it from there.
    image::import(first, &image::archive(&program)?)?;
    report(&format!("Starting {} tasks of it", options.replicas));
    create_service(first, options)?;
    await_tasks(first, options.replicas)?;
    report("Waiting for the page on every host");
    await_page(&cluster, options.port)?;
    if options.once {
        guide::print(&cluster, options.port, None);
        return Ok(());
    }
    let page = Page::open(first)?;
    let links = Links {
        name: names::open(first)?,
        dashboard: page.link(),
    };
    guide::print(&cluster, options.port, Some(&links));
    // Until the parent process ends this process.
    page.serve();
    Ok(())
}

fn report(step: &str) {
    println!("{step} ...");
}

fn create_service(host: &Host, options: &Options) -> Result<()> {
    let spec = json!({
        "Name": "web",
        "Labels": {skep_objects::HTTP_LABEL: format!("{}:{}", names::NAME, demo::PORT)},
        "TaskTemplate": {
            "ContainerSpec": {
                "Image": image::NAME,
                "Env": ["TASK={{.Task.Name}}", "NODE={{.Node.Hostname}}"],
            },
            "RestartPolicy": {"Condition": "any", "Delay": 500_000_000},
        },
        "Mode": {"Replicated": {"Replicas": options.replicas}},
        "UpdateConfig": {"Parallelism": 1, "Order": "start-first"},
        "EndpointSpec": {"Ports": [{
            "Protocol": "tcp", "TargetPort": demo::PORT, "PublishedPort": options.port, "PublishMode": "ingress",
        }]},
    });
    let answer = host.api("POST", "/services/create", Some(&spec))?;
    if answer.status != 201 {
        bail!("create the web service: {}", answer.text());
    }
    Ok(())
}

fn await_tasks(first: &Host, wanted: u64) -> Result<()> {
    let late = within(PAGE_TIMEOUT, "all tasks of the web service run", || {
        let answer = first
            .api("GET", "/services?status=true", None)
            .map_err(|error| error.to_string())?;
        match answer.json().pointer("/0/ServiceStatus/RunningTasks") {
            Some(running) if *running == json!(wanted) => Ok(()),
            running => Err(format!("{} do", running.unwrap_or(&Value::Null))),
        }
    });
    late.with_context(|| format!("the tasks are:\n{}", tasks(first)))
}

/// Every task with its state, and what went wrong with it.
fn tasks(first: &Host) -> String {
    let answer = first.api("GET", "/tasks", None).map(|answer| answer.json());
    let Ok(Value::Array(tasks)) = answer else {
        return "not known".to_owned();
    };
    let line = |task: &Value| {
        let status = &task["Status"];
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (state, error) = (text(&status["State"]), text(&status["Err"]));
        format!("  web.{} {state} {error}", task["Slot"])
            .trim_end()
            .to_owned()
    };
    tasks.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn await_page(cluster: &Cluster, port: u16) -> Result<()> {
    for host in &cluster.hosts {
        let address = SocketAddr::from((host.address, port));
        within(
            PAGE_TIMEOUT,
            &format!("{} answers with the page", host.name),
            || match skep_lab::get(address, "/") {
                Ok(answer) if answer.status == 200 => Ok(()),
                Ok(answer) => Err(answer.text()),
                Err(error) => Err(error.to_string()),
            },
        )?;
    }
    Ok(())
}
