//! ufw decides about the published ports that its rules name.

use skep_net::{Net, NetConfig};

use super::{Neighbours, PUBLISHED, bridge, container, neighbours, publish};
use crate::support::{Server, ask, ask_in_vain, on_host, shell, soon};

const OTHER_ADDRESS: &str = "198.51.100.1:8080";

#[test]
fn a_rule_that_names_a_published_port_decides_as_for_any_program() {
    on_host(|dir| {
        let Neighbours { client, other } = neighbours();
        let etc = dir.join("etc");
        std::fs::create_dir_all(etc.join("ufw")).unwrap();
        let write = |name: &str, text: &str| std::fs::write(etc.join(name), text).unwrap();
        write("ufw/ufw.conf", "# ENABLED=no\nENABLED=yes\n");
        let mut config = NetConfig::new(dir, "fw");
        config.etc.clone_from(&etc);
        let net = Net::open(config).unwrap();
        net.ensure_bridge(&bridge("n1", "docker0", "172.17.0.1/16"))
            .unwrap();
        let _page = Server::tcp(&container(&net, "a", 2), "0.0.0.0:80", "a");
        publish(&net, "a", 2);
        let listed = || shell("nft list table ip skep-fw");
        // Like ufw, it writes the file and then changes the host's firewall.
        let change = |name: &str, text: &str| {
            let before = listed();
            write(name, text);
            shell("iptables -N ufw-user-input");
            shell("iptables -X ufw-user-input");
            assert!(soon(&true, || listed() != before), "{before}");
        };
        for (rules, is_open_to_client, is_open_to_other) in [
            // The container's port is not the published one.
            (&["deny any 80 0.0.0.0/0 any 0.0.0.0/0 in"][..], true, true),
            (
                &["allow tcp 8080 0.0.0.0/0 any 192.0.2.0/24 in"],
                true,
                false,
            ),
            (
                &[
                    "reject tcp 22,8000:8100 192.0.2.1 any 0.0.0.0/0 in",
                    "allow any any 0.0.0.0/0 any 0.0.0.0/0 in_lan1+",
                ],
                false,
                true,
            ),
            (
                &[
                    "allow tcp any 0.0.0.0/0 1024:65535 192.0.2.9 in",
                    "deny any 8080 0.0.0.0/0 any 0.0.0.0/0 in",
                ],
                true,
                false,
            ),
        ] {
            let lines = rules.iter().map(|rule| format!("### tuple ### {rule}\n"));
            change("ufw/user.rules", &String::from_iter(lines));
            for (from, address, is_open) in [
                (&client, PUBLISHED, is_open_to_client),
                (&other, OTHER_ADDRESS, is_open_to_other),
            ] {
                match is_open {
                    true => assert!(ask(from, address).starts_with("a "), "{rules:?}"),
                    false => ask_in_vain(from, address),
                }
            }
        }
        // Users save and load the whole rule set.
        let saved = dir.join("saved.nft");
        std::fs::write(&saved, listed()).unwrap();
        shell(&format!("nft --check -f {}", saved.display()));
        change("ufw/ufw.conf", "ENABLED=no\n");
        assert_eq!(ask(&other, OTHER_ADDRESS), "a 198.51.100.9");
    });
}
