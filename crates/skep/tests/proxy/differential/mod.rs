//! Generated labels and requests get the same answers from skep as from Traefik and Caddy, which run in the same swarm.
//! `SKEP_SEED` generates others.

mod caddy;
mod traefik;
mod traefik_settings;
mod traefik_tcp;
mod traefik_unusual;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use skep_testkit::{Host, eventually};

use crate::proxy::requests::{Answer, Request, send_all};
use crate::proxy::setup::{in_task, skep};

/// A request from here comes through a trusted load balancer.
const BALANCER: &str = "127.0.0.2";
const HEADERS: [&str; 12] = [
    "location",
    "www-authenticate",
    "set-cookie",
    "strict-transport-security",
    "x-frame-options",
    "x-answer",
    "referrer-policy",
    "access-control-allow-origin",
    "access-control-allow-methods",
    "access-control-allow-credentials",
    "access-control-max-age",
    "access-control-expose-headers",
];

struct Generator(StdRng);

/// The labels of one domain, and requests to it.
struct Case {
    labels: Vec<String>,
    requests: Vec<Request>,
    /// What skep's error contains if it disables a route of this case.
    name: String,
}

impl Generator {
    fn new() -> Self {
        Self(StdRng::seed_from_u64(
            std::env::var("SKEP_SEED").map_or(47, |it| it.parse().unwrap()),
        ))
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        *items.choose(&mut self.0).unwrap()
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.pick(&Vec::from_iter(0..count)) == 0
    }
}

/// Runs a program of conda-forge as the service `peer` on this host.
fn start_peer(host: &Host, program: &str, options: &str, arguments: &str) {
    let path = skep_testkit::tool("conda/bin").join(program);
    let mount = format!(
        "type=bind,ro,src={},dst=/{program}",
        path.canonicalize().unwrap().display()
    );
    skep(
        host,
        &format!(
            "service create -d --name peer --network front --stop-signal KILL --constraint node.hostname=={} --mount {mount} {options} web /{program} {arguments}",
            host.name
        ),
    );
}

/// The answers of the peer, and those of skep.
fn ask(host: &Host, requests: &[Request]) -> [Vec<Answer>; 2] {
    [in_task(host, "peer", "curl"), host.inside("curl")].map(|curl| send_all(curl, requests))
}

fn await_status(host: &Host, requests: &[Request], status: u16) {
    eventually(&format!("both proxies answer {status}"), || {
        let statuses: Vec<u16> = ask(host, requests)
            .concat()
            .iter()
            .map(|it| it.status)
            .collect();
        statuses
            .iter()
            .all(|it| *it == status)
            .then_some(())
            .ok_or(format!("{statuses:?}"))
    });
}

/// The manual lists the paths that skep refuses because servers read them in different ways.
fn is_ambiguous(request: &Request, ours: &Answer) -> bool {
    let request = format!("{request:?}");
    ours.status == 400 && ["%2F", ";v"].iter().any(|it| request.contains(it))
}

/// `ready` are requests that succeed once all is served. `normalize` removes what may differ.
fn compare(host: &Host, cases: &[Case], ready: &[Request], normalize: fn(&mut Answer)) {
    await_status(host, ready, 200);
    let errors = host
        .docker(
            &[
                &["service", "ps", "--no-trunc", "--format={{.Error}}"],
                &crate::proxy::setup::words(&skep(host, "service ls -q"))[..],
            ]
            .concat(),
        )
        .ok();
    let sent: Vec<(&Case, &Request)> = cases
        .iter()
        .flat_map(|case| case.requests.iter().map(move |it| (case, it)))
        .collect();
    let requests: Vec<Request> = sent.iter().map(|(_, it)| Request::clone(it)).collect();
    let ours = send_all(host.inside("curl"), &requests);
    // The peer would count a request that skep refuses against a rate limit, and answer a later one differently.
    let routed: Vec<_> = sent
        .iter()
        .zip(ours)
        .filter(|((_, request), ours)| !is_ambiguous(request, ours))
        .collect();
    let requests: Vec<Request> = routed
        .iter()
        .map(|((_, it), _)| Request::clone(it))
        .collect();
    let theirs = send_all(in_task(host, "peer", "curl"), &requests);
    let (mut differences, mut served, mut excused) = (Vec::new(), 0, sent.len() - routed.len());
    for (((case, request), mut ours), mut theirs) in routed.into_iter().zip(theirs) {
        for answer in [&mut theirs, &mut ours] {
            answer
                .headers
                .retain(|name, _| HEADERS.contains(&name.as_str()));
            normalize(answer);
        }
        match () {
            () if ours == theirs => served += usize::from(ours.status == 200),
            () if ours.status == 404 && errors.contains(&case.name) => excused += 1,
            () => differences.push(format!(
                "{}\n{request:?}\npeer: {theirs:?}\nskep: {ours:?}",
                case.labels.join("\n")
            )),
        }
    }
    differences.sort_by_key(String::len);
    assert!(
        differences.is_empty(),
        "{} of {} differ:\n\n{}",
        differences.len(),
        sent.len(),
        differences[..differences.len().min(200)].join("\n\n")
    );
    assert!(
        served > sent.len() / 5 && excused < sent.len() / 10,
        "of {}: {served} served, {excused} refused by skep only",
        sent.len()
    );
}
