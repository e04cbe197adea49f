//! Requests to systemd, on hosts that use it: whether the host is going down, and separate units for
//! containers and shims.

mod scope;

use std::path::Path;

use skep_dbus::{Bus, BusError, Object, Value};

pub(crate) use scope::{Scope, leave_service, set_weights};

const NAME: &str = "org.freedesktop.systemd1";
/// Where systemd listens for root, whether a message bus runs or not: it ends earlier than the host.
const SOCKET: &str = "/run/systemd/private";

/// Whether systemd runs this host; `sd_booted(3)` looks at the same directory.
#[must_use]
pub fn runs_here() -> bool {
    Path::new("/run/systemd/system").is_dir()
}

/// Whether the host is on its way down: `shutdown.target` has a job then, and keeps it until every
/// service has ended. The manager's own state tells of a shutdown only after a finished boot.
///
/// # Errors
/// systemd does not answer.
pub fn is_shutting_down() -> Result<bool, BusError> {
    let target = Object {
        name: NAME,
        path: "/org/freedesktop/systemd1/unit/shutdown_2etarget",
        interface: "org.freedesktop.DBus.Properties",
    };
    let property = ["org.freedesktop.systemd1.Unit".into(), "Job".into()];
    let reply = connect()?.call(&target, "Get", &property)?;
    Ok(reply.values.first().is_some_and(is_job))
}

/// A number that is not zero, with the path of the job.
fn is_job(property: &Value) -> bool {
    let Value::Variant(pair) = property else {
        return false;
    };
    matches!(&**pair, Value::Struct(fields) if matches!(fields[..], [Value::U32(1..), _]))
}

fn connect() -> Result<Bus, BusError> {
    Bus::connect_to_peer(Path::new(SOCKET)).or_else(|_| Bus::system())
}

/// The unit that a process is in, from its `/proc/PID/cgroup`.
fn unit_of(cgroups: &str) -> Option<&str> {
    let mut lines = cgroups.lines().filter_map(|line| {
        let (_, rest) = line.split_once(':')?;
        rest.split_once(':')
    });
    // On a host with both versions systemd counts by its own hierarchy of version 1.
    let named = lines.clone().find(|(name, _)| *name == "name=systemd");
    let (_, path) = named.or_else(|| lines.find(|(name, _)| name.is_empty()))?;
    let is_unit = |part: &&str| part.ends_with(".service") || part.ends_with(".scope");
    path.split('/').find(is_unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_has_a_number() {
        let property = |number: u32| {
            let path = Value::Path("/".to_owned());
            Value::Variant(Box::new(Value::Struct(vec![number.into(), path])))
        };
        assert!(is_job(&property(42)) && !is_job(&property(0)));
        assert!(!is_job(&Value::U32(1)));
    }

    #[test]
    fn a_process_is_found_in_its_unit() {
        let check = |text: &str, unit: Option<&str>| assert_eq!(unit_of(text), unit, "{text}");
        check("0::/system.slice/skep.service\n", Some("skep.service"));
        check("0::/a.slice/b.scope/inner\n", Some("b.scope"));
        check(
            "3:cpu:/skep/1\n1:name=systemd:/system.slice/x.service\n0::/\n",
            Some("x.service"),
        );
        check("0::/\n", None);
        check("", None);
    }
}
