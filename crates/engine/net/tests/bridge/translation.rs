//! Ports that the kernel translates, and those that the daemon relays.

use super::*;

#[test]
fn ipv6_is_published_and_masqueraded_too() {
    on_host(|dir| {
        let client = Namespace::new();
        client.cable("eth0", &["fd99::1/64"], &["fd99::9/64"]);
        let net = open(dir, "t8");
        let spec = bridge("n1", "br-one", &["172.18.0.1/16", "fd18::1/64"]);
        net.ensure_bridge(&spec).unwrap();
        let path = net.create_netns("a").unwrap();
        let addresses = ["172.18.0.2/16", "fd18::2/64"];
        net.attach(&endpoint("a", "n1", &addresses, &["172.18.0.1", "fd18::1"]))
            .unwrap();
        let a = Namespace::at(&path);
        let _server = Server::tcp(&a, "[::]:80", "a");
        let ports = publish(
            &net,
            "a",
            "",
            8080,
            Protocol::Tcp,
            &["172.18.0.2", "fd18::2"],
        );
        assert_eq!(ports.len(), 2);
        assert_eq!(ask(&client, "[fd99::1]:8080"), "a fd99::9");
        let host = Namespace::current();
        assert_eq!(ask(&host, "[fd99::1]:8080"), "a fd99::1");
        let _outside = Server::tcp(&client, "[::]:80", "client");
        assert_eq!(ask(&a, "[fd99::9]:80"), "client fd99::1");
    });
}

#[test]
fn what_the_kernel_cannot_translate_is_relayed() {
    on_host(|dir| {
        let client = Namespace::new();
        client.cable("eth0", &["fd99::1/64", "fd99::2/64"], &["fd99::9/64"]);
        let net = open(dir, "t14");
        let spec = bridge("n1", "br-one", &["172.18.0.1/16", "fd18::1/64"]);
        net.ensure_bridge(&spec).unwrap();
        let a = container(&net, "a", "n1", "172.18.0.2/16", "172.18.0.1");
        let _tcp = Server::tcp(&a, "0.0.0.0:80", "a");
        let _udp = Server::udp(&a, "0.0.0.0:80", "a");
        let host = Namespace::current();
        for protocol in [Protocol::Tcp, Protocol::Udp] {
            let owner = format!("a-{protocol}");
            let ports = publish(&net, &owner, "", 8080, protocol, &["172.18.0.2"]);
            let hosts: Vec<String> = ports.iter().map(|p| p.host_ip.to_string()).collect();
            assert_eq!(hosts, ["0.0.0.0", "::"]);
        }
        for to in [
            "127.0.0.1:8080",
            "[::1]:8080",
            "[fd99::1]:8080",
            "[fd99::2]:8080",
        ] {
            assert_eq!(ask(&host, to), "a 172.18.0.1", "{to}");
            assert_eq!(ask_udp(&host, to), "a 172.18.0.1", "{to}");
        }
        for to in ["[fd99::1]:8080", "[fd99::2]:8080"] {
            assert_eq!(ask(&client, to), "a 172.18.0.1");
            assert_eq!(ask_udp(&client, to), "a 172.18.0.1");
        }
        // Its port is free as soon as it is taken back, also after connections.
        for _ in 0..3 {
            net.unpublish("a-tcp").unwrap();
            ask_refused(&host, "[::1]:8080");
            publish(&net, "a-tcp", "::", 8080, Protocol::Tcp, &["172.18.0.2"]);
            assert_eq!(ask(&host, "[::1]:8080"), "a 172.18.0.1");
        }
        net.unpublish("a-tcp").unwrap();
        // A container with both families is translated to, but for ::1.
        let path = net.create_netns("b").unwrap();
        let addresses = ["172.18.0.3/16", "fd18::3/64"];
        net.attach(&endpoint("b", "n1", &addresses, &["172.18.0.1", "fd18::1"]))
            .unwrap();
        let b = Namespace::at(&path);
        let _b = Server::tcp(&b, "[::]:80", "b");
        let to = ["172.18.0.3", "fd18::3"];
        publish(&net, "b", "", 8080, Protocol::Tcp, &to);
        assert_eq!(ask(&client, "[fd99::1]:8080"), "b fd99::9");
        assert_eq!(ask(&host, "[::1]:8080"), "b fd18::1");
        publish(&net, "b", "::1", 8081, Protocol::Tcp, &to);
        assert_eq!(ask(&host, "[::1]:8081"), "b fd18::1");
        ask_refused(&client, "[fd99::1]:8081");
        net.remove_netns("b").unwrap();
        ask_refused(&host, "[::1]:8081");
    });
}

/// The checksum of SCTP (CRC32c), as it lies in a packet.
fn crc32c(data: &[u8]) -> [u8; 4] {
    let bit = |crc: u32, _| (crc >> 1) ^ (0x82f6_3b78 & (crc & 1).wrapping_neg());
    let byte = |crc: u32, byte: &u8| (0..8).fold(crc ^ u32::from(*byte), bit);
    (!data.iter().fold(!0, byte)).to_le_bytes()
}

/// The first packet of an SCTP association: ports, tag, checksum, and an INIT chunk.
fn sctp_init(from: u16, to: u16) -> Vec<u8> {
    let mut packet = [from.to_be_bytes(), to.to_be_bytes()].concat();
    packet.extend([0; 8]);
    packet.extend([
        1, 0, 0, 20, 0, 0, 0, 7, 0, 0, 0x80, 0, 0, 1, 0, 1, 0, 0, 0, 9,
    ]);
    let sum = crc32c(&packet);
    packet[8..12].copy_from_slice(&sum);
    packet
}

#[test]
fn sctp_is_translated_also_by_a_kernel_that_does_not_speak_it() {
    on_host(|dir| {
        let client = Namespace::new();
        client.cable("eth0", &["192.0.2.1/24"], &["192.0.2.9/24"]);
        let net = open(dir, "t15");
        net.ensure_bridge(&bridge("n1", "docker0", &["172.17.0.1/16"]))
            .unwrap();
        let a = container(&net, "a", "n1", "172.17.0.2/16", "172.17.0.1");
        let ports = publish(&net, "a", "", 1234, Protocol::Sctp, &["172.17.0.2"]);
        assert_eq!(ports.len(), 1);
        let raw = || {
            let sctp = Some(socket2::Protocol::from(132));
            let kind = socket2::Type::from(libc::SOCK_RAW);
            socket2::Socket::new(socket2::Domain::IPV4, kind, sctp).unwrap()
        };
        let mut inside = a.run(raw);
        inside
            .set_read_timeout(Some(crate::support::ANSWER_TIMEOUT))
            .unwrap();
        let to: std::net::SocketAddr = "192.0.2.1:0".parse().unwrap();
        let packet = sctp_init(5000, 1234);
        client.run(|| raw().send_to(&packet, &to.into()).unwrap());
        let mut seen = [0; 128];
        let n = std::io::Read::read(&mut inside, &mut seen).unwrap();
        // After a header of IP without options.
        assert_eq!(seen[12..20], [192, 0, 2, 9, 172, 17, 0, 2]);
        assert_eq!(seen[20..n], sctp_init(5000, 80));
    });
}

#[test]
fn a_forward_policy_of_drop_does_not_stop_published_ports() {
    on_host(|dir| {
        shell("nft add table ip filter");
        shell(
            "nft add chain ip filter FORWARD { type filter hook forward priority 0 ; policy drop ; }",
        );
        let client = Namespace::new();
        client.cable("eth0", &["192.0.2.1/24"], &["192.0.2.9/24"]);
        let net = open(dir, "t9");
        net.ensure_bridge(&bridge("n1", "docker0", &["172.17.0.1/16"]))
            .unwrap();
        let a = container(&net, "a", "n1", "172.17.0.2/16", "172.17.0.1");
        let _server = Server::tcp(&a, "0.0.0.0:80", "a");
        publish(&net, "a", "", 8080, Protocol::Tcp, &["172.17.0.2"]);
        assert_eq!(ask(&client, "192.0.2.1:8080"), "a 192.0.2.9");
        assert!(net.warnings().is_empty());
        net.destroy().unwrap();
        assert!(!shell("nft list table ip filter").contains("docker0"));
    });
}
