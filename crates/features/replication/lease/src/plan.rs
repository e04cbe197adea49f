//! The next ledger of a volume with copies. A pure function.

use std::net::SocketAddr;

use crate::messages::Reports;
use crate::{Ledger, Member, Request, Terms, status};

/// Members beyond the number of copies. Where that many cannot have the volume, more would not help.
const MOST_SPARE: usize = 2;

/// A node as far as it matters for the place of copies.
#[derive(Debug, Clone, Default)]
pub struct NodeFacts {
    pub host: String,
    /// None if this leader has not heard of it.
    pub addr: Option<SocketAddr>,
    pub architecture: String,
    pub is_down: bool,
    pub is_drained: bool,
    /// It has been down or drained for long, or cannot have volumes with copies any more.
    pub is_spent: bool,
}

/// The swarm around a volume.
pub trait Surroundings {
    /// None for a node that was removed.
    fn node(&self, id: &str) -> Option<NodeFacts>;
    /// The best node for one more copy.
    fn spare(&self, ledger: &Ledger) -> Option<String>;
}

pub struct Situation<'a> {
    pub copies: usize,
    pub is_removed: bool,
    /// The task that is to run with the volume, and its node.
    pub task: Option<(&'a str, &'a str)>,
    pub reports: &'a Reports,
    pub swarm: &'a dyn Surroundings,
}

impl std::fmt::Debug for Situation<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Situation")
    }
}

impl Situation<'_> {
    /// None when the volume is removed, and no node has anything of it.
    pub fn next(&self, mut ledger: Ledger) -> Option<Ledger> {
        self.catch_up(&mut ledger);
        self.follow_nodes(&mut ledger);
        if self.is_removed {
            let members = &mut ledger.members;
            members.retain(|it| self.swarm.node(&it.node).is_some() && !self.is_gone(it));
            return (!ledger.members.is_empty()).then_some(ledger);
        }
        self.follow_task(&mut ledger);
        self.replace_removed_holder(&mut ledger);
        let holder = ledger.holder().and_then(|holder| ledger.member(holder));
        if ledger.is_made && holder.is_some_and(|it| !it.is_down && !it.is_leaving) {
            self.keep_count(&mut ledger);
        }
        if ledger.lender().is_some_and(|lender| !ledger.has(lender)) {
            renumber(&mut ledger);
        }
        let task = self.task.filter(|(_, node)| ledger.holder() == Some(node));
        if let (Some(takeover), Some((task, _))) = (&mut ledger.takeover, task) {
            takeover.task.get_or_insert_with(|| task.to_owned());
        }
        Some(ledger)
    }

    fn is_gone(&self, member: &Member) -> bool {
        self.reports.get(&member.node).is_some_and(|it| it.is_gone)
    }

    /// Takes up terms that were made after the backup from which the managers were restored.
    fn catch_up(&self, ledger: &mut Ledger) {
        let known = self.reports.values().filter_map(|it| it.terms.as_ref());
        let number = ledger.terms.as_ref().map_or(0, |terms| terms.number);
        let newest = known.max_by_key(|terms| terms.number);
        if let Some(terms) = newest.filter(|terms| terms.number > number) {
            self.add(ledger, &terms.holder);
            ledger.terms = Some(terms.clone());
            ledger.is_made = true;
        }
    }

    fn follow_nodes(&self, ledger: &mut Ledger) {
        let holder = ledger.holder().map(str::to_owned);
        ledger.members.retain_mut(|member| {
            let is_holder = holder.as_ref() == Some(&member.node);
            let Some(node) = self.swarm.node(&member.node) else {
                (member.is_down, member.is_leaving) = (true, true);
                return is_holder;
            };
            (member.host, member.is_down) = (node.host, node.is_down);
            member.addr = node.addr.or(member.addr);
            !(member.is_leaving && self.is_gone(member))
        });
    }

    fn add(&self, ledger: &mut Ledger, id: &str) {
        let Some(node) = self.swarm.node(id) else {
            return;
        };
        match ledger.members.iter_mut().find(|it| it.node == id) {
            Some(member) => member.is_leaving = false,
            None => ledger.members.push(Member {
                node: id.to_owned(),
                host: node.host,
                addr: node.addr,
                is_down: node.is_down,
                ..Member::default()
            }),
        }
    }

    fn follow_task(&self, ledger: &mut Ledger) {
        let task = self.task.map(|(_, node)| node);
        let task = task.and_then(|id| Some((id, self.swarm.node(id)?)));
        let Some((id, node)) = task else {
            ledger.wanted = self.refuge(ledger);
            return;
        };
        self.add(ledger, id);
        ledger.wanted = Some(id.to_owned());
        if !ledger.is_made && ledger.holder() != Some(id) {
            // Nobody has written yet, so it can begin anywhere.
            let number = ledger.terms.as_ref().map_or(0, |terms| terms.number) + 1;
            ledger.terms = Some(Terms {
                number,
                ..Terms::first(id)
            });
        }
        if !ledger.is_made && self.reports.get(id).is_some_and(|it| it.has_image) {
            (ledger.is_made, ledger.architecture) = (true, node.architecture);
        }
    }

    /// Where a volume without a task goes when its node is drained: that node is about to be switched off.
    fn refuge(&self, ledger: &Ledger) -> Option<String> {
        let is_drained = |id: &str| self.swarm.node(id).is_none_or(|node| node.is_drained);
        ledger.holder().filter(|holder| is_drained(holder))?;
        let mut members = ledger.members.iter();
        let refuge = members.find(|it| self.is_good(ledger, it) && !is_drained(&it.node));
        refuge.map(|member| member.node.clone())
    }

    /// Who removes the holder from the swarm says that it is lost for good: the newest copy goes on, however old.
    fn replace_removed_holder(&self, ledger: &mut Ledger) {
        let terms = ledger.terms.clone();
        let Some(terms) = terms.filter(|terms| self.swarm.node(&terms.holder).is_none()) else {
            return;
        };
        let up = ledger.members.iter().filter(|member| !member.is_down);
        // A node that has not reported yet may have the newest.
        let reports: Option<Vec<_>> = up
            .filter(|member| !member.is_leaving)
            .map(|member| Some((&member.node, self.reports.get(&member.node)?)))
            .collect();
        let copies = reports.into_iter().flatten();
        let copies = copies.filter_map(|(node, report)| Some((node, report.moment?)));
        // Only the lender knows how long the holder may still write.
        let best = copies.max_by_key(|(node, at)| (terms.lender.as_ref() == Some(node), *at));
        if let Some((next, at)) = best.map(|(node, at)| (terms.given_up(node), at)) {
            ledger.set_terms(next, Some(at));
            ledger.members.retain(|member| member.node != terms.holder);
        }
    }

    /// Whether a member is worth waiting for.
    fn is_fit(&self, member: &Member) -> bool {
        let report = self.reports.get(&member.node);
        !member.is_leaving
            && report.is_none_or(|report| report.problem.is_none())
            && self.swarm.node(&member.node).is_some_and(|it| !it.is_spent)
    }

    /// Whether a member has a copy that the volume can rely on.
    fn is_good(&self, ledger: &Ledger, member: &Member) -> bool {
        let has_copy = self
            .reports
            .get(&member.node)
            .is_some_and(|it| it.moment.is_some());
        let is_fresh = status::is_fresh(ledger, &member.node, self.reports);
        self.is_fit(member) && !member.is_down && has_copy && is_fresh
    }

    /// Has copies made where some are missing. One is given up only when enough others are up to date.
    fn keep_count(&self, ledger: &mut Ledger) {
        let holder = ledger.holder().unwrap_or_default().to_owned();
        loop {
            let staying = ledger.members.iter().filter(|it| !it.is_leaving);
            let fit = staying
                .clone()
                .filter(|it| it.node == holder || self.is_fit(it));
            if fit.count() >= self.copies || staying.count() >= self.copies + MOST_SPARE {
                break;
            }
            let Some(spare) = self.swarm.spare(ledger) else {
                break;
            };
            self.add(ledger, &spare);
        }
        let good = ledger.members.iter().filter(|it| self.is_good(ledger, it));
        let mut good: Vec<String> = good.map(|member| member.node.clone()).collect();
        good.retain(|node| *node != holder);
        let is_moving = ledger.wanted.as_ref().is_some_and(|node| *node != holder);
        if is_moving || good.len() + 1 < self.copies {
            return;
        }
        good.sort_by_key(|node| {
            let is_drained = self.swarm.node(node).is_none_or(|it| it.is_drained);
            (is_drained, ledger.lender() != Some(node))
        });
        good.truncate(self.copies - 1);
        let mut has_dropped = false;
        for member in ledger.members.iter_mut().filter(|it| !it.is_leaving) {
            member.is_leaving = member.node != holder && !good.contains(&member.node);
            has_dropped |= member.is_leaving;
        }
        if has_dropped {
            // A request to give the volume to such a node may be on its way.
            renumber(ledger);
        }
    }
}

/// Strikes the lender off, and makes all requests come too late that are on their way.
fn renumber(ledger: &mut Ledger) {
    let terms = ledger.terms.as_ref();
    ledger.terms = terms.and_then(|terms| terms.after(&terms.holder, &Request::Alone));
}
