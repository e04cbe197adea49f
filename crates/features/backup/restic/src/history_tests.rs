//! Which backups are restored and removed, when hosts, releases and kinds of volume share one name.

use serde_json::json;
use skep_schedule::RetentionPolicy;

use crate::format::id::Id;
use crate::repository::{Choice, Origin, Replicas, Snapshot};
use crate::{Retention, Timestamp};

/// Snapshots of `/db` an hour apart, from words such as `a:local`, `b:X` (replicated, with the id X), `a:old` (untagged)
/// and `a:restic`. `a:local2` is of another local volume, and `a:local2=db` of one with the identity `db`. A `!` at the end marks an incomplete one.
fn snapshots(words: &str) -> Vec<Snapshot> {
    let snapshot = |(number, word): (u8, &str)| {
        let (host, kind) = word.trim_end_matches('!').split_once(':').unwrap();
        let (kind, identity) = kind.split_once('=').unwrap_or((kind, ""));
        let replicas = replicas(kind, "");
        let replicas = (!kind.starts_with("local")).then_some(&replicas);
        let mut tags = Snapshot::tags_of(replicas, &format!("{host}:{kind}"), word.ends_with('!'));
        tags.extend((!identity.is_empty()).then(|| Snapshot::identity_tag(identity)));
        if matches!(kind, "old" | "restic") {
            tags.clear();
        }
        let program = if kind == "restic" { kind } else { "skep" };
        let fields = json!({
            "time": Timestamp::of(i64::from(number) * 3600, 0), "tree": Id::of(b""), "paths": ["/db"],
            "hostname": host, "tags": tags, "program_version": format!("{program} 0.1.0"),
        });
        Snapshot {
            id: Id::from_bytes([number; 32]),
            ..serde_json::from_value(fields).unwrap()
        }
    };
    (0..).zip(words.split(' ')).map(snapshot).collect()
}

fn replicas(id: &str, hosts: &str) -> Replicas {
    Replicas {
        id: id.to_owned(),
        hosts: hosts.chars().map(String::from).collect(),
    }
}

#[test]
fn a_restore_takes_the_newest_backup_of_the_volume_or_refuses_to_guess() {
    // On host a. `None` is the refusal that asks for --host.
    let check = |words, replicas: Option<Replicas>, expect: Option<u8>| {
        let choice = Choice {
            volume: "db".to_owned(),
            replicas,
            ..Choice::default()
        };
        let all = snapshots(words);
        let found = choice.find(&all, "a").map(|it| it.id.bytes()[0]);
        let found = found.map_err(|error| error.to_string().contains("--host"));
        assert_eq!(found, expect.ok_or(true), "{words}");
    };
    let own = || Some(replicas("X", "ab"));
    check("a:X c:X", own(), Some(1));
    check("a:old b:old", own(), Some(1));
    check("a:X b:old", own(), Some(1));
    check("c:X a:X c:old", own(), Some(2));
    check("a:X b:Y c:local c:restic", own(), Some(0));
    check("a:old c:old", own(), None);
    check("a:old b:Y", own(), None);
    // The swarm or the volume was re-created.
    check("c:old c:Y d:Y", own(), Some(2));
    check("a:Y b:Y", own(), Some(1));
    check("c:Y d:Z", own(), None);
    check("a:local", own(), Some(0));
    // This host has a local volume, or none.
    check("a:X b:X", None, Some(1));
    check("b:X c:X", None, Some(1));
    check("a:old b:old", None, Some(0));
    check("a:old a:local b:local c:X", None, Some(1));
    check("a:old b:X", None, None);
    check("b:local c:local", None, None);
    // It was converted to a local volume on b.
    check("a:X b:local", None, None);
    check("a:X b:X b:local", None, None);
    check("a:X b:local", own(), None);
    check("b:local a:X", None, Some(1));
}

#[test]
fn a_host_without_the_volume_never_takes_an_outdated_backup() {
    let choice = Choice {
        volume: "db".to_owned(),
        was_elsewhere: true,
        ..Choice::default()
    };
    let kinds = ["a:X", "b:X", "b:Y", "a:local", "b:local", "a:old", "b:old"];
    for number in 0..343 {
        let words = [number / 49, number / 7 % 7, number % 7]
            .map(|it: usize| kinds[it])
            .join(" ");
        if let Ok(found) = choice.find(&snapshots(&words), "a") {
            assert_eq!(found.id.bytes()[0], 2, "{words}");
        }
    }
    let moved = snapshots("b:local a:local");
    choice.find(&moved, "a").unwrap();
    let moment = moved[0].time.to_string();
    let refused = Choice { moment, ..choice }.find(&moved, "a").unwrap_err();
    assert!(refused.to_string().contains("--host"), "{refused}");
}

/// Restores on host a. `here` is its volume, such as `a:local2=db`, or empty. Returns a snapshot's number or the refusal.
fn restored(words: &str, here: &str) -> Result<u8, String> {
    let (local_id, identity) = here.split_once('=').unwrap_or_default();
    let choice = Choice {
        volume: "db".to_owned(),
        identity: identity.to_owned(),
        local_id: local_id.to_owned(),
        was_elsewhere: here.is_empty(),
        ..Choice::default()
    };
    let all = snapshots(words);
    let found = choice.find(&all, "a").map(|it| it.id.bytes()[0]);
    found.map_err(|error| error.to_string())
}

#[test]
fn a_local_volume_has_one_history_over_moves_restores_and_hosts() {
    let is_refused = |words, here, why: &str| {
        let refusal = restored(words, here).unwrap_err();
        assert!(refusal.contains(why), "{words}: {refusal}");
    };
    // It has moved, also there and back, or was restored.
    assert_eq!(restored("b:local=X c:local=X", ""), Ok(1));
    assert_eq!(restored("a:local=X b:local=X", "a:local2=X"), Ok(1));
    assert_eq!(restored("a:local=X b:local=X a:local2=X", ""), Ok(2));
    assert_eq!(restored("a:local=X a:local2=X", "a:local2=X"), Ok(1));
    assert_eq!(restored("b:old b:local c:local=b:local", ""), Ok(2));
    // Another node's namesake, and a backup that was restored beside its original.
    assert_eq!(restored("b:local=X c:local=Y", "a:local=X"), Ok(0));
    is_refused("b:local=X c:local=Y", "", "--host");
    assert_eq!(restored("a:local=X b:local=X", "a:local=X"), Ok(0));
    is_refused("b:local=X c:local=X b:local=X", "", "--host");
    // It was created again. The refusal ends when the earlier volume is restored.
    is_refused("a:local=X a:local2=Y", "a:local2=Y", "created again");
    assert_eq!(restored("a:local=X a:local2=Y", "a:local2=X"), Ok(0));
    assert_eq!(
        restored("a:local=X a:local2=Y a:local2=X", "a:local2=X"),
        Ok(2)
    );
}

#[test]
fn identities_remove_no_backup_that_would_be_kept_without_them_and_releases_keep_theirs() {
    let mut retention = Retention {
        is_known_repository: true,
        ..Retention::default()
    };
    let kinds = ["a:local", "a:local2", "b:local", "a:old", "a:local!"];
    for seed in 0..200_u32 {
        let digest = Id::of(&seed.to_le_bytes());
        let random = digest
            .bytes()
            .iter()
            .map(|it| kinds[usize::from(*it) % kinds.len()]);
        let plain = Vec::from_iter(random.chain(["a:local"])).join(" ");
        let tagged = plain
            .replace("local2", "LOCAL2=X")
            .replace("local", "local=X");
        let tagged = snapshots(&tagged.replace("LOCAL", "local"));
        let removed = expired(&snapshots(&plain), "3", &retention);
        assert_eq!(expired(&tagged, "3", &retention), removed, "seed {seed}");
    }
    let all = snapshots("a:local a:local a:local");
    retention.of_releases = vec![all[1].id.to_string()];
    assert_eq!(expired(&all, "1", &retention), [0]);
}

/// The numbers of the snapshots that are removed after the last one.
fn expired(all: &[Snapshot], keep: &str, retention: &Retention) -> Vec<u8> {
    let keep: RetentionPolicy = keep.parse().unwrap();
    let ids = retention.expired(&keep, all.last().unwrap(), all);
    ids.iter().rev().map(|id| id.bytes()[0]).collect()
}

#[test]
fn retention_counts_the_backups_of_one_volume() {
    let check = |words, keep, retention: &Retention, expect: &[u8]| {
        let found = expired(&snapshots(words), keep, retention);
        assert_eq!(found, expect, "{words}");
    };
    let mut it = Retention::default();
    check("a:old a:local a:local", "1", &it, &[]);
    it.is_known_repository = true;
    check("a:old b:local a:restic a:X a:local", "1", &it, &[0]);
    check("a:local a:local a:local", "7d", &it, &[1]);
    check("a:local a:local a:local!", "1", &it, &[]);
    check("a:local! a:local a:local! a:local", "2", &it, &[0]);
    let recreated = "a:old a:old a:local1 a:local1 a:local1! a:local2 a:local2 a:local a:local";
    it.created = Some(Timestamp::of(3600, 0));
    check(recreated, "1", &it, &[0, 2, 4, 5, 7]);
    it.created = None;
    it.replicas = Some(replicas("X", "ab"));
    let mixed = "b:old c:old d:old c:X b:Y b:local a:X";
    check(mixed, "1", &it, &[0, 1, 3]);
    it.is_known_repository = false;
    check(mixed, "1", &it, &[3]);
}

#[test]
fn no_foreign_or_incomplete_snapshot_changes_which_complete_ones_are_kept() {
    let retention = Retention {
        replicas: Some(replicas("X", "ab")),
        created: None,
        manual_hours: 48,
        is_known_repository: true,
        of_releases: Vec::new(),
    };
    let kinds = ["a:X", "b:X", "a:X!", "a:Y", "a:restic", "b:local", "c:old"];
    for seed in 0..300_u32 {
        let random = |at: usize| {
            let digest = Id::of(format!("{seed} {at}").as_bytes());
            usize::from(digest.bytes()[0])
        };
        let words = (2..random(0) % 100 + 2).map(|at| kinds[random(at) % kinds.len()]);
        let all = snapshots(&words.chain(["a:X"]).collect::<Vec<_>>().join(" "));
        let keep = ["1", "3", "2d", "4h,7d"][random(1) % 4];
        let mut complete = all.clone();
        complete.retain(|it| it.origin() == Origin::Replicated("X") && !it.is_incomplete());
        let mut removed = expired(&all, keep, &retention);
        removed.retain(|number| !all[usize::from(*number)].is_incomplete());
        assert_eq!(removed, expired(&complete, keep, &retention), "seed {seed}");
    }
}

#[test]
fn a_manual_backup_displaces_none_of_the_last_48_hours() {
    let retention = Retention {
        is_known_repository: true,
        manual_hours: 48,
        ..Retention::default()
    };
    // Those from number 12 on are younger than 48 hours.
    let scheduled = snapshots(&["a:local"; 60].join(" "));
    for keep in ["1", "3", "2d", "7d,4w,12m"] {
        for manual in 0..60_u8 {
            let (mut with, mut without) = (scheduled.clone(), scheduled.clone());
            with[usize::from(manual)].tags.push(Snapshot::manual_tag());
            without.remove(manual.into());
            let removed = expired(&with, keep, &retention);
            match manual {
                0..12 => assert_eq!(removed, expired(&scheduled, keep, &retention)),
                12..59 => assert_eq!(removed, expired(&without, keep, &retention)),
                _ => assert_eq!(removed.last(), Some(&11)),
            }
        }
    }
}
