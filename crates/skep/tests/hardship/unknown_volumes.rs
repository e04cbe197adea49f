//! A container whose record is unreadable may use any volume.

use std::fs;

use serde_json::json;

use crate::hardship::{one_host, run};

#[test]
fn a_container_with_an_unreadable_record_keeps_volumes_until_it_is_removed() {
    let mut lab = one_host();
    let host = &mut lab.hosts[0];
    let id = run(host, "db", json!({"Binds": ["rows:/data"]}));
    host.kill();
    let record = format!("containers/{id}/container.json");
    fs::write(host.data_root().join(record), "{").unwrap();
    host.start().unwrap();
    host.docker(&["volume", "prune", "--all", "--force"]).ok();
    let refusal = host.docker(&["volume", "rm", "rows"]).refused();
    assert!(refusal.contains(&id), "{refusal}");
    host.docker(&["rm", "--force", &id]).ok();
    host.docker(&["volume", "rm", "rows"]).ok();
}
