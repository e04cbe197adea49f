//! Removes the bridges and iptables rules that dockerd leaves behind when it stops. They would block the subnets of
//! migrated networks and the traffic of skep's containers. The administrator's rules are kept.

mod dockerd_rules;
mod rule_list;

use std::collections::BTreeSet;
use std::io::Write;
use std::net::IpAddr;
use std::process::{Command, Stdio};

use skep_files::FileError;
use skep_netlink::NetlinkError;
use skep_netlink::nft::{Family, NftSocket, Table, Transaction};
use skep_netlink::route::RouteSocket;

use self::dockerd_rules::{Bridge, CHAINS, JUMPING_CHAINS, is_hairpin};
use crate::error::{AdoptError, Result};

pub(crate) use self::rule_list::{all_rules, operators_rules};

const PROGRAMS: [&str; 2] = ["iptables", "ip6tables"];
/// The administrator's own chain.
const USER: &str = "DOCKER-USER";
/// The table that dockerd 29 can write instead of iptables' rules.
const OWN_TABLE: &str = "docker-bridges";
/// The suffix of the rules of [`open`]. The condition matches every forwarded packet. skep's daemon does not rely on a
/// rule with such a condition, and so writes its own beside them.
const PASSAGE: [&str; 7] = ["-m", "addrtype", "!", "--dst-type", "LOCAL", "-j", "ACCEPT"];

fn failed(error: NetlinkError) -> AdoptError {
    AdoptError::Api {
        request: "remove Docker's bridges".to_owned(),
        why: error.to_string(),
    }
}

/// These bridges with their current subnets.
fn dockerds_bridges(names: &[String]) -> Result<Vec<Bridge>> {
    let mut route = RouteSocket::open().map_err(failed)?;
    let links = route.links().map_err(failed)?;
    let addresses = route.addresses().map_err(failed)?;
    let with_subnets = |name: &String| {
        let link = links.iter().find(|link| link.name == *name);
        let own = addresses
            .iter()
            .filter(|address| link.is_some_and(|link| link.index == address.index));
        Bridge {
            name: name.clone(),
            subnets: own.map(|address| address.cidr.network()).collect(),
        }
    };
    Ok(names.iter().map(with_subnets).collect())
}

/// Removes these bridges, and all of dockerd's rules. Those of [`open`] stay.
pub(crate) fn remove(bridges: &[String]) -> Result<()> {
    let known = dockerds_bridges(bridges)?;
    // The rules go first: after a crash, only a bridge that still exists tells its subnets.
    change(|saved| removal(saved, &known))?;
    let mut route = RouteSocket::open().map_err(failed)?;
    let links = route.links().map_err(failed)?;
    for bridge in links.iter().filter(|link| bridges.contains(&link.name)) {
        // A bridge that still has a port is in use by something else.
        if !links.iter().any(|link| link.master == Some(bridge.index)) {
            route.delete_link(&bridge.name).map_err(failed)?;
        }
    }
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
    PROGRAMS.into_iter().try_for_each(|it| clean(it, &changes))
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
        (CHAINS.contains(&rule[0]) || is_hairpin(rule)) && rule.iter().any(|word| names(word))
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

/// dockerd's chains in a table. The administrator's counts while it has no rule of theirs.
fn own_chains(table: &str) -> BTreeSet<&str> {
    // dockerd's own rule there returns, as the end of the chain does.
    let is_user_chain_unused =
        !rules(table).any(|rule| rule[0] == USER && rule[1..] != ["-j", "RETURN"]);
    let chains = table.lines().filter_map(|line| line.strip_prefix(':'));
    chains
        .filter_map(|line| line.split(' ').next())
        .filter(|chain| CHAINS.contains(chain) || (*chain == USER && is_user_chain_unused))
        .collect()
}

/// dockerd's rules in a table, outside its own chains.
fn removed_rules<'t>(table: &'t str, bridges: &[Bridge]) -> Vec<Vec<&'t str>> {
    let name = table.lines().next().unwrap_or_default();
    let own = own_chains(table);
    let is_dockerds = |rule: &Vec<&str>| {
        let is_jump = own.contains(target(rule)) && JUMPING_CHAINS.contains(&rule[0]);
        is_jump || bridges.iter().any(|bridge| bridge.has_rule(name, rule))
    };
    rules(table).filter(is_dockerds).collect()
}

/// The commands that remove dockerd's rules, in the notation of `iptables-restore`.
fn removal(saved: &str, bridges: &[Bridge]) -> String {
    let mut out = String::new();
    for table in tables(saved) {
        let name = table.lines().next().unwrap_or_default();
        let own = own_chains(table);
        let removed = removed_rules(table, bridges);
        let mut deletable = own.clone();
        // The kernel does not delete a chain to which a rule jumps.
        for kept in rules(table).filter(|rule| !own.contains(rule[0]) && !removed.contains(rule)) {
            deletable.remove(target(&kept));
        }
        let mut lines = Vec::from_iter(removed.iter().map(|rule| format!("-D {}", rule.join(" "))));
        lines.extend(own.iter().map(|chain| format!("-F {chain}")));
        lines.extend(deletable.iter().map(|chain| format!("-X {chain}")));
        if !lines.is_empty() {
            out += &format!("*{name}\n{}\nCOMMIT\n", lines.join("\n"));
        }
    }
    out
}

/// Empty if the rule has none.
fn target<'a>(rule: &[&'a str]) -> &'a str {
    let jump = rule.windows(2).rfind(|pair| matches!(pair[0], "-j" | "-g"));
    jump.map_or("", |pair| pair[1])
}

#[cfg(test)]
mod tests;
