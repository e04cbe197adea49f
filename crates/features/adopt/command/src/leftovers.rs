//! Removes the bridges and iptables rules that dockerd leaves behind when it stops. They would block the subnets of
//! migrated networks and the traffic of skep's containers. The administrator's rules are kept.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::IpAddr;
use std::process::{Command, Stdio};

use skep_files::FileError;
use skep_netlink::NetlinkError;
use skep_netlink::nft::{Family, NftSocket, Table, Transaction};
use skep_netlink::route::RouteSocket;

use crate::error::{AdoptError, Result};

/// The administrator's own chain.
const USER: &str = "DOCKER-USER";
/// The table that dockerd 29 can write instead of iptables' rules.
const OWN_TABLE: &str = "docker-bridges";
/// Targets of dockerd's rules in chains that are not its own.
const TARGETS: [&str; 4] = ["ACCEPT", "DROP", "MASQUERADE", "RETURN"];
/// The suffix of the rules of [`open`]. The condition matches every forwarded packet. skep's daemon does not rely on a
/// rule with such a condition, and so writes its own beside them.
const PASSAGE: [&str; 7] = ["-m", "addrtype", "!", "--dst-type", "LOCAL", "-j", "ACCEPT"];

/// Removes these bridges, and all of dockerd's rules. Those of [`open`] stay.
pub(crate) fn remove(bridges: &[String]) -> Result<()> {
    let failed = |error: NetlinkError| AdoptError::Api {
        request: "remove Docker's bridges".to_owned(),
        why: error.to_string(),
    };
    let mut route = RouteSocket::open().map_err(failed)?;
    let links = route.links().map_err(failed)?;
    for bridge in links.iter().filter(|link| bridges.contains(&link.name)) {
        // A bridge that still has a port is in use by something else.
        if !links.iter().any(|link| link.master == Some(bridge.index)) {
            route.delete_link(&bridge.name).map_err(failed)?;
        }
    }
    change(|saved| removal(saved, bridges))?;
    let mut nft = NftSocket::open().map_err(failed)?;
    for family in own_tables(&mut nft) {
        let mut rules = Transaction::new();
        rules.delete_table(&Table::new(family, OWN_TABLE));
        nft.commit(rules).map_err(failed)?;
    }
    Ok(())
}

/// Lets all packets of these bridges pass dockerd's filter, which does not know the ports of skep's containers. skep's
/// own tables still apply.
pub(crate) fn open(bridges: &[String]) -> Result<()> {
    change(|saved| passage(saved, bridges))
}

/// Reverts [`open`], once skep's daemon has its own rules or before dockerd gets the host back.
pub(crate) fn close(bridges: &[String]) -> Result<()> {
    change(|saved| without(saved, |_, rule| is_passage(rule, bridges)))
}

/// Removes dockerd's rules for containers with these addresses, which have other ports or none from now on.
pub(crate) fn forget(addresses: &[IpAddr]) -> Result<()> {
    change(|saved| stale(saved, addresses))
}

/// Whether dockerd's rules are iptables' own, which can be removed one by one.
pub(crate) fn are_in_iptables() -> bool {
    NftSocket::open().is_ok_and(|mut nft| own_tables(&mut nft).is_empty())
}

fn own_tables(nft: &mut NftSocket) -> Vec<Family> {
    let mut families = vec![Family::Ip, Family::Ip6];
    families.retain(|family| {
        let tables = nft.tables(*family);
        tables.is_ok_and(|all| all.iter().any(|name| name == OWN_TABLE))
    });
    families
}

/// Changes the tables of both families.
fn change(changes: impl Fn(&str) -> String) -> Result<()> {
    let programs = ["iptables", "ip6tables"];
    programs.into_iter().try_for_each(|it| clean(it, &changes))
}

/// Changes all tables of one family, each at once.
fn clean(program: &str, changes: &dyn Fn(&str) -> String) -> Result<()> {
    let save = Command::new(format!("{program}-save")).output();
    // Without the program dockerd wrote no rules.
    let Ok(save) = save else { return Ok(()) };
    let changes = changes(&String::from_utf8_lossy(&save.stdout));
    if changes.is_empty() {
        return Ok(());
    }
    let restore = format!("{program}-restore");
    let failed = || FileError::on("start", restore.clone());
    let mut child = Command::new(&restore)
        .args(["--noflush", "--wait"])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(failed())?;
    if let Some(mut input) = child.stdin.take() {
        input.write_all(changes.as_bytes()).map_err(failed())?;
    }
    let output = child.wait_with_output().map_err(failed())?;
    match output.status.success() {
        true => Ok(()),
        false => Err(AdoptError::Api {
            request: restore,
            why: String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        }),
    }
}

/// What has been saved of each table, its name in the first line.
fn tables(saved: &str) -> impl Iterator<Item = &str> {
    let tables = saved.split("\n*");
    tables.map(|table| table.trim_start_matches('*'))
}

/// The words of a table's rules, the chain's name first.
fn rules(table: &str) -> impl Iterator<Item = Vec<&str>> {
    let rules = table.lines().filter_map(|line| line.strip_prefix("-A "));
    rules.map(|rule| rule.split(' ').collect())
}

/// The commands that remove dockerd's rules for these addresses, in the notation of `iptables-restore`.
fn stale(saved: &str, addresses: &[IpAddr]) -> String {
    let names = |word: &str| {
        let host = word.split_once('/').map(|(host, _)| host);
        let target = word.rsplit_once(':').map(|(host, _)| host);
        let found = [host, target].into_iter().flatten();
        let mut found = found.filter_map(|host| host.trim_matches(['[', ']']).parse().ok());
        found.any(|address: IpAddr| addresses.contains(&address))
    };
    without(saved, |_, rule| {
        // A container reaches its own published port by such a rule.
        let is_own_port = rule[0] == "POSTROUTING" && rule.ends_with(&["-j", "MASQUERADE"]);
        (is_dockers(rule[0]) || is_own_port) && rule.iter().any(|word| names(word))
    })
}

/// The rules that let the bridges' packets pass the filter, after the administrator's own chain.
fn passage(saved: &str, bridges: &[String]) -> String {
    let Some(table) = tables(saved).find(|table| table.lines().next() == Some("filter")) else {
        return String::new();
    };
    let forward: Vec<_> = rules(table).filter(|rule| rule[0] == "FORWARD").collect();
    let users = forward
        .iter()
        .position(|rule| rule.ends_with(&["-j", USER]));
    let place = users.map_or(1, |at| at + 2);
    let missing = passage_rules(bridges).filter(|rule| !forward.contains(rule));
    let lines: String = missing
        .map(|rule| format!("-I FORWARD {place} {}\n", rule[1..].join(" ")))
        .collect();
    match lines.is_empty() {
        true => lines,
        false => format!("*filter\n{lines}COMMIT\n"),
    }
}

/// In and out by each bridge.
fn passage_rules(bridges: &[String]) -> impl Iterator<Item = Vec<&str>> {
    let rule = |side, bridge| [&["FORWARD", side, bridge][..], &PASSAGE].concat();
    let bridges = bridges.iter().map(String::as_str);
    bridges.flat_map(move |bridge| [rule("-i", bridge), rule("-o", bridge)])
}

fn is_passage(rule: &[&str], bridges: &[String]) -> bool {
    passage_rules(bridges).any(|own| own == rule)
}

/// Whether skep's daemon wrote it.
fn is_skeps(rule: &[&str]) -> bool {
    let mut pairs = rule.windows(2);
    pairs.any(|pair| pair[0] == "--comment" && pair[1].starts_with("skep-"))
}

fn is_dockers(chain: &str) -> bool {
    chain.starts_with("DOCKER") && chain != USER
}

/// The commands that remove rules, given by their table's name and their words, in the notation of `iptables-restore`.
fn without(saved: &str, goes: impl Fn(&str, &[&str]) -> bool) -> String {
    let mut out = String::new();
    for table in tables(saved) {
        let name = table.lines().next().unwrap_or_default();
        let gone = rules(table).filter(|rule| goes(name, rule));
        let lines: String = gone.map(|it| format!("-D {}\n", it.join(" "))).collect();
        if !lines.is_empty() {
            out += &format!("*{name}\n{lines}COMMIT\n");
        }
    }
    out
}

/// The commands that remove dockerd's rules, in the notation of `iptables-restore`.
fn removal(saved: &str, bridges: &[String]) -> String {
    let mut out = String::new();
    for table in tables(saved) {
        let rules: Vec<Vec<&str>> = rules(table).collect();
        let chains = table.lines().filter_map(|line| line.strip_prefix(':'));
        let chains = chains.filter_map(|line| line.split(' ').next());
        let mut own: BTreeSet<&str> = chains.filter(|name| name.starts_with("DOCKER")).collect();
        // dockerd's own rule there returns, as the end of the chain does.
        let is_users = |rule: &Vec<&str>| rule[0] == USER && rule[1..] != ["-j", "RETURN"];
        if rules.iter().any(is_users) {
            own.remove(USER);
        }
        let mut lines = Vec::new();
        let stays = |rule: &[&str]| is_passage(rule, bridges) || is_skeps(rule);
        for rule in rules.iter().filter(|it| !own.contains(it[0]) && !stays(it)) {
            let jump = rule.iter().rposition(|word| *word == "-j");
            let target = jump.and_then(|at| rule.get(at + 1)).copied();
            let target = target.unwrap_or_default();
            let names_bridge = rule.windows(2).any(|pair| {
                matches!(pair[0], "-i" | "-o") && bridges.iter().any(|name| name == pair[1])
            });
            if own.contains(target)
                || (names_bridge && TARGETS.contains(&target) && rule[0] != "INPUT")
            {
                lines.push(format!("-D {}", rule.join(" ")));
            }
        }
        lines.extend(own.iter().map(|chain| format!("-F {chain}")));
        lines.extend(own.iter().map(|chain| format!("-X {chain}")));
        let name = table.lines().next().unwrap_or_default();
        if !lines.is_empty() {
            out += &format!("*{name}\n{}\nCOMMIT\n", lines.join("\n"));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAVED: &str = "\
# Generated by iptables-save
*filter
:INPUT ACCEPT [0:0]
:FORWARD DROP [0:0]
:DOCKER - [0:0]
:DOCKER-ISOLATION-STAGE-1 - [0:0]
:DOCKER-USER - [0:0]
-A INPUT -i docker0 -p udp -j ACCEPT
-A FORWARD -j DOCKER-USER
-A FORWARD -j DOCKER-ISOLATION-STAGE-1
-A FORWARD -o docker0 -j DOCKER
-A FORWARD -i docker0 ! -o docker0 -j ACCEPT
-A FORWARD -i wg0 -j ACCEPT
-A FORWARD -i docker0 -m comment --comment skep-a1 -j ACCEPT
-A DOCKER-ISOLATION-STAGE-1 -j RETURN
-A DOCKER-USER -j RETURN
COMMIT
*nat
:POSTROUTING ACCEPT [0:0]
-A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE
-A POSTROUTING -o eth0 -j MASQUERADE
COMMIT
";

    #[test]
    fn rules_of_dockerd_go_and_all_others_stay() {
        let expect = "\
*filter
-D FORWARD -j DOCKER-USER
-D FORWARD -j DOCKER-ISOLATION-STAGE-1
-D FORWARD -o docker0 -j DOCKER
-D FORWARD -i docker0 ! -o docker0 -j ACCEPT
-F DOCKER
-F DOCKER-ISOLATION-STAGE-1
-F DOCKER-USER
-X DOCKER
-X DOCKER-ISOLATION-STAGE-1
-X DOCKER-USER
COMMIT
*nat
-D POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE
COMMIT
";
        assert_eq!(removal(SAVED, &["docker0".to_owned()]), expect);
    }

    #[test]
    fn rules_for_one_container_go_and_those_for_others_stay() {
        let saved = "\
*filter
-A DOCKER -d 172.17.0.2/32 ! -i docker0 -o docker0 -p tcp -m tcp --dport 80 -j ACCEPT
-A DOCKER -d 172.17.0.21/32 ! -i docker0 -o docker0 -p tcp -m tcp --dport 80 -j ACCEPT
-A DOCKER-USER -s 172.17.0.2/32 -j DROP
COMMIT
*nat
-A POSTROUTING -s 172.17.0.2/32 -d 172.17.0.2/32 -p tcp -m tcp --dport 80 -j MASQUERADE
-A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE
-A DOCKER ! -i docker0 -p tcp -m tcp --dport 8080 -j DNAT --to-destination 172.17.0.2:80
-A DOCKER ! -i docker0 -p tcp -m tcp --dport 8081 -j DNAT --to-destination 172.17.0.21:80
COMMIT
";
        let expect = "\
*filter
-D DOCKER -d 172.17.0.2/32 ! -i docker0 -o docker0 -p tcp -m tcp --dport 80 -j ACCEPT
COMMIT
*nat
-D POSTROUTING -s 172.17.0.2/32 -d 172.17.0.2/32 -p tcp -m tcp --dport 80 -j MASQUERADE
-D DOCKER ! -i docker0 -p tcp -m tcp --dport 8080 -j DNAT --to-destination 172.17.0.2:80
COMMIT
";
        assert_eq!(stale(saved, &["172.17.0.2".parse().unwrap()]), expect);
        assert_eq!(stale(saved, &[]), "");
    }

    #[test]
    fn bridges_are_open_behind_the_administrators_chain() {
        let bridges = ["docker0".to_owned()];
        let expect = "\
*filter
-I FORWARD 2 -i docker0 -m addrtype ! --dst-type LOCAL -j ACCEPT
-I FORWARD 2 -o docker0 -m addrtype ! --dst-type LOCAL -j ACCEPT
COMMIT
";
        assert_eq!(passage(SAVED, &bridges), expect);
        let open = expect.replace("-I FORWARD 2", "-A FORWARD");
        assert_eq!(passage(&open, &bridges), "");
        assert_eq!(removal(&open, &bridges), "");
        assert_eq!(passage("", &bridges), "");
    }

    #[test]
    fn the_administrators_chain_stays_with_its_rules() {
        let saved = SAVED.replace(
            "-A DOCKER-USER -j RETURN",
            "-A DOCKER-USER -s 10.0.0.1/32 -j DROP\n-A DOCKER-USER -j RETURN",
        );
        let changes = removal(&saved, &["docker0".to_owned()]);
        assert!(!changes.contains("DOCKER-USER"), "{changes}");
        assert!(changes.contains("-X DOCKER\n"), "{changes}");
    }
}
