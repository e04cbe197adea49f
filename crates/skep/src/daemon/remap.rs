//! `userns-remap`: maps container ids to host ids, from the host's subordinate id ranges.

use std::fs;
use std::process::Command;

use skep_image::archive::{IdRange, OwnerMap};

use crate::settings::config::Config;

const DEFAULT: &str = "dockremap";
/// As many ids as a container has.
const IDS_PER_USER: u32 = 65_536;

#[derive(Debug, thiserror::Error)]
#[error("Can't create ID mappings: {0}")]
pub struct RemapError(String);

/// Gives the engine the ids that the settings name, and with them data of its own: what containers with
/// other ids wrote is not for these.
pub fn apply(config: &mut Config) -> Result<(), RemapError> {
    let Some(asked) = config.userns_remap.clone() else {
        return Ok(());
    };
    let names = match asked.as_str() {
        "default" => {
            make_default()?;
            DEFAULT
        }
        names => names,
    };
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let map = resolve(
        names,
        [&read("/etc/passwd"), &read("/etc/group")],
        [&read("/etc/subuid"), &read("/etc/subgid")],
    )?;
    let root = map.outward((0, 0));
    let (uid, gid) = root.map_err(|error| RemapError(error.to_string()))?;
    config.engine.data_root.push(format!("{uid}.{gid}"));
    config.engine.remap = Some(map);
    Ok(())
}

/// `user` or `user:group`, by names or numbers.
fn resolve(asked: &str, known: [&str; 2], set_aside: [&str; 2]) -> Result<OwnerMap, RemapError> {
    let (user, group) = asked.split_once(':').unwrap_or((asked, asked));
    Ok(OwnerMap {
        uids: ranges("user", user, known[0], set_aside[0])?,
        gids: ranges("group", group, known[1], set_aside[1])?,
    })
}

/// All ranges of one owner, so that the container's ids go on from 0 without a gap.
fn ranges(kind: &str, asked: &str, known: &str, text: &str) -> Result<Vec<IdRange>, RemapError> {
    let mut entries = known.lines().filter_map(|line| {
        let mut fields = line.split(':');
        Some((fields.next()?, fields.nth(1)?))
    });
    let (name, id) = entries
        .find(|(name, id)| *name == asked || *id == asked)
        .ok_or_else(|| RemapError(format!("no {kind} {asked:?} on this host")))?;
    let mut ranges: Vec<IdRange> = Vec::new();
    for line in text.lines() {
        let mut fields = line.trim().split(':');
        let owner = fields.next().unwrap_or_default();
        let mut number = || fields.next()?.parse::<u32>().ok();
        if owner != name && owner != id {
            continue;
        }
        let bad = || RemapError(format!("Invalid subordinate ids: {line:?}"));
        let (outside, count) = (number().ok_or_else(bad)?, number().ok_or_else(bad)?);
        outside.checked_add(count).ok_or_else(bad)?;
        let last = ranges.last().map_or(0, |last| last.inside + last.count);
        last.checked_add(count).ok_or_else(bad)?;
        ranges.push(IdRange {
            inside: last,
            outside,
            count,
        });
    }
    match ranges.is_empty() {
        true => Err(RemapError(format!(
            "no subordinate ids found for {kind} {name:?} in /etc/sub{}id",
            &kind[..1]
        ))),
        false => Ok(ranges),
    }
}

/// Makes the user and its ranges where they are missing, as dockerd does.
fn make_default() -> Result<(), RemapError> {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let has = |path: &str| {
        let text = read(path);
        text.lines()
            .any(|line| line.split(':').next() == Some(DEFAULT))
    };
    if !has("/etc/passwd") {
        let shell = ["--system", "--user-group", "--shell", "/bin/false", DEFAULT];
        run("useradd", &shell)?;
    }
    let taken = [read("/etc/subuid"), read("/etc/subgid")];
    let first = free_from(&taken.concat());
    let range = format!("{first}-{}", first.saturating_add(IDS_PER_USER - 1));
    for (path, flag) in [
        ("/etc/subuid", "--add-subuids"),
        ("/etc/subgid", "--add-subgids"),
    ] {
        if !has(path) {
            run("usermod", &[flag, &range, DEFAULT])?;
        }
    }
    Ok(())
}

/// The first id that no range has, nor any after it.
fn free_from(text: &str) -> u32 {
    let ends = text.lines().filter_map(|line| {
        let mut numbers = line.trim().split(':').skip(1).map(str::parse::<u32>);
        numbers.next()?.ok()?.checked_add(numbers.next()?.ok()?)
    });
    ends.fold(100_000, u32::max)
}

fn run(program: &str, args: &[&str]) -> Result<(), RemapError> {
    let failed = |why: String| RemapError(format!("{program} {}: {why}", args.join(" ")));
    let output = Command::new(program).args(args).output();
    let output = output.map_err(|error| failed(error.to_string()))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(failed(
            String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const USERS: &str = "root:x:0:0::/root:/bin/sh\nme:x:1000:1000::/:/bin/sh\n";
    const GROUPS: &str = "root:x:0:\nus:x:1001:me\n";
    const UIDS: &str = "me:100000:1000\nother:200000:65536\n1000:300000:10\n";
    const GIDS: &str = "us:400000:65536\n";

    #[test]
    fn users_have_the_ranges_that_are_set_aside_for_them() {
        for asked in ["me:us", "1000:1001"] {
            let map = resolve(asked, [USERS, GROUPS], [UIDS, GIDS]).expect(asked);
            assert_eq!(map.outward((0, 0)).expect("root"), (100_000, 400_000));
            assert_eq!(map.outward((1000, 1)).expect("more"), (300_000, 400_001));
        }
    }

    #[test]
    fn missing_ranges_are_reported() {
        let check = |asked: &str, expect: &str| {
            let error = resolve(asked, [USERS, GROUPS], [UIDS, GIDS]).expect_err(asked);
            assert!(error.to_string().contains(expect), "{error}");
        };
        check("you", "no user \"you\" on this host");
        check(
            "root:us",
            "no subordinate ids found for user \"root\" in /etc/subuid",
        );
        check("me:root", "in /etc/subgid");
        assert!(ranges("user", "me", USERS, "me:1:x").is_err());
        assert!(ranges("user", "me", USERS, "me:4294967295:2").is_err());
    }

    #[test]
    fn new_ranges_come_after_the_others() {
        assert_eq!(free_from(""), 100_000);
        assert_eq!(free_from(UIDS), 300_010);
    }
}
