//! Which containers stop together, and in which order.

use std::ops::Range;

use super::live::LiveContainer;

/// Sorts the containers, and returns the ranges that stop together, in order.
///
/// skep assigns the lowest free address and does not know the containers that still run under Docker. So a container
/// with a lower address in a network goes before or with the others there. One that uses another's network goes with
/// it.
pub(super) fn waves(containers: &mut [LiveContainer]) -> Vec<Range<usize>> {
    let all: Vec<LiveContainer> = containers.to_vec();
    // A container without its own network sorts next to the one whose network it uses.
    let place = |one: &LiveContainer| {
        let needed = all.iter().filter(|it| one.needs.contains(&it.id));
        let mut found = std::iter::once(one)
            .chain(needed)
            .map(|it| it.addresses.clone());
        found.find(|addresses| !addresses.is_empty())
    };
    containers.sort_by_cached_key(place);
    let mut waves: Vec<Range<usize>> = Vec::new();
    for at in 0..containers.len() {
        let first = (0..at)
            .find(|before| go_together(&containers[*before], &containers[at]))
            .unwrap_or(at);
        let mut wave = first..at + 1;
        while let Some(last) = waves.pop_if(|last| last.end > wave.start) {
            wave.start = wave.start.min(last.start);
        }
        waves.push(wave);
    }
    waves
}

/// Whether the one that would go first could take the other's address, or one needs the other.
fn go_together(first: &LiveContainer, second: &LiveContainer) -> bool {
    let needs = |one: &LiveContainer, other: &LiveContainer| one.needs.contains(&other.id);
    let is_above = first.addresses.iter().any(|(network, address)| {
        let others = second.addresses.iter().filter(|(name, _)| name == network);
        let mut others = others.filter(|(_, other)| other.is_ipv4() == address.is_ipv4());
        others.any(|(_, other)| other < address)
    });
    is_above || needs(first, second) || needs(second, first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_go_one_by_one_unless_an_address_or_a_network_forbids_it() {
        let check = |containers: &[(&str, &str, &str)], expect: &str| {
            let mut all: Vec<LiveContainer> = containers
                .iter()
                .map(|(id, addresses, needs)| LiveContainer {
                    id: (*id).to_owned(),
                    addresses: addresses
                        .split_whitespace()
                        .filter_map(|it| it.split_once('/'))
                        .map(|(network, ip)| (network.to_owned(), ip.parse().unwrap()))
                        .collect(),
                    needs: needs.split_whitespace().map(str::to_owned).collect(),
                    ..LiveContainer::default()
                })
                .collect();
            let waves = waves(&mut all);
            let ids = |wave: Range<usize>| {
                let ids: Vec<&str> = all[wave].iter().map(|it| it.id.as_str()).collect();
                ids.join("+")
            };
            let waves: Vec<String> = waves.into_iter().map(ids).collect();
            assert_eq!(waves.join(" "), expect);
        };
        check(&[], "");
        // By the number, not by the text.
        check(&[("b", "n/10.0.0.10", ""), ("a", "n/10.0.0.9", "")], "a b");
        check(
            &[
                ("a", "m/10.0.0.2 n/10.1.0.3", ""),
                ("b", "m/10.0.0.3", ""),
                ("c", "m/10.0.0.4 n/10.1.0.2", ""),
                ("d", "m/10.0.0.5", ""),
            ],
            "a+b+c d",
        );
        check(
            &[
                ("other", "n/10.0.0.2", ""),
                ("web", "n/10.0.0.3", ""),
                ("joined", "", "web"),
            ],
            "other web+joined",
        );
        check(&[("a", "n/fd00::3", ""), ("b", "n/10.0.0.2", "")], "b a");
    }
}
