use skep_middleware::table::Service;

use super::*;

/// The managers' state: these services have a route, at the port that their image exposes.
fn sites(services: &[&str]) -> FrontSites {
    let mut table = Table::default();
    let mut backends = BTreeMap::new();
    for service in services {
        let backend = FrontBackend {
            service_ids: vec![(*service).to_owned()],
            ..FrontBackend::default()
        };
        table
            .services
            .insert((*service).to_owned(), Service::default());
        backends.insert((*service).to_owned(), backend);
    }
    FrontSites {
        table: serde_json::to_string(&table).unwrap(),
        backends: backends.into_iter().collect(),
        network_id: "mesh".to_owned(),
    }
}

fn task(id: &str, service: &str, address: &str) -> TaskEndpoint {
    TaskEndpoint {
        task_id: id.to_owned(),
        service_id: service.to_owned(),
        addresses: vec![address.to_owned()],
        in_rotation: true,
        exposed_port: 8080,
        ..TaskEndpoint::default()
    }
}

fn message(network: NetworkEndpoints) -> EndpointsMessage {
    EndpointsMessage {
        networks: vec![NetworkEndpoints {
            network_id: "mesh".to_owned(),
            ..network
        }],
        ..EndpointsMessage::default()
    }
}

fn told(tables: &mut Tables) -> Vec<String> {
    let updates = tables.take_updates().into_iter();
    let told = updates.map(|update| match update {
        Update::Table(table) => {
            let services = table.services.iter();
            let services = services.map(|(name, service)| format!("{name} {:?}", service.tasks));
            format!("all {}", services.collect::<Vec<_>>().join(" "))
        }
        Update::Tasks { service, tasks } => format!("{service} {tasks:?}"),
        update => format!("{update:?}"),
    });
    told.collect()
}

#[test]
fn a_change_of_tasks_costs_what_it_changes() {
    let mut tables = Tables::default();
    assert_eq!(
        tables.set_sites(sites(&["a"])).unwrap().as_deref(),
        Some("mesh")
    );
    let whole = NetworkEndpoints {
        complete: true,
        set_tasks: vec![task("1", "a", "10.0.0.5"), task("2", "b", "10.0.0.6")],
        ..NetworkEndpoints::default()
    };
    tables.merge(&message(whole));
    assert_eq!(told(&mut tables), ["all a {10.0.0.5:8080}"]);
    let more = NetworkEndpoints {
        set_tasks: vec![task("3", "a", "10.0.0.7"), task("4", "b", "10.0.0.8")],
        removed_tasks: vec!["1".to_owned()],
        ..NetworkEndpoints::default()
    };
    tables.merge(&message(more));
    assert_eq!(told(&mut tables), ["a {10.0.0.7:8080}"]);
    assert_eq!(told(&mut tables), [""; 0]);
}

#[test]
fn a_service_that_gets_a_name_needs_its_tasks_told_again() {
    let mut tables = Tables::default();
    tables.set_sites(sites(&["a"])).unwrap();
    assert_eq!(tables.set_sites(sites(&["a"])).unwrap(), None);
    assert_eq!(
        tables.set_sites(sites(&["a", "b"])).unwrap().as_deref(),
        Some("mesh")
    );
    tables.load(&NetworkEndpoints {
        set_tasks: vec![task("2", "b", "10.0.0.6")],
        ..NetworkEndpoints::default()
    });
    assert_eq!(told(&mut tables), ["all a {} b {10.0.0.6:8080}"]);
    assert_eq!(tables.set_sites(sites(&["a"])).unwrap(), None);
    assert_eq!(told(&mut tables), ["all a {}"]);
}
