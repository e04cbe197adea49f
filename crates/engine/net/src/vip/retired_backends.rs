//! Finds backends that left rotation, and decides which of their tracked connections are deleted.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use skep_netlink::conntrack::{Flow, UDP};

use super::Services;
use crate::endpoint_table::BalancedService;
use crate::stale_connections::FlowFilter;

/// A backend that gets no new connections of a service.
#[derive(Debug, PartialEq, Eq)]
struct RetiredBackend {
    vip: IpAddr,
    backend: IpAddr,
    reason: RetirementReason,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetirementReason {
    /// The backend finishes its open connections.
    Draining,
    /// The backend's node does not answer. Connections without an answer so far may go to another
    /// backend.
    Lost,
    /// The backend does not exist any more.
    Dead,
}

impl RetirementReason {
    /// Whether a tracked connection to the backend is deleted. UDP has no connections, so its packets
    /// go to another backend at once.
    pub fn deletes(self, flow: &Flow) -> bool {
        flow.protocol == UDP
            || match self {
                RetirementReason::Draining => false,
                RetirementReason::Lost => !flow.answered,
                RetirementReason::Dead => true,
            }
    }
}

/// The backends of a service that get no new connections any more, each with the reason.
pub(crate) fn retired(
    old: &BalancedService,
    new: Option<&BalancedService>,
) -> Vec<(IpAddr, RetirementReason)> {
    let none = BalancedService::default();
    let new = new.unwrap_or(&none);
    let mut out = Vec::new();
    for ip in old.present.iter().filter(|ip| !new.backends.contains(ip)) {
        if !new.present.contains(ip) {
            out.push((*ip, RetirementReason::Dead));
        } else if new.lost.contains(ip) && !old.lost.contains(ip) {
            out.push((*ip, RetirementReason::Lost));
        } else if old.backends.contains(ip) {
            out.push((*ip, RetirementReason::Draining));
        }
    }
    out
}

impl RetiredBackend {
    /// Whether this connection is to be deleted with the backend.
    fn deletes(&self, flow: &Flow) -> bool {
        let is_to_it = self.vip == flow.destination && self.backend == flow.reply_source;
        is_to_it && self.reason.deletes(flow)
    }
}

/// Where packets go while a service has no backends.
fn closed_port_host(vip: IpAddr) -> IpAddr {
    if vip.is_ipv4() {
        Ipv4Addr::LOCALHOST.into()
    } else {
        Ipv6Addr::LOCALHOST.into()
    }
}

/// The connections of a namespace to delete after a change of its services, if any.
pub(super) fn stale_flows(old: &Services, new: &Services) -> Option<FlowFilter> {
    let retired = retired_backends(old, new);
    if retired.is_empty() {
        return None;
    }
    Some(Box::new(move |flow: &Flow| {
        retired.iter().any(|backend| backend.deletes(flow))
    }))
}

/// The connections to backends that went away while no daemon ran.
pub(super) fn flows_to_unknown_backends(services: &Services) -> FlowFilter {
    let services = services.values();
    let by_address = services.flat_map(|it| it.vips.iter().map(|vip| (*vip, Arc::clone(it))));
    let by_address: BTreeMap<_, _> = by_address.collect();
    Box::new(move |flow: &Flow| {
        let service = by_address.get(&flow.destination);
        service.is_some_and(|service| !service.present.contains(&flow.reply_source))
    })
}

fn retired_backends(old: &Services, new: &Services) -> Vec<RetiredBackend> {
    let mut out = Vec::new();
    for (id, old) in old {
        let new = new.get(id).map(Arc::as_ref);
        for (backend, reason) in retired(old, new) {
            out.extend(old.vips.iter().map(|vip| RetiredBackend {
                vip: *vip,
                backend,
                reason,
            }));
        }
        if new.is_some_and(|new| new.has_first_backends(old)) {
            out.extend(old.vips.iter().map(|vip| RetiredBackend {
                vip: *vip,
                backend: closed_port_host(*vip),
                reason: RetirementReason::Dead,
            }));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(n: u8) -> IpAddr {
        [10, 0, 1, n].into()
    }

    fn services(backends: &[u8], present: &[u8], lost: &[u8]) -> Services {
        let web = BalancedService {
            vips: [ip(2)].into(),
            backends: backends.iter().map(|n| ip(*n)).collect(),
            present: present.iter().map(|n| ip(*n)).collect(),
            lost: lost.iter().map(|n| ip(*n)).collect(),
        };
        [("svc-web".to_owned(), Arc::new(web))].into()
    }

    fn reasons(old: (&[u8], &[u8]), new: (&[u8], &[u8])) -> Vec<(IpAddr, RetirementReason)> {
        let retired = retired_backends(&services(old.0, old.1, &[]), &services(new.0, new.1, &[]));
        retired.into_iter().map(|r| (r.backend, r.reason)).collect()
    }

    #[test]
    fn a_draining_backend_keeps_its_connections() {
        assert_eq!(
            reasons((&[3, 4], &[3, 4]), (&[3], &[3, 4])),
            [(ip(4), RetirementReason::Draining)]
        );
    }

    #[test]
    fn a_removed_backend_loses_them() {
        assert_eq!(
            reasons((&[3, 4], &[3, 4]), (&[3], &[3])),
            [(ip(4), RetirementReason::Dead)]
        );
        assert_eq!(
            reasons((&[3], &[3, 4]), (&[3], &[3])),
            [(ip(4), RetirementReason::Dead)]
        );
    }

    #[test]
    fn connections_from_before_the_first_backend_are_deleted() {
        assert_eq!(
            reasons((&[], &[3]), (&[3], &[3])),
            [([127, 0, 0, 1].into(), RetirementReason::Dead)]
        );
    }

    #[test]
    fn an_unchanged_service_keeps_its_connections() {
        assert_eq!(reasons((&[3], &[3]), (&[3, 4], &[3, 4])), []);
    }

    #[test]
    fn a_lost_backend_loses_what_it_has_not_answered() {
        let retired = retired_backends(
            &services(&[3, 4], &[3, 4], &[]),
            &services(&[3], &[3, 4], &[4]),
        );
        assert_eq!(retired.len(), 1);
        assert_eq!(retired[0].reason, RetirementReason::Lost);
    }
}
