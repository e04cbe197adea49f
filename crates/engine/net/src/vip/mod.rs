//! Service addresses (virtual IPs).
//!
//! - `router`: one balancer for all containers of an overlay network on this node.
//! - `steering`: which frames of the network's bridges go through that router.
//! - `table`: the rules, in the network's namespace or in a container's own.
//! - `retired_backends`: which tracked connections end with a backend.
//! - `used_backends`: which backends have tracked connections at all.

mod retired_backends;
mod router;
mod steering;
mod table;
pub(crate) mod used_backends;

use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) use self::retired_backends::{RetirementReason, retired};
pub(crate) use self::router::{PERMANENT_V4, RoutedSubnet, ServiceRouter};
pub(crate) use self::table::{Place, VipTables};
use crate::endpoint_table::BalancedService;

/// Services by network and id.
pub(crate) type Services = BTreeMap<String, Arc<BalancedService>>;

/// Services that may have changed; `None` is one that is gone.
pub(crate) type ServiceChanges = BTreeMap<String, Option<Arc<BalancedService>>>;
