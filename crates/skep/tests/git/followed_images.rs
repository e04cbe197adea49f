//! Services with the label `skep.follow`.

use serde_json::json;
use skep_testkit::{Cluster, TestCluster as _};

use super::{PROGRAM, publish, release_count, versioned, write_stack};
use crate::command_line::checked;
use crate::operations::{assert_has, await_text, sh};

const DEPLOY: &str = "skep stack deploy --detach=false -c stack.yml shop";
const HISTORY: &str = "skep stack history shop";

#[test]
fn a_range_takes_the_highest_tag_of_its_form_and_a_failed_image_is_not_repeated() {
    let site = Cluster::standard().with_busybox(PROGRAM).unwrap();
    let manager = &site.cluster.hosts[0];
    let mut web = versioned(&publish(&site, "app:17.2-alpine", "first"));
    web["deploy"]["labels"] = json!({"skep.follow": "18.x", "skep.follow.every": "5s"});
    write_stack(manager, &json!({"services": {"web": web}}));
    assert_has(&sh(manager, DEPLOY).refused(), "does not match the tag");
    web["deploy"]["labels"]["skep.follow"] = json!("17.x");
    write_stack(manager, &json!({"services": {"web": web}}));
    sh(manager, DEPLOY).ok();
    await_text(manager, HISTORY, "shop_web follows 17.x: up to date");

    for tag in ["18.0-alpine", "17.11", "17.10-alpine"] {
        publish(&site, &format!("app:{tag}"), tag);
    }
    await_text(manager, "skep service logs shop_web", "17.10-alpine");
    await_text(manager, "skep stack history shop | grep ^2", "succeeded");
    let image = || {
        checked::skep(
            manager,
            "service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} shop_web",
        )
    };
    let followed = image();
    sh(manager, DEPLOY).ok();
    assert_eq!(image(), followed);

    let releases = release_count(manager, "shop");
    publish(&site, "app:17.12-alpine", "bad");
    await_text(
        manager,
        "skep swarm doctor",
        "shop_web does not get its new images",
    );
    await_text(
        manager,
        "skep stack history shop | grep rollback",
        "succeeded",
    );
    assert_eq!(image(), followed);
    publish(&site, "app:17.13-alpine", "fixed");
    await_text(manager, "skep service logs shop_web", "fixed");
    assert_eq!(release_count(manager, "shop"), releases + 3);
}

#[test]
fn a_new_digest_waits_from_when_it_was_first_seen_and_a_rollback_pauses() {
    let mut site = Cluster::standard().with_busybox(PROGRAM).unwrap();
    let mut web = versioned(&publish(&site, "app:stable", "first"));
    web["deploy"]["labels"] =
        json!({"skep.follow": "tag", "skep.follow.every": "5s", "skep.follow.after": "25s"});
    write_stack(&site.cluster.hosts[0], &json!({"services": {"web": web}}));
    sh(&site.cluster.hosts[0], DEPLOY).ok();
    publish(&site, "app:stable", "second");
    let pulls = site.registry.pulls().unwrap();
    await_text(&site.cluster.hosts[0], HISTORY, "waits for");
    assert_eq!(site.registry.pulls().unwrap(), pulls);
    assert_eq!(release_count(&site.cluster.hosts[0], "shop"), 1);
    crate::operations::change_leader(&mut site.cluster);
    let manager = &site.cluster.hosts[0];
    await_text(manager, "skep stack history shop | grep ^2", "succeeded");
    await_text(manager, "skep service logs shop_web", "second");

    checked::skep(manager, "stack rollback shop");
    await_text(manager, HISTORY, "is not deployed again");
    assert_has(&sh(manager, HISTORY).ok(), "by a rollback");
}
