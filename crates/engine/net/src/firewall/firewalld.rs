//! Configures firewalld to let containers' packets pass.
//!
//! firewalld refuses what comes from interfaces that no zone of its own accepts. So the interfaces of
//! containers are in its zone `docker`, as other engines have them, which accepts everything: what may
//! pass is said by skep's own tables and by `DOCKER-USER`. An interface that the administrator has put
//! into another zone stays there.
//!
//! A zone forgets its interfaces when firewalld is reloaded. `net/firewalld_watch.rs` notices that.

use std::path::PathBuf;

use skep_dbus::{BUS, Bus, BusError, Object, Value};
use skep_netlink::Netns;

/// firewalld on the bus, and the interface of the object with everything that is in force.
pub(crate) const NAME: &str = "org.fedoraproject.FirewallD1";
const IN_FORCE: Object<'_> = Object {
    name: NAME,
    path: "/org/fedoraproject/FirewallD1",
    interface: NAME,
};
const ZONES: Object<'_> = Object {
    interface: "org.fedoraproject.FirewallD1.zone",
    ..IN_FORCE
};
const POLICIES: Object<'_> = Object {
    interface: "org.fedoraproject.FirewallD1.policy",
    ..IN_FORCE
};
/// What is loaded at the next start or reload.
const ON_DISK: Object<'_> = Object {
    name: NAME,
    path: "/org/fedoraproject/FirewallD1/config",
    interface: "org.fedoraproject.FirewallD1.config",
};

const ZONE: &str = "docker";
/// Lets packets into the zone from all others.
const POLICY: &str = "docker-forwarding";

/// The firewalld of a network namespace.
#[derive(Debug)]
struct Firewalld(Bus);

impl Firewalld {
    /// `None` if it does not run, or runs for another host.
    fn find(host: &Netns) -> Result<Option<Firewalld>, BusError> {
        let mut bus = match Bus::system() {
            Err(error) if error.is_absent() => return Ok(None),
            bus => bus?,
        };
        let reply = match bus.call(&BUS, "GetConnectionUnixProcessID", &[NAME.into()]) {
            Err(error) if error.is_absent() => return Ok(None),
            reply => reply?,
        };
        let Some(Value::U32(process)) = reply.values.first() else {
            return Ok(None);
        };
        let namespace = PathBuf::from(format!("/proc/{process}/ns/net"));
        Ok(host.is(&namespace).then_some(Firewalld(bus)))
    }

    /// Puts those of the interfaces into the zone that are in none.
    fn add_interfaces(&mut self, interfaces: &[String]) -> Result<(), BusError> {
        self.ensure_zone()?;
        for interface in interfaces {
            if self.zone_of(interface)?.is_empty() {
                let arguments = [ZONE.into(), interface.as_str().into()];
                self.0.call(&ZONES, "addInterface", &arguments)?;
            }
        }
        Ok(())
    }

    /// Takes interfaces out of the zone.
    fn remove_interfaces(&mut self, interfaces: &[String]) -> Result<(), BusError> {
        for interface in interfaces {
            if self.zone_of(interface)? == ZONE {
                let arguments = [ZONE.into(), interface.as_str().into()];
                self.0.call(&ZONES, "removeInterface", &arguments)?;
            }
        }
        Ok(())
    }

    fn zone_of(&mut self, interface: &str) -> Result<String, BusError> {
        let reply = self
            .0
            .call(&ZONES, "getZoneOfInterface", &[interface.into()])?;
        let zone = reply.values.first().and_then(Value::text);
        Ok(zone.unwrap_or_default().to_owned())
    }

    /// Makes the zone and the policy where they are missing. New ones come into force by a reload
    /// only.
    fn ensure_zone(&mut self) -> Result<(), BusError> {
        let has_zone = self.has(&ZONES, "getZones", ZONE)?;
        // firewalld has policies since 0.9. Before that all that is translated may pass anyway.
        let has_policy = self.has(&POLICIES, "getPolicies", POLICY).unwrap_or(true);
        if has_zone && has_policy {
            return Ok(());
        }
        let about = |short: &str| {
            [
                ("short", short.into()),
                ("description", "Networks of containers".into()),
                ("target", "ACCEPT".into()),
            ]
        };
        if !has_zone {
            self.add("addZone2", ZONE, Value::options(about(ZONE)))?;
        }
        if !has_policy {
            let zones = [
                ("ingress_zones", Value::texts(["ANY"])),
                ("egress_zones", Value::texts([ZONE])),
            ];
            let policy = about(POLICY).into_iter().chain(zones);
            self.add("addPolicy", POLICY, Value::options(policy))?;
        }
        tracing::info!(
            zone = ZONE,
            "added a firewalld zone for containers, reloading firewalld"
        );
        self.0.call(&IN_FORCE, "reload", &[]).map(drop)
    }

    fn has(&mut self, object: &Object<'_>, list: &str, name: &str) -> Result<bool, BusError> {
        let reply = self.0.call(object, list, &[])?;
        let names = reply.values.first().map_or(&[][..], Value::items);
        Ok(names.iter().any(|item| item.text() == Some(name)))
    }

    /// Adds a zone or a policy to firewalld's files. One that is there already comes into force by the reload too.
    fn add(&mut self, method: &str, name: &str, settings: Value) -> Result<(), BusError> {
        match self.0.call(&ON_DISK, method, &[name.into(), settings]) {
            Err(BusError::Refused { text, .. }) if text.starts_with("NAME_CONFLICT") => Ok(()),
            other => other.map(drop),
        }
    }
}

/// firewalld's zone for container interfaces. Its calls are slow, so never make them with the state locked.
#[derive(Debug)]
pub(crate) struct ContainerZone {
    host: Netns,
    /// Without rules of its own the daemon leaves the firewall alone.
    is_managed: bool,
}

impl ContainerZone {
    pub fn new(host: Netns, is_managed: bool) -> Self {
        Self { host, is_managed }
    }

    /// Has firewalld, where it runs, let these interfaces' packets pass.
    pub fn add(&self, interfaces: &[String]) {
        self.change(interfaces, Firewalld::add_interfaces);
    }

    /// Tells firewalld, where it runs, that these interfaces are gone.
    pub fn remove(&self, interfaces: &[String]) {
        self.change(interfaces, Firewalld::remove_interfaces);
    }

    fn change(
        &self,
        interfaces: &[String],
        change: impl FnOnce(&mut Firewalld, &[String]) -> Result<(), BusError>,
    ) {
        if interfaces.is_empty() || !self.is_managed {
            return;
        }
        let changed = match Firewalld::find(&self.host) {
            Ok(None) => return,
            Ok(Some(mut firewalld)) => change(&mut firewalld, interfaces),
            Err(error) => Err(error),
        };
        if let Err(error) = changed {
            tracing::warn!(%error, ?interfaces, "adding container interfaces to firewalld failed: it may block \
            their packets");
        }
    }
}
