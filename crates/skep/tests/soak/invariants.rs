//! Safety, liveness and honesty, as clients can observe them.

use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime};

use serde_json::Value;
use skep_testkit::database::{self, VOLUME};
use skep_testkit::eventually_within;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::soak::local_data;
use crate::soak::probes::page_in;
use crate::soak::schedule::Client;
use crate::soak::site::{HOSTS, MANAGERS, Site, get};
use crate::soak::stack::{TRAEFIK_PORT, WEB};

const STACKS: [&str; 3] = ["shop", "plain", "project"];
const CONVERGENCE_DEADLINE: Duration = Duration::from_secs(120);
/// After this time of failures, the doctor has to know.
const HONESTY_DELAY: Duration = Duration::from_secs(10);
/// The volume's maximum replication lag, which is the default.
const MAX_LAG: Duration = Duration::from_secs(10);
const POLL_PAUSE: Duration = Duration::from_millis(300);

fn require(holds: bool, otherwise: impl FnOnce() -> String) -> Result<(), String> {
    holds.then_some(()).ok_or_else(otherwise)
}

fn rows(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Waits until everything works, without regard to the doctor.
pub fn await_service(site: &Site) {
    await_service_with(site, || {});
}

/// The same, and the doctor has to know of what fails meanwhile.
pub fn await_convergence(site: &Site) {
    let mut is_checked = false;
    await_service_with(site, || {
        is_checked = is_checked || check_honesty(site, 0, None)
    });
}

fn await_service_with(site: &Site, mut meanwhile: impl FnMut()) {
    let (since, wall) = (Instant::now(), SystemTime::now());
    eventually_within(CONVERGENCE_DEADLINE, "the swarm converges", || {
        std::thread::sleep(POLL_PAUSE);
        meanwhile();
        nodes_are_ready(site)?;
        releases_have_ended(site)?;
        tasks_run_one_image(site)?;
        pages_are_served(site, since)?;
        let has_row = site.writers.rows().last().is_some_and(|row| {
            row.sent > wall
                && row.acknowledged.elapsed().unwrap_or_default() < Duration::from_secs(2)
        });
        require(has_row, || "the database takes no row".to_owned())?;
        local_data::take_rows(site, wall)?;
        let status = database::status(site.host(0), VOLUME);
        require(status["Problem"].is_null(), || status.to_string())?;
        database::copy_in(&site.cluster, &status, "can take over").map(drop)
    });
}

fn nodes_are_ready(site: &Site) -> Result<(), String> {
    for manager in &site.cluster.hosts[..MANAGERS] {
        let nodes = get(manager, "/nodes")?;
        let ready = rows(&nodes).filter(|node| node["Status"]["State"] == "ready");
        let managers = rows(&nodes).filter(|node| !node["ManagerStatus"].is_null());
        let reachable = managers.map(|node| node["ManagerStatus"]["Reachability"] == "reachable");
        let is_whole = ready.count() == HOSTS && reachable.eq([true; MANAGERS]);
        require(is_whole, || manager.docker(&["node", "ls"]).stdout)?;
    }
    Ok(())
}

/// The next step's update or rollback would fail a release that still monitors its tasks.
fn releases_have_ended(site: &Site) -> Result<(), String> {
    STACKS.into_iter().try_for_each(|stack| {
        let all = get(site.host(0), &format!("/stacks/{stack}/releases"))?;
        require(all[0]["State"] != "running", || all[0].to_string())
    })
}

/// By the containers on all hosts, and not by what the managers believe.
fn tasks_run_one_image(site: &Site) -> Result<(), String> {
    let update = get(site.host(0), &format!("/services/{WEB}"))?["UpdateStatus"].clone();
    let is_over = update["State"]
        .as_str()
        .is_none_or(|it| it.ends_with("completed"));
    require(is_over, || update.to_string())?;
    let mut found = Vec::new();
    for host in &site.cluster.hosts {
        let containers = get(host, "/containers/json")?;
        let own =
            rows(&containers).filter(|it| it["Labels"]["com.docker.swarm.service.name"] == WEB);
        found.extend(own.map(|it| (&host.name, it["ImageID"].clone(), it["Status"].to_string())));
    }
    let is_right = found.len() as u64 == site.stack.replicas
        && found
            .iter()
            .all(|it| it.1 == found[0].1 && it.2.contains("(healthy)"));
    require(is_right, || format!("the containers of {WEB}: {found:?}"))
}

fn pages_are_served(site: &Site, since: Instant) -> Result<(), String> {
    let page = site.stack.build.to_string();
    for path in site.probes.paths() {
        let (begun, answer) = path.last;
        let is_right = begun > since && answer.as_ref() == Ok(&page);
        require(is_right, || {
            format!("{}: {answer:?}, and not {page:?}", path.name)
        })?;
    }
    let (first, domain) = (site.host(0).address, format!("build{page}.test"));
    let answer = page_in(&site.peers.namespace, first, TRAEFIK_PORT, &domain);
    require(answer.as_ref().ok() == Some(&page), || {
        format!("Traefik: {answer:?}")
    })?;
    let answer = page_at_service_address(site)?;
    require(answer == page, || {
        format!("the service address: {answer:?}")
    })
}

/// Traefik's container, which can only run on the first host.
pub fn traefik(site: &Site) -> Result<Value, String> {
    let containers = get(site.host(0), "/containers/json")?;
    let is_it = |it: &&Value| it["Labels"]["com.docker.swarm.service.name"] == "shop_traefik";
    let id = rows(&containers)
        .find(is_it)
        .and_then(|it| it["Id"].as_str());
    get(
        site.host(0),
        &format!("/containers/{}/json", id.ok_or("Traefik does not run")?),
    )
}

fn page_at_service_address(site: &Site) -> Result<String, String> {
    let service = get(site.host(0), &format!("/services/{WEB}"))?;
    let network = get(site.host(0), "/networks/shop_default")?;
    let vip = rows(&service["Endpoint"]["VirtualIPs"]).find(|it| it["NetworkID"] == network["Id"]);
    let address = vip.and_then(|it| it["Addr"].as_str()?.split('/').next()?.parse().ok());
    let namespace = format!("/proc/{}/ns/net", traefik(site)?["State"]["Pid"]);
    page_in(
        namespace.as_ref(),
        address.ok_or("no service address")?,
        80,
        WEB,
    )
    .map_err(|error| error.to_string())
}

/// The probes that have failed for long, each with the time since when.
fn failing(site: &Site) -> BTreeSet<(String, Duration)> {
    let paths = site.probes.paths().into_iter();
    let mut all: BTreeSet<_> = paths
        .filter_map(|it| Some((it.name, it.failing_since?.elapsed())))
        .collect();
    let last_row = site.writers.rows().last().map(|row| row.acknowledged);
    all.extend(last_row.map(|at| ("database".to_owned(), at.elapsed().unwrap_or_default())));
    all.retain(|(_, duration)| *duration >= HONESTY_DELAY);
    all
}

/// If a probe has failed for long, and still does after the doctor has run at `manager`, the doctor must have failed
/// and named the host with the fault. Returns whether there was such a probe.
pub fn check_honesty(site: &Site, manager: usize, faulty: Option<usize>) -> bool {
    let before = failing(site);
    if before.is_empty() {
        return false;
    }
    let doctor = site.host(manager).skep(&["swarm", "doctor"]);
    let mut after = failing(site);
    after.retain(|(name, _)| before.iter().any(|it| it.0 == *name));
    let is_named = faulty.map(|index| site.host(index)).is_none_or(|host| {
        doctor.stdout.contains(&host.name) || doctor.stdout.contains(&host.address.to_string())
    });
    assert!(
        after.is_empty() || doctor.code != 0 && is_named,
        "{after:.0?} fail, and the doctor says:\n{}{}",
        doctor.stdout,
        doctor.stderr
    );
    !after.is_empty()
}

pub fn await_quiet_doctor(site: &Site) {
    eventually_within(CONVERGENCE_DEADLINE, "the doctor finds no problem", || {
        let doctor = site.host(1).skep(&["swarm", "doctor"]);
        require(doctor.code == 0, || doctor.stdout + &doctor.stderr)
    });
}

/// `fault` is when the last step began, if it was a fault. Only then may an asynchronous volume lose rows.
pub fn check_safety(site: &mut Site, fault: Option<SystemTime>) {
    assert_eq!(site.probes.late_calls(), [""; 0], "API calls took too long");
    let acknowledged = site.probes.acknowledged();
    for manager in &site.cluster.hosts[..MANAGERS] {
        let configs = get(manager, "/configs").unwrap();
        let names: BTreeSet<&str> = rows(&configs)
            .filter_map(|it| it["Spec"]["Name"].as_str())
            .collect();
        let lost = acknowledged
            .iter()
            .find(|name| !names.contains(name.as_str()));
        assert_eq!(lost, None, "{} lacks an acknowledged change", manager.name);
    }

    local_data::check_rows(site);
    assert!(
        !site.writers.saw_two_at_once(),
        "two databases took rows at once"
    );
    let mut gone = site.writers.rows();
    let there = database::checked_rows(site.host(gone.last().unwrap().host)).unwrap();
    gone.retain(|row| !there.contains(&row.id) && !site.lost_rows.contains(&row.id));
    let Some(first) = gone.first() else { return };
    let status = database::status(site.host(0), VOLUME);
    let moment = status["Takeover"]["Moment"].as_str();
    let snapshot = moment.map(|it| SystemTime::from(OffsetDateTime::parse(it, &Rfc3339).unwrap()));
    let is_allowed = fault.zip(snapshot).is_some_and(|(fault, snapshot)| {
        snapshot + MAX_LAG >= fault && first.acknowledged >= snapshot
    });
    assert!(
        is_allowed && !site.stack.is_synchronous,
        "{} rows are lost, from {first:?}: {status}",
        gone.len()
    );
    eprintln!("  a failover has cost {} rows", gone.len());
    site.lost_rows.extend(gone.iter().map(|row| row.id));
}

/// The ids of the tasks that are to run.
pub fn task_ids(site: &Site) -> BTreeSet<String> {
    let ids = STACKS.map(|stack| {
        let line = format!("stack ps -q --filter desired-state=running {stack}");
        site.run(Client::Skep(0), &line).ok()
    });
    ids.join("\n").lines().map(str::to_owned).collect()
}
