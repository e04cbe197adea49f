//! The thread that brings a volume's image to what the ledger says, and tells how it is.

use std::sync::Arc;
use std::time::Duration;

use skep_blocks::ImageCopy;
use skep_engine::volume::Gate;
use skep_lease::messages::{Report, Reports, Sheet};
use skep_lease::replica_set::has_changes_of_its_own;
use skep_lease::{Ledger, SILENCE, status};
use skep_runtime::image_disk::watchdog;
use tracing::{error, info, warn};

use super::context::wall_clock;
use super::primary::{self, Holding};
use super::receiver;
use super::volume::{AllVolumes, Volume};

/// Copies grow old without an event, and what has failed is tried again.
const LOOK: Duration = Duration::from_secs(1);

/// What this node is to a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Holder,
    Copy,
    /// Its copy is not needed any more.
    Leaving,
    /// The volume is removed, with all that is in it.
    Removed,
    /// The swarm does not know of it, or this node has left the swarm.
    Stranger,
}

struct Keeper<'a> {
    volume: &'a Arc<Volume>,
    holding: Option<Holding>,
    /// The role whose work is done, as long as nothing changes.
    settled: Option<Role>,
    /// Copies of which the log has said that they are behind.
    behind: Vec<String>,
}

/// Runs until the volume is stopped, or is none of this node's any more.
pub(super) fn run(volume: &Arc<Volume>, all: &AllVolumes) {
    let mut keeper = Keeper {
        volume,
        holding: None,
        settled: None,
        behind: Vec::new(),
    };
    let (place, mut heard) = (&volume.place, 0);
    // Only who has written to an image has it without a moment, whatever became of the record.
    if place.is_placed() && place.image().exists() && ImageCopy::at(&place.dir()).moment().is_none()
    {
        volume.state.lock().record.is_original = true;
    }
    while !volume.stop.is_cancelled() {
        let (role, sheet) = keeper.role();
        let outcome = keeper.step(role, &sheet);
        let problem = outcome.as_ref().err().cloned();
        place.set_gate(
            outcome.unwrap_or_else(|why| Err(format!("this node cannot have it: {why}"))),
        );
        keeper.report(&sheet, problem);
        if volume.is_ending() && keeper.is_ready_to_end() {
            volume.ready_to_end.cancel();
        }
        if keeper.settled == Some(Role::Stranger) && retire(volume, all) {
            return;
        }
        volume.bell.wait(&mut heard, LOOK);
    }
    drop(keeper);
    volume.state.lock().guard = None;
    place.forget();
}

/// Forgets a volume, unless the managers have listed it again.
fn retire(volume: &Volume, all: &AllVolumes) -> bool {
    let _turn = volume.context.listing.lock();
    let state = volume.state.lock();
    if state.is_listed {
        return false;
    }
    volume.stop.cancel();
    let _ = std::fs::remove_file(volume.record_file());
    drop(state);
    volume.place.forget();
    all.lock().remove(&volume.id);
    volume.ready_to_end.cancel();
    volume.bell.ring();
    true
}

impl Keeper<'_> {
    fn role(&self) -> (Role, Sheet) {
        let state = self.volume.state.lock();
        let sheet = state.record.sheet.clone();
        let role = match () {
            () if !state.is_listed => Role::Stranger,
            () if sheet.is_removed => Role::Removed,
            () if state.part.is_holder() => Role::Holder,
            () if sheet.ledger.has(&self.volume.context.node) => Role::Copy,
            () if sheet.ledger.member(&self.volume.context.node).is_some() => Role::Leaving,
            () => Role::Stranger,
        };
        (role, sheet)
    }

    /// An error says why this node cannot have the volume.
    fn step(&mut self, role: Role, sheet: &Sheet) -> Result<Gate, String> {
        let volume = self.volume;
        if self.settled != Some(role) {
            self.settled = None;
            let round = volume.state.lock().round.take();
            round.inspect(|round| round.cancel());
        }
        if matches!(role, Role::Holder | Role::Copy) {
            volume.place.place(sheet).map_err(|it| it.to_string())?;
        }
        if role == Role::Holder {
            return self.hold(sheet);
        }
        let facts = volume.facts.lock();
        let refusal = facts
            .refusal
            .as_ref()
            .map(|why| format!("; this node cannot take it in: {why}"));
        let gate = Err(whereabouts(&sheet.ledger, facts.moment) + &refusal.unwrap_or_default());
        drop(facts);
        if self.settled.is_some() {
            return Ok(gate);
        }
        volume.place.set_gate(gate.clone());
        if volume.place.is_placed() {
            // Nobody else writes, so its task may end in its own way.
            if volume.state.lock().part.is_holder() && !volume.place.users().is_empty() {
                return Ok(gate);
            }
            self.holding = None;
            primary::unmount(volume)?;
            self.give_up(role, sheet)?;
        }
        if role == Role::Copy {
            volume.state.lock().round = Some(volume.stop.child_token());
        }
        self.settled = Some(role);
        Ok(gate)
    }

    fn hold(&mut self, sheet: &Sheet) -> Result<Gate, String> {
        let volume = self.volume;
        let mut holding = match self.holding.take() {
            Some(holding) => holding,
            None => {
                // A round that was broken off has ended when the files are free.
                drop(volume.files.lock());
                if !volume.place.image().exists() {
                    volume.facts.lock().has_image = false;
                    if sheet.ledger.is_made {
                        return Err("its image is missing".to_owned());
                    }
                    let made = volume.place.make_image(volume.options.size);
                    made.map_err(|error| error.to_string())?;
                }
                volume.facts.lock().has_image = true;
                if !sheet.ledger.is_made {
                    return Ok(Err("it is being made".to_owned()));
                }
                Holding::begin(volume)?
            }
        };
        let gate = holding.step(sheet).inspect_err(|_| {
            // Dropping the holding rings, and the next try would begin at once.
            std::thread::sleep(LOOK);
        })?;
        self.holding = Some(holding);
        Ok(gate)
    }

    /// Makes the image a copy, a volume of its own, or nothing. It is not mounted.
    fn give_up(&self, role: Role, sheet: &Sheet) -> Result<(), String> {
        let volume = self.volume;
        let _files = volume.files.lock();
        let copy = ImageCopy::at(&volume.place.dir());
        let member = sheet.ledger.member(&volume.context.node);
        let taken_at = member.and_then(|member| member.taken_at);
        let is_original = volume.state.lock().record.is_original;
        let own = copy.moment().map(|moment| moment.at);
        let is_set_aside = match role {
            Role::Removed => false,
            Role::Stranger => {
                receiver::open(volume).map_err(|error| error.to_string())?;
                true
            }
            _ => is_original && has_changes_of_its_own(own, taken_at),
        };
        if is_set_aside && copy.image().exists() {
            let name = volume.place.set_aside(volume.options.size);
            let name = name.map_err(|error| error.to_string())?;
            warn!(volume.name = %name, "what this node had of a volume with copies is kept as a volume of its own, since it may have changes that no other node got");
        }
        if is_set_aside || role != Role::Copy {
            copy.delete().map_err(|error| error.to_string())?;
        }
        let mut state = volume.state.lock();
        state.record.is_original = false;
        // A full disk must not keep a copy from being deleted.
        volume.save(&mut state).or_else(|why| match role {
            Role::Copy => Err(why),
            _ => Ok(()),
        })?;
        drop(state);
        receiver::open(volume).map_err(|error| error.to_string())?;
        let mut facts = volume.facts.lock();
        (facts.has_image, facts.refusal) = (copy.image().exists(), None);
        Ok(())
    }

    fn is_ready_to_end(&self) -> bool {
        if let Some(holding) = &self.holding {
            return holding.is_ready_to_end();
        }
        let state = self.volume.state.lock();
        let is_relied_on = state.heard.is_some_and(|at| watchdog::now() < at + SILENCE);
        state.record.sheet.ledger.lender() != Some(&self.volume.context.node) || !is_relied_on
    }

    /// Tells the managers, the log, and who inspects the volume on this node.
    fn report(&mut self, sheet: &Sheet, problem: Option<String>) {
        let volume = self.volume;
        let (copies, set_aside) = (volume.copies(), volume.place.all_set_aside());
        let terms = volume.state.lock().part.terms().cloned();
        let grows = self.holding.is_some() && volume.options.size.is_none();
        let full = || (grows && !volume.has_room(0)).then(|| "its disk is full".to_owned());
        let problem = problem.or_else(full);
        let facts = volume.facts.lock();
        let report = Report {
            terms,
            has_image: facts.has_image,
            moment: facts.moment,
            problem: problem.or_else(|| facts.refusal.clone()),
            is_gone: matches!(self.settled, Some(Role::Leaving | Role::Removed)),
            set_aside,
            copies,
        };
        drop(facts);
        let reports = Reports::from([(volume.context.node.clone(), report.clone())]);
        let (ledger, name) = (&sheet.ledger, &volume.name);
        let mut shown = status::of(ledger, volume.options.copies, &reports, wall_clock());
        if let Some(shown) = shown.as_object_mut().filter(|_| self.holding.is_none()) {
            // Only the holder and the managers know of all copies.
            shown.remove("Problem");
        }
        volume.place.set_status(shown);
        for (node, copy) in report.copies.iter().filter(|(_, it)| it.moment.is_some()) {
            let error = copy.failure.as_deref().unwrap_or("it takes too long");
            match (copy.is_fresh, self.behind.iter().position(|it| it == node)) {
                (false, None) => {
                    warn!(volume.name = %name, node.id = %node, %error, "copy of a volume is older than promised, and cannot take over");
                    self.behind.push(node.clone());
                }
                (true, Some(at)) => {
                    info!(volume.name = %name, node.id = %node, "copy of a volume is up to date again");
                    self.behind.remove(at);
                }
                _ => {}
            }
        }
        let before = volume.report.lock().replace(report.clone());
        if before.as_ref() != Some(&report) {
            volume.context.news.notify_one();
        }
        let told = before.and_then(|before| before.problem);
        if let Some(error) = report.problem.filter(|now| told.as_ref() != Some(now)) {
            error!(volume.name = %name, %error, "volume with copies cannot be kept on this node");
        }
    }
}

/// Why a task cannot have the volume on a node that does not hold it.
fn whereabouts(ledger: &Ledger, moment: Option<u64>) -> String {
    let holder = ledger.holder().and_then(|holder| ledger.member(holder));
    let Some(holder) = holder.filter(|holder| !holder.is_leaving) else {
        return "the node that had it has left the swarm, and no copy has taken its place"
            .to_owned();
    };
    let host = &holder.host;
    if !holder.is_down && ledger.wanted.as_ref().is_none_or(|it| *it == holder.node) {
        return format!("this is a copy, and {host} writes to it");
    }
    if !holder.is_down {
        return format!("it is on its way from {host}");
    }
    if let Some(lender) = ledger.lender() {
        return format!(
            "{host} has it and is down; {} is to take over",
            ledger.host(lender)
        );
    }
    let own = moment.map(|moment| format!(" (this one is of {})", status::time(moment)));
    format!(
        "{host} has it and is down, and no copy is known to be as young as promised{}. Bring {host} back, or go on with the newest copy: docker node rm {host}",
        own.unwrap_or_default()
    )
}
