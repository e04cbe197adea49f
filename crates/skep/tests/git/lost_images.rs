//! A stack that follows Git gets its images back when their only node is lost.

use super::Forge;
use crate::command_line::checked;
use crate::operations::{assert_has, await_text};

/// Deploys a stack, and ends the leader, which has the only copy of its image. Returns a manager that runs.
fn lose_image(forge: &mut Forge) -> usize {
    let repository = forge.shop(false);
    let leader = forge.site.cluster.leader().unwrap();
    let survivor = (leader + 1) % 3;
    let hosts = &forge.site.cluster.hosts;
    let set_others = |availability: &str| {
        for other in hosts.iter().filter(|host| host.name != hosts[leader].name) {
            let update = format!("node update --availability {availability} {}", other.name);
            checked::skep(&hosts[survivor], &update);
        }
    };
    // Paused nodes get neither a task nor a second copy.
    set_others("pause");
    let deploy = format!("stack deploy --git {}#main:deploy shop", repository.https);
    checked::skep(&hosts[survivor], &deploy);
    forge.site.cluster.hosts[leader].lose_power();
    let hosts = &forge.site.cluster.hosts;
    await_text(&hosts[survivor], "skep node ls", "Down");
    checked::skep(
        &hosts[survivor],
        &format!("node update --availability active {}", hosts[4].name),
    );
    survivor
}

#[test]
fn a_lost_image_is_built_again_without_a_command() {
    let mut forge = Forge::start();
    let survivor = lose_image(&mut forge);
    let manager = &forge.site.cluster.hosts[survivor];
    await_text(manager, "skep stack history shop", "deployed, release 2");
    forge.await_page("one");
    let said = checked::skep(manager, "stack sync shop");
    assert_has(&said, "changes nothing");
}
