//! The mesh's rules in a task's namespace, and the task's own rules beside them.

use super::*;

const PUBLISHED: &str = "192.0.2.3:8080";

fn mesh_to_first_task(dir: &Path) -> Mesh {
    let mut m = mesh(dir);
    m.swarm.set_rotation("ing", "t1", false);
    m.swarm.apply();
    m
}

#[test]
fn a_task_may_translate_its_published_ports_and_opens_no_others_by_that() {
    on_host(|dir| {
        let m = mesh_to_first_task(dir);
        let (task, behind) = (&m.tasks[0], Namespace::new());
        task.run(|| {
            behind.cable("own0", &["10.9.0.1/24"], &["10.9.0.2/24"]);
            for name in ["ip_forward", "conf/all/rp_filter"] {
                std::fs::write(format!("/proc/sys/net/ipv4/{name}"), "1").unwrap();
            }
            shell("nft add table ip own");
            shell("nft add chain ip own pre { type nat hook prerouting priority -100 ; }");
            shell("nft add chain ip own post { type nat hook postrouting priority 100 ; }");
            shell("nft add rule ip own post oifname own0 masquerade");
        });
        let _private = Server::tcp(&behind, "0.0.0.0:80", "private");
        m.tasks[1].run(|| shell("ip route add 10.9.0.0/24 via 10.0.0.11"));
        ask_in_vain(&m.tasks[1], "10.9.0.2:80");
        for (server, action, answer) in [
            (task, "redirect to :7000", "own 192.0.2.50"),
            (&behind, "dnat to 10.9.0.2:7000", "own 10.9.0.1"),
        ] {
            let _tcp = Server::tcp(server, "0.0.0.0:7000", "own");
            let _udp = Server::udp(server, "0.0.0.0:7000", "own");
            let rule = format!("nft insert rule ip own pre meta l4proto {{ tcp, udp }} {action}");
            task.run(|| shell(&rule));
            assert_eq!(ask(&m.client, PUBLISHED), answer);
            assert_eq!(ask_udp(&m.client, PUBLISHED), answer);
            ask_in_vain(&m.tasks[1], "10.0.0.11:81");
        }
    });
}

#[test]
fn a_task_has_room_for_a_million_udp_flows_and_a_full_set_is_reported() {
    on_host(|dir| {
        let m = mesh_to_first_task(dir);
        let (task, net) = (&m.tasks[0], &m.swarm.nodes[0].net);
        assert_eq!(ask_udp(&m.client, PUBLISHED), "t0 192.0.2.50");
        assert!(net.warnings().is_empty());
        let set = task.run(|| shell("nft -t list set ip skep-task uflows"));
        assert!(set.contains("size 1048576"), "{set}");
        let file = dir.join("smaller.nft");
        std::fs::write(&file, set.replace("size 1048576", "size 1")).unwrap();
        task.run(|| shell(&format!("nft -f {}", file.display())));
        ask_udp_in_vain(&Namespace::current(), PUBLISHED);
        let container_id = "t0".to_owned();
        let full = BTreeSet::from([Warning::UdpFlowsFull { container_id }]);
        assert_eq!(soon(&full, || net.warnings()), full);
    });
}
