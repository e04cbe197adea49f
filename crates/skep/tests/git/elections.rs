//! Commands for a stack that follows Git wait for an election instead of failing.

use super::Forge;
use crate::command_line::checked;
use crate::operations::{assert_has, await_text};

#[test]
fn commands_succeed_directly_after_the_leader_was_killed() {
    let mut forge = Forge::start();
    let repository = forge.shop(false);
    let deploy = format!("stack deploy --git {}#main:deploy shop", repository.https);
    let cluster = &mut forge.site.cluster;
    for command in [&deploy, "stack pause shop", "stack resume shop"] {
        let leader = cluster.leader().unwrap();
        cluster.hosts[leader].kill();
        checked::skep(&cluster.hosts[(leader + 1) % 3], command);
        cluster.hosts[leader].start().unwrap();
        await_text(&cluster.hosts[0], "skep node ls | grep -c Reachable", "2");
    }
    forge.await_page("one");
    let history = checked::skep(forge.manager(), "stack history shop");
    assert_has(&history, "deployed, release 1");
}
