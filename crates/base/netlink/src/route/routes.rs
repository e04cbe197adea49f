//! Routes.

use std::net::{IpAddr, Ipv6Addr};

use super::{RouteSocket, family};
use crate::Cidr;
use crate::wire::{Message, flag};
use crate::{NetlinkError, Reply};

const NEWROUTE: u16 = 24;
pub(super) const DELROUTE: u16 = 25;
const GETROUTE: u16 = 26;
// RTA_*
const DST: u16 = 1;
const OIF: u16 = 4;
const GATEWAY: u16 = 5;
const METRIC: u16 = 6;
const METRICS: u16 = 8;
const TABLE: u16 = 15;
/// `RTAX_MTU`.
const METRIC_MTU: u16 = 2;
/// `RTAX_ADVMSS`.
const METRIC_ADVERTISED_MSS: u16 = 8;

const TABLE_MAIN: u32 = 254;
const PROTO_STATIC: u8 = 4;
const SCOPE_LINK: u8 = 253;
const TYPE_UNICAST: u8 = 1;
const TYPE_LOCAL: u8 = 2;
const TABLE_LOCAL: u32 = 255;
/// `RTNH_F_ONLINK`.
const FLAG_ON_LINK: u32 = 4;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    /// Where to; `None` is the default route of the gateway's family.
    pub to: Option<Cidr>,
    /// Next hop; `None` is on the link.
    pub gateway: Option<IpAddr>,
    /// `onlink`: the next hop is on the link, although no route says so. It is not read from the kernel.
    pub is_gateway_on_link: bool,
    /// Link.
    pub index: u32,
    /// Table; 0 is the main one.
    pub table: u32,
    /// Metric; 0 is the kernel's default.
    pub metric: u32,
    /// Whether it is an IPv4 route.
    pub v4: bool,
    /// Whether the destination is this host.
    pub local: bool,
    /// The largest packet; 0 is the link's MTU. It is not read from the kernel.
    pub mtu: u32,
    /// The MSS that TCP announces; 0 follows from the MTU. It is not read from the kernel.
    pub advertised_mss: u32,
}

impl Route {
    /// Makes `::1` local also for translated packets that arrive on this link, like `route_localnet` in IPv4.
    /// Packets that already have this address when they arrive are dropped before any translation.
    pub fn loopback_v6_at(index: u32) -> Route {
        Route {
            to: Some(Cidr::host(IpAddr::V6(Ipv6Addr::LOCALHOST))),
            gateway: None,
            index,
            table: TABLE_LOCAL,
            // The loopback's own route takes precedence.
            metric: 1024,
            v4: false,
            local: true,
            is_gateway_on_link: false,
            mtu: 0,
            advertised_mss: 0,
        }
    }

    /// The default route over a gateway.
    pub fn default_via(gateway: IpAddr, index: u32) -> Route {
        Route {
            gateway: Some(gateway),
            ..Route::default_by(index, gateway.is_ipv4())
        }
    }

    /// The default route by a link without a gateway.
    pub fn default_by(index: u32, v4: bool) -> Route {
        Route {
            to: None,
            gateway: None,
            index,
            table: 0,
            metric: 0,
            v4,
            local: false,
            is_gateway_on_link: false,
            mtu: 0,
            advertised_mss: 0,
        }
    }

    /// The route to a subnet on a link.
    pub fn on_link(subnet: Cidr, index: u32) -> Route {
        Route {
            to: Some(subnet),
            ..Route::default_by(index, subnet.is_ipv4())
        }
    }

    fn message(&self, kind: u16, flags: u16) -> Message {
        let prefix = self.to.map_or(0, |c| c.prefix);
        let scope = if self.gateway.is_some() || !self.v4 {
            0
        } else {
            SCOPE_LINK
        };
        let mut fixed = [
            family(self.v4),
            prefix,
            0,
            0,
            0,
            // A route is deleted regardless of which program added it.
            if kind == DELROUTE { 0 } else { PROTO_STATIC },
            scope,
            if self.local { TYPE_LOCAL } else { TYPE_UNICAST },
            0,
            0,
            0,
            0,
        ];
        if self.is_gateway_on_link {
            fixed[8..].copy_from_slice(&FLAG_ON_LINK.to_ne_bytes());
        }
        let mut m = Message::new(kind, flags).fixed(&fixed);
        if let Some(to) = self.to {
            m.put_ip(DST, to.network().addr);
        }
        if let Some(gateway) = self.gateway {
            m.put_ip(GATEWAY, gateway);
        }
        if self.index != 0 {
            m.put_u32(OIF, self.index);
        }
        m.put_u32(
            TABLE,
            if self.table == 0 {
                TABLE_MAIN
            } else {
                self.table
            },
        );
        if self.metric != 0 {
            m.put_u32(METRIC, self.metric);
        }
        if self.mtu != 0 || self.advertised_mss != 0 {
            m.nest(METRICS, |m| {
                m.put_u32(METRIC_MTU, self.mtu);
                m.put_u32(METRIC_ADVERTISED_MSS, self.advertised_mss);
            });
        }
        m
    }
}

impl RouteSocket {
    /// Sets a route, replacing one to the same destination.
    pub fn set_route(&mut self, route: &Route) -> Result<(), NetlinkError> {
        self.request(route.message(NEWROUTE, flag::CREATE | flag::REPLACE))?;
        self.kept.set_route(route);
        Ok(())
    }

    /// Fails if there is a route to the same destination.
    pub(super) fn create_route(&mut self, route: &Route) -> Result<(), NetlinkError> {
        self.request(route.message(NEWROUTE, flag::CREATE | flag::EXCL))
    }

    /// Removes a route; a missing route is not an error.
    pub fn delete_route(&mut self, route: &Route) -> Result<(), NetlinkError> {
        self.kept.remove_route(route);
        match self.request(route.message(DELROUTE, 0)) {
            Err(e) if e.missing() => Ok(()),
            other => other,
        }
    }

    /// The unicast routes of all tables, both families.
    pub fn routes(&mut self) -> Result<Vec<Route>, NetlinkError> {
        let mut out = self.routes_of(true)?;
        out.extend(self.routes_of(false)?);
        Ok(out)
    }

    pub fn routes_of(&mut self, v4: bool) -> Result<Vec<Route>, NetlinkError> {
        let fixed = [family(v4), 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
        let replies = self.socket.dump(Message::new(GETROUTE, 0).fixed(&fixed))?;
        // A kernel without this family returns the routes of all other families.
        let routes = replies.iter().filter_map(parse);
        Ok(routes.filter(|route| route.v4 == v4).collect())
    }
}

pub(super) fn parse(reply: &Reply) -> Option<Route> {
    if reply.u8_at(7)? != TYPE_UNICAST {
        return None;
    }
    let prefix = reply.u8_at(1)?;
    let v4 = reply.u8_at(0)? == super::FAMILY_V4;
    let attrs = reply.attrs(12);
    let table = attrs.find(TABLE).and_then(|a| a.u32()).unwrap_or(0);
    Some(Route {
        to: attrs
            .find(DST)
            .and_then(|a| a.ip())
            .map(|ip| Cidr::new(ip, prefix)),
        gateway: attrs.find(GATEWAY).and_then(|a| a.ip()),
        index: attrs.find(OIF).and_then(|a| a.u32()).unwrap_or(0),
        table: if table == TABLE_MAIN { 0 } else { table },
        metric: attrs.find(METRIC).and_then(|a| a.u32()).unwrap_or(0),
        v4,
        local: false,
        is_gateway_on_link: false,
        mtu: 0,
        advertised_mss: 0,
    })
}
