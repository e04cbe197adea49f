//! The lines that links on the default bridge have in `/etc/hosts`: an address, then the alias, the host name and
//! the name of the linked container. No other line has three names.

use std::net::IpAddr;

/// Brings the addresses and names of these aliases up to date.
pub(super) fn update(text: &str, links: &[(String, IpAddr)]) -> String {
    let alias_of = |names: &str| names.split(' ').next().map(str::to_owned);
    edit(text, |alias| {
        let mut links = links.iter();
        let link = links.find(|(names, _)| alias_of(names).as_deref() == Some(alias));
        link.map(|(names, ip)| format!("{ip}\t{names}\n"))
    })
}

/// Takes the line of an alias out.
pub(super) fn remove(text: &str, alias: &str) -> String {
    edit(text, |of| (of == alias).then(String::new))
}

/// Replaces the lines of links: `change` gets the alias of each.
fn edit(text: &str, change: impl Fn(&str) -> Option<String>) -> String {
    let changed = |line: &str| {
        let (_, names) = line.trim_end().split_once('\t')?;
        let names: Vec<&str> = names.split(' ').collect();
        change(names.first().filter(|_| names.len() == 3)?)
    };
    let lines = text.split_inclusive('\n');
    lines
        .map(|line| changed(line).unwrap_or_else(|| line.to_owned()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTS: &str = "127.0.0.1\tlocalhost\n172.17.0.2\tmy-db h pg\n172.17.0.3\tmy-db\n";

    #[test]
    fn a_line_follows_its_container() {
        let link = ("my-db h new".to_owned(), "172.17.0.5".parse().unwrap());
        assert_eq!(
            update(HOSTS, &[link]),
            HOSTS.replace("172.17.0.2\tmy-db h pg", "172.17.0.5\tmy-db h new")
        );
    }

    #[test]
    fn the_line_of_a_link_that_is_taken_away_goes() {
        assert_eq!(
            remove(HOSTS, "my-db"),
            HOSTS.replace("172.17.0.2\tmy-db h pg\n", "")
        );
        assert_eq!(remove(HOSTS, "localhost"), HOSTS);
    }
}
