//! Lasting errors and memory use become problems, and graphs survive a restart. It takes the shortest period, 3 minutes.

use std::time::Duration;

use serde_json::json;
use skep_testkit::eventually_within;

use super::app::{await_answer, clients, deploy, site, web};
use crate::command_line::{checked, skep};

const DEADLINE: Duration = Duration::from_secs(5 * 60);

#[test]
fn lasting_errors_are_a_problem_by_default_and_stay_in_the_graphs() {
    let mut site = site();
    let mut broken = web(&site, "500", "one");
    broken["deploy"]["labels"]["skep.alert.memory"] = json!("0.01%/3m");
    broken["deploy"]["labels"]["skep.alert.cpu"] = json!("900%/3m");
    broken["deploy"]["resources"] = json!({"limits": {"memory": "64M"}});
    deploy(&site, &broken, "").ok();
    let (manager, worker) = (&site.cluster.hosts[0], &site.cluster.hosts[3]);
    await_answer(worker, "one", "500");
    let load = clients(worker);
    let await_doctor = |text: &str, is_listed: bool| {
        eventually_within(
            DEADLINE,
            &format!("the doctor lists {text:?}: {is_listed}"),
            || {
                let printed = skep(manager, "swarm doctor").stdout;
                (printed.contains(text) == is_listed)
                    .then_some(())
                    .ok_or(printed)
            },
        );
    };
    await_doctor(
        "100% of its responses were 5xx, and its threshold skep.alert.errors is 10%/3m",
        true,
    );
    await_doctor("shop_web uses much memory", true);
    await_doctor("uses much CPU", false);
    let id = checked::docker(manager, "service inspect -f {{.ID}} shop_web");
    let traffic = manager.api("GET", "/traffic", None).unwrap().json();
    assert!(traffic[&id]["Errors"].as_f64() > Some(100.0), "{traffic}");
    checked::skep(manager, "service maintenance shop_web");
    await_doctor("answers with errors", false);
    drop(load);

    let worker = &mut site.cluster.hosts[3];
    worker.stop();
    worker.start().unwrap();
    skep_testkit::eventually("the graphs are read", || {
        let month = worker
            .api(
                "GET",
                &format!("/system/figures?service={id}&month=1"),
                None,
            )
            .unwrap()
            .json();
        let errors = month["errors"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|value| value.as_f64());
        (errors.sum::<f64>() > 1.0)
            .then_some(())
            .ok_or(month.to_string())
    });
}
