//! What the names of a network lead to.

use skep_objects::skep_v1::{NetworkEndpoints, ServiceEndpoint, TaskEndpoint};

use super::*;

fn names(mode: ResolutionMode, vips: &[&str]) -> NetworkNames {
    let mut change = NetworkEndpoints::default();
    let service = ServiceEndpoint {
        service_id: "s1".into(),
        name: "Web".into(),
        virtual_ips: vips.iter().map(|v| (*v).into()).collect(),
        mode: mode as i32,
        ..ServiceEndpoint::default()
    };
    change.set_services.push(service);
    for (n, in_rotation) in [(3, true), (4, true), (5, false)] {
        let task = TaskEndpoint {
            task_id: format!("t{n}"),
            service_id: "s1".into(),
            name: format!("Web.{n}.t{n}"),
            addresses: vec![format!("10.0.1.{n}")],
            aliases: vec!["www".into()],
            in_rotation,
            ..TaskEndpoint::default()
        };
        change.set_tasks.push(task);
    }
    let mut table = NetworkTable::default();
    let changed = table.merge(&change);
    let mut names = NetworkNames::new("Net");
    for id in &changed.named_services {
        names.sync_service(&table, id);
    }
    for id in &changed.named_tasks {
        names.sync_task(&table, id);
    }
    names
}

fn check(names: &NetworkNames, name: &str, expect: Option<&[&str]>) {
    let got = names
        .resolve(name)
        .map(|s| s.iter().map(ToString::to_string).collect::<Vec<_>>());
    let expect: Option<Vec<String>> = expect.map(|e| e.iter().map(|s| (*s).to_owned()).collect());
    assert_eq!(got, expect, "{name}");
}

#[test]
fn a_service_is_its_virtual_address_and_tasks_are_their_own() {
    let names = names(ResolutionMode::Vip, &["10.0.1.2"]);
    check(&names, "web", Some(&["10.0.1.2"]));
    check(&names, "www", Some(&["10.0.1.2"]));
    check(&names, "web.net", Some(&["10.0.1.2"]));
    check(&names, "tasks.web", Some(&["10.0.1.3", "10.0.1.4"]));
    check(&names, "tasks.www", Some(&["10.0.1.3", "10.0.1.4"]));
    check(&names, "web.3.t3", Some(&["10.0.1.3"]));
    check(&names, "web.5.t5", Some(&["10.0.1.5"]));
    check(&names, "web.other", None);
    check(&names, "net", None);
    check(&names, "", None);
    assert_eq!(names.reverse([10, 0, 1, 3].into()), Some("Web.3.t3.net"));
    assert_eq!(names.reverse([10, 0, 1, 2].into()), Some("Web.net"));
}

#[test]
fn a_round_robin_service_is_all_its_tasks_in_rotation() {
    let names = names(ResolutionMode::Dnsrr, &[]);
    check(&names, "web", Some(&["10.0.1.3", "10.0.1.4"]));
    check(&names, "tasks.web", Some(&["10.0.1.3", "10.0.1.4"]));
}

#[test]
fn a_container_on_a_local_network_is_found_by_each_of_its_names() {
    let mut names = NetworkNames::new("mynet");
    names.set_endpoint(
        "e",
        &["db".into(), "alias".into()],
        &[[172, 18, 0, 2].into()],
    );
    check(&names, "db", Some(&["172.18.0.2"]));
    check(&names, "alias.mynet", Some(&["172.18.0.2"]));
    assert_eq!(names.reverse([172, 18, 0, 2].into()), Some("db.mynet"));
}

#[test]
fn a_container_elsewhere_is_found_by_each_of_its_names() {
    let container = TaskEndpoint {
        task_id: "t9".into(),
        name: "db".into(),
        addresses: vec!["10.0.1.9".into()],
        aliases: vec!["store".into(), "0123456789ab".into()],
        ..TaskEndpoint::default()
    };
    let mut table = NetworkTable::default();
    table.merge(&NetworkEndpoints {
        set_tasks: vec![container],
        ..NetworkEndpoints::default()
    });
    let mut names = NetworkNames::new("net");
    names.sync_task(&table, "t9");
    for name in ["db", "store", "0123456789ab", "db.net"] {
        check(&names, name, Some(&["10.0.1.9"]));
    }
    assert_eq!(names.reverse([10, 0, 1, 9].into()), Some("db.net"));
}

#[test]
fn an_owner_that_goes_takes_only_its_own_names() {
    let mut names = NetworkNames::new("mynet");
    let before = names.clone();
    names.set_endpoint("e", &["db".into()], &[[172, 18, 0, 2].into()]);
    names.set_endpoint(
        "f",
        &["db".into()],
        &[[172, 18, 0, 2].into(), [172, 18, 0, 3].into()],
    );
    names.remove_endpoint("f");
    check(&names, "db", Some(&["172.18.0.2"]));
    names.remove_endpoint("e");
    assert_eq!(names, before);
}

#[test]
fn a_starting_task_is_its_own_service_until_another_serves() {
    let mut change = NetworkEndpoints::default();
    change.set_services.push(ServiceEndpoint {
        service_id: "s1".into(),
        name: "web".into(),
        virtual_ips: vec!["10.0.1.2".into()],
        ..ServiceEndpoint::default()
    });
    let (mut table, mut names) = (NetworkTable::default(), NetworkNames::new("net"));
    for (n, is_starting) in [(3, true), (4, true), (4, false)] {
        change.set_tasks = vec![TaskEndpoint {
            task_id: format!("t{n}"),
            service_id: "s1".into(),
            addresses: vec![format!("10.0.1.{n}")],
            aliases: vec!["www".into()],
            is_starting,
            in_rotation: !is_starting,
            ..TaskEndpoint::default()
        }];
        table.merge(&change);
        names.sync_task(&table, &format!("t{n}"));
        let own = is_starting.then(|| vec![IpAddr::from([10, 0, 1, 3])]);
        for name in ["web", "www"] {
            assert_eq!(names.own_while_starting("t3", "", name), own);
            check(&names, name, Some(&["10.0.1.2"]));
        }
    }
}
