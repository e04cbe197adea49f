//! What happens in a run, step by step: `SKEP_TRACE=1` beside `SKEP_SEED`.

use skep_store::raft::SteppedMember;

use super::cluster::Cluster;
use super::host::Host;

impl Cluster {
    /// Tells of each member: its role (with `!` where it takes writes), its term, what it has applied, who
    /// the members are for it, and how it is.
    pub(super) fn tell(&self) {
        let (now, clients) = (self.now, self.clients.len());
        let hosts = self.hosts.iter();
        let members: Vec<String> = hosts.map(|(id, host)| line(*id, host, now)).collect();
        eprintln!("{now}: {clients} clients, {}", members.join(", "));
    }
}

fn line(id: u64, host: &Host, now: u64) -> String {
    let Some(member) = &host.member else {
        return format!("{id} down");
    };
    let status = member.status();
    let still = match host.hanging_since.is_some() || host.paused_until > now {
        true => " stands still",
        false => "",
    };
    format!(
        "{id} {:?}{} term {} at {} of {:?} {:?}{still}",
        status.role,
        if status.is_leading { "!" } else { "" },
        status.term,
        member.applied(),
        ids(member),
        status.health
    )
}

fn ids(member: &SteppedMember) -> Vec<u64> {
    let members = member.membership().members();
    members.map(|member| member.raft_id).collect()
}
