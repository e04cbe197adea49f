use super::*;

const LAYER: Part = [1; 32];

struct Swarm {
    holders: Holders,
    now: Instant,
    sessions: BTreeMap<String, CancellationToken>,
}

impl Swarm {
    /// Nodes `n1`, `n2`, ... in one network, without any part.
    fn of(count: u8) -> Self {
        let mut swarm = Self {
            holders: Holders::default(),
            now: Instant::now(),
            sessions: BTreeMap::new(),
        };
        for n in 1..=count {
            swarm.join(&format!("n{n}"), [10, 0, 0, n]);
        }
        swarm
    }

    fn join(&mut self, node: &str, address: [u8; 4]) {
        let session = CancellationToken::new();
        let report = PartsReport {
            is_complete: true,
            address: Some((address, 7946).into()),
            ..PartsReport::default()
        };
        self.holders.report(node, report, session.clone());
        self.sessions.insert(node.to_owned(), session);
    }

    fn has(&mut self, node: &str, part: Part) {
        let report = PartsReport {
            added: vec![part],
            address: self.holders.address(node),
            ..PartsReport::default()
        };
        let session = self.sessions[node].clone();
        self.holders.report(node, report, session);
    }

    fn ask(&mut self, asker: &str, failed: &[&str]) -> String {
        let failed: Vec<String> = failed.iter().map(|node| (*node).to_owned()).collect();
        let found = self.holders.locate(asker, LAYER, false, &failed, self.now);
        found.map_or_else(|| "registry".to_owned(), |node| node.to_string())
    }
}

#[test]
fn a_layer_comes_from_the_registry_once_and_each_node_hands_it_on() {
    let mut swarm = Swarm::of(40);
    let mut asked: BTreeMap<String, usize> = BTreeMap::new();
    for n in 1..=40 {
        *asked.entry(swarm.ask(&format!("n{n}"), &[])).or_default() += 1;
    }
    assert_eq!(asked.remove("registry"), Some(1));
    assert!(asked.values().all(|count| *count <= 4), "{asked:?}");
    let row = |node: &str| swarm.holders.row(&LAYER, node, "").unwrap();
    assert!((1..=40).all(|n| row(&format!("n{n}")) <= 16));
    for n in 1..=40 {
        swarm.has(&format!("n{n}"), LAYER);
    }
    assert!(swarm.holders.transfers.is_empty() && swarm.holders.loads.is_empty());
}

#[test]
fn who_fails_is_not_named_again_and_nobody_waits_for_itself() {
    let mut swarm = Swarm::of(3);
    assert_eq!(swarm.ask("n1", &[]), "registry");
    assert_eq!(swarm.ask("n2", &[]), "n1");
    assert_eq!(swarm.ask("n3", &[]), "n2");
    // The others wait for this one, so that it cannot wait for them.
    assert_eq!(swarm.ask("n1", &[]), "registry");
    // The first is lost: the next takes its place, and the last is still behind that.
    assert_eq!(swarm.ask("n2", &["n1"]), "registry");
    assert_eq!(swarm.ask("n1", &[]), "n3");
}

#[test]
fn nobody_is_sent_to_who_only_passes_a_part_on() {
    let mut swarm = Swarm::of(3);
    swarm.has("n1", LAYER);
    assert_eq!(swarm.ask("n2", &["n2"]), "n1");
    assert!(swarm.holders.transfers.is_empty() && swarm.holders.loads.is_empty());
    assert_eq!(swarm.ask("n3", &["n1"]), "registry");
}

#[test]
fn near_nodes_come_first_and_lost_ones_never() {
    let mut swarm = Swarm::of(2);
    swarm.join("far", [10, 9, 0, 1]);
    swarm.has("far", LAYER);
    assert_eq!(swarm.ask("n1", &[]), "far");
    swarm.has("n1", LAYER);
    assert_eq!(swarm.ask("n2", &[]), "n1");
    assert!(swarm.holders.has_other("n1", &[LAYER], swarm.now));
    swarm.sessions["n1"].cancel();
    assert_eq!(swarm.ask("n2", &[]), "far");
    swarm.sessions["far"].cancel();
    assert_eq!(swarm.ask("n2", &[]), "registry");
    assert!(!swarm.holders.has_other("n1", &[LAYER], swarm.now));
}

#[test]
fn of_two_nodes_that_remove_an_image_at_once_one_keeps_it() {
    let mut swarm = Swarm::of(2);
    swarm.has("n1", LAYER);
    swarm.has("n2", LAYER);
    assert!(swarm.holders.has_other("n1", &[LAYER], swarm.now));
    swarm.holders.let_go("n1", &[LAYER], swarm.now);
    assert!(!swarm.holders.has_other("n2", &[LAYER], swarm.now));
    // The first has not removed it after all.
    swarm.now += REMOVAL_LIFETIME;
    assert!(swarm.holders.has_other("n2", &[LAYER], swarm.now));
}

#[test]
fn what_a_node_no_longer_has_is_forgotten() {
    let mut swarm = Swarm::of(2);
    swarm.has("n1", LAYER);
    let report = PartsReport {
        removed: vec![LAYER],
        ..PartsReport::default()
    };
    let session = swarm.sessions["n1"].clone();
    swarm.holders.report("n1", report, session);
    assert!(swarm.holders.holders.is_empty());
    assert_eq!(swarm.ask("n2", &[]), "registry");
    swarm.now += TRANSFER_LIFETIME;
    swarm.holders.tidy(swarm.now);
    assert!(swarm.holders.transfers.is_empty());
}

#[test]
fn a_part_is_lost_only_if_every_node_has_said_that_it_lacks_it() {
    let mut swarm = Swarm::of(2);
    swarm.has("n2", LAYER);
    let presence = |nodes: &[&str]| swarm.holders.presence(&LAYER, nodes.iter().copied());
    assert_eq!(presence(&["n1", "n2", "silent"]), ImagePresence::Present);
    swarm.sessions["n2"].cancel();
    assert_eq!(presence(&["n1", "n2"]), ImagePresence::Unknown);
    assert_eq!(presence(&["n1", "silent"]), ImagePresence::Unknown);
    assert_eq!(presence(&["n1"]), ImagePresence::Lost);
}
