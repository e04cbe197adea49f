//! How problems are shown: failing services, their order and duration, webhook alerts, and hosts that cannot show the
//! swarm.

use std::fs::File;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::Value;
use skep_testkit::{ChildGuard, Host, Site, eventually, eventually_within};

use crate::dashboard::OwnPage;
use crate::dashboard::browser::Browser;
use crate::dashboard::team::{PASSWORD, add_user, log_in};

/// Keeps what it is sent, a line each.
const RECEIVER: &str = "
import http.server
class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers['content-length'])).decode(), flush=True)
        self.send_response(204)
        self.end_headers()
http.server.HTTPServer(('', 9000), Receiver).serve_forever()";

/// Services that cannot run, that end again and again, and that want too much memory.
pub fn services_that_fail(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    let said = manager.dir.join("messages");
    let receiver = manager
        .inside("python3")
        .args(["-c", RECEIVER])
        .stdout(File::create(&said).unwrap())
        .stderr(Stdio::null())
        .spawn();
    let _receiver = ChildGuard(receiver.unwrap());
    let future = "return import('/format.js').then((it) => it.timeAgo(Date.now() + 50 * 3600e3))";
    assert_eq!(browser.run(future, &[]), "in 2 days");
    browser.click("Alerts");
    browser.click("Edit webhook");
    browser.fill("webhook", &format!("http://{}:9000/", manager.address));
    browser.click("Save");
    browser.see("Alerts enabled.");
    browser.see("Alerts are sent to");
    browser.click("Overview");

    // Its load is looked at later.
    create(site, "web", &[], "sleep 1000");
    create(
        site,
        "short",
        &["--restart-delay", "1s"],
        "echo no room left; sleep 2; exit 3",
    );
    browser.see("short has failed");
    // A failure is not over as soon as the next task runs.
    eventually("it has failed again", || {
        let text = browser.text();
        assert!(text.contains("short has failed"), "{text}");
        text.contains(" times)").then_some(()).ok_or(text)
    });
    let ssd = ["--constraint", "node.labels.ssd==yes"];
    for number in 0..10 {
        create(site, &format!("placeless{number}"), &ssd, "sleep 1000");
    }
    browser.see("10 services are not running");
    browser.see("no node has node.labels.ssd==yes");
    browser.screenshot("wrong");
    browser.click("10 services are not running");
    browser.click("placeless7");
    browser.see("placeless7.1 no node has node.labels.ssd==yes");

    browser.click("Services");
    browser.click("short");
    browser.see("short.1 ended with exit code 3");
    browser.see("Last log lines");
    browser.see("no room left");
    browser.screenshot("failure");
    let hungry = ["--limit-memory", "8M", "--restart-condition", "none"];
    create(site, "hungry", &hungry, "exec tail /dev/zero");
    browser.click("Overview");
    browser.see("hungry has failed");
    browser.see("was killed: it exceeded its memory limit of 8 MB");

    let names: Vec<String> = (0..10).map(|number| format!("placeless{number}")).collect();
    let mut remove = vec!["service", "rm", "short", "hungry"];
    remove.extend(names.iter().map(String::as_str));
    manager.docker(&remove).ok();
    browser.see("No problems detected.");
    alerts(&said);
}

fn create(site: &Site, name: &str, flags: &[&str], script: &str) {
    let begin = ["service", "create", "--detach", "--quiet", "--name", name];
    let run = [&site.image, "sh", "-c", script];
    let made = site.cluster.hosts[0].docker(&[&begin, flags, &run].concat());
    assert_eq!(made.code, 0, "{}", made.stderr);
}

/// The webhook receives one alert for each problem, and one when it is resolved.
fn alerts(said: &std::path::Path) {
    let count = |text: &str, what: &str| text.matches(what).count();
    let text = eventually("the webhook hears that all is over", || {
        let text = std::fs::read_to_string(said).unwrap();
        let all = text
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let texts: Vec<String> = all
            .filter_map(|one| Some(one["text"].as_str()?.to_owned()))
            .collect();
        let text = texts.join("\n");
        text.contains("the problem of short is resolved")
            .then_some(text.clone())
            .ok_or(text)
    });
    assert_eq!(
        count(&text, "short has failed: ended with exit code 3"),
        1,
        "{text}"
    );
    assert_eq!(
        count(&text, "the problem of short is resolved"),
        1,
        "{text}"
    );
}

/// What each service and node uses, in lists and over time.
pub fn load(browser: &Browser, site: &Site) {
    let worker = &site.cluster.hosts[1];
    let web = site.cluster.hosts[0].api("GET", "/services/web", None);
    let web = web.unwrap().json()["ID"].as_str().unwrap().to_owned();
    // A node takes a reading every half minute, and two make the first data point.
    let timeout = Duration::from_secs(90);
    eventually_within(timeout, "a node knows the load of the service", || {
        let metrics = |host: &Host| {
            host.api("GET", "/system/figures?now=1", None)
                .unwrap()
                .json()
        };
        let all: Vec<Value> = site.cluster.hosts.iter().map(metrics).collect();
        let is_known = all
            .iter()
            .any(|metrics| metrics["services"].get(&web).is_some());
        is_known.then_some(()).ok_or(format!("{all:?}"))
    });
    browser.click("Services");
    eventually("the list has the load of a service", || {
        let cells = "return [...document.querySelectorAll('.row')].map((row) => row.textContent).join('\\n')";
        let rows = browser.run(cells, &[]);
        let rows = rows.as_str().unwrap_or_default();
        let web = rows.lines().find(|row| row.starts_with("web"));
        web.filter(|row| row.contains(" %") && row.contains("B"))
            .map(|_| ())
            .ok_or(rows.to_owned())
    });
    browser.click("Nodes");
    browser.click(&worker.name);
    browser.click("Host");
    browser.see("Last 24 hours");
    eventually("there are lines", || {
        let count = browser.run(
            "return document.querySelectorAll('.graph canvas').length",
            &[],
        );
        (count == 7).then_some(()).ok_or_else(|| browser.text())
    });
    browser.screenshot("load");
}

/// An image that its registry has got another one for.
pub fn newer_image(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    let image = site.image.replace(":1", ":moving");
    let docker = |arguments: &[&str]| {
        let done = manager.docker(arguments);
        assert_eq!(done.code, 0, "{arguments:?}: {}", done.stderr);
    };
    docker(&["tag", &site.image, &image]);
    docker(&["push", &image]);
    docker(&[
        "service", "create", "--quiet", "--detach", "--name", "moving", &image, "sleep", "1000",
    ]);
    docker(&["run", "--name", "change", &image, "touch", "/change"]);
    docker(&["commit", "change", &image]);
    docker(&["push", &image]);
    browser.click("Services");
    browser.click("moving");
    browser.see("A newer image is available.");
    browser.click("Update");
    browser.click("Update");
    browser.see("is being updated");
    eventually("the newest image is used", || {
        let text = browser.text();
        (!text.contains("A newer image is available."))
            .then_some(())
            .ok_or(text)
    });

    // A deployment after the lookup is not older than its answer.
    docker(&["commit", "--message", "again", "change", &image]);
    docker(&["push", &image]);
    docker(&[
        "service", "update", "--quiet", "--detach", "--image", &image, "moving",
    ]);
    let deployed = manager.docker(&[
        "service",
        "inspect",
        "-f",
        "{{.Spec.TaskTemplate.ContainerSpec.Image}}",
        "moving",
    ]);
    let (_, digest) = deployed.stdout.split_once('@').unwrap();
    browser.see(&digest[..19]);
    assert!(!browser.text().contains("A newer image is available."));
}

/// The service `web` is removed while a list that has it is on its way to the page. No other event tells of it.
pub fn a_late_answer(browser: &Browser, manager: &Host) {
    let hold = "
        const real = window.fetch;
        window.fetch = async (path, options) => {
            const answer = await real(path, options);
            if (path === '/api/services') await new Promise((go) => (window.letGo = go));
            return answer;
        };
        window.started = import('/watch.js').then((watch) => watch.start()).then(() => (window.fetch = real));";
    let has = "return import('/live.js').then(({swarm}) => [...swarm.services.values()].some((one) => one.Spec.Name === 'web'))";
    browser.run(hold, &[]);
    browser.until("the list is held up", "return typeof letGo", "function");
    manager.docker(&["service", "rm", "web"]).ok();
    browser.until("the removal is heard of", has, "false");
    browser.run("letGo(); return started.then(() => null)", &[]);
    browser.until("the service stays removed", has, "false");
}

/// The page of a team says which manager does not answer, and leads to the others.
pub fn a_manager_that_stops(browser: &Browser, manager: &Host, worker: &Host) {
    add_user(manager, "eve", "admin");
    manager.docker(&["node", "promote", &worker.name]).ok();
    eventually("there is a second manager", || {
        let path = format!("/nodes/{}", worker.name);
        let node = manager.api("GET", &path, None).unwrap().json();
        let status = &node["ManagerStatus"]["Reachability"];
        (status == "reachable")
            .then_some(())
            .ok_or(node.to_string())
    });
    let address = format!("https://{}:8443/", manager.address);
    eventually("the dashboard is served", || {
        let log = std::fs::read_to_string(manager.dir.join("daemon.log")).unwrap();
        log.contains("dashboard is served").then_some(()).ok_or(log)
    });
    browser.open(&address);
    log_in(browser, "eve", PASSWORD);
    // The page can name only the managers that it has heard of.
    browser.click("Nodes");
    browser.see(&worker.name);
    manager.signal(Signal::SIGKILL);
    browser.see(&format!("The manager {} is not responding.", manager.name));
    let link = "return [...document.querySelectorAll('.lost a')].map((one) => one.textContent + ' ' + one.href)[0]";
    let link = browser.run(link, &[]);
    let wanted = format!("{} https://{}:8443/", worker.name, worker.address);
    assert!(
        link.as_str().unwrap_or_default().starts_with(&wanted),
        "{link}"
    );
}

/// The page of a worker leads to the managers, whichever view a link names.
pub fn a_worker_shows_no_swarm(browser: &Browser, worker: &Host) {
    let page = OwnPage::start(worker, browser);
    browser.open(&page.link);
    browser.run("location.hash = '#/services'", &[]);
    browser.see("This node is a worker. Open the dashboard on a manager to see the swarm.");
}
