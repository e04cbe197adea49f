//! Networks of plugins: the plugin makes the interface, and the engine puts it into the container.

use std::net::IpAddr;
use std::sync::Arc;

use skep_net::{Cidr, EndpointSpec};
use skep_objects::ErrorKind;
use skep_objects::api::network::{EndpointSettings, IpamConfig};
use skep_plugin::PluginError;
use skep_plugin::network::{Interface, NetworkDriver, Pool, StaticRoute};

use super::endpoint_settings::{settings, shape};
use super::{JoinedLease, Lease, Member, NetworkRecord, Networks};
use crate::error::{EngineError, Result};

impl Networks {
    /// Has a plugin make its network.
    pub(super) async fn create_by_plugin(&self, record: &mut NetworkRecord) -> Result<()> {
        let driver = NetworkDriver::get(&self.0.plugins, &record.driver).await;
        let driver = driver.map_err(failed("create network", record))?;
        driver.name().clone_into(&mut record.driver);
        let options = record.options.clone().unwrap_or_default();
        let pools = pools(record);
        let created = driver.create_network(&record.id, &options, &pools);
        created.await.map_err(failed("create network", record))
    }

    /// Has a plugin delete its network. One that is not there has none.
    pub(super) async fn delete_by_plugin(&self, record: &NetworkRecord) -> Result<()> {
        let farewells = self.state().farewells.remove(&record.id);
        if let Some(farewells) = farewells {
            // They end with the plugin's deadline.
            drop(farewells.write().await);
        }
        let deleted = async {
            let driver = NetworkDriver::get(&self.0.plugins, &record.driver).await?;
            driver.delete_network(&record.id).await
        };
        match deleted.await {
            Err(error) if error.is_absent() => {
                tracing::warn!(network.name = %record.name, %error, "network is removed without its plugin");
                Ok(())
            }
            deleted => deleted.map_err(failed("remove network", record)),
        }
    }

    /// Connects a container, with the plugin's addresses if none are assigned otherwise.
    pub(super) async fn join_by_plugin(
        &self,
        mut lease: Lease,
        member: &Member,
        leads: [bool; 2],
    ) -> Result<JoinedLease> {
        let joined = self.attach_by_plugin(&mut lease, member, leads).await;
        if joined.is_err() {
            self.give_back(&lease);
            self.leave_plugin(&lease.network, &lease.endpoint_id);
        }
        let settings = joined?;
        self.count(&lease.network, member, &settings);
        self.publish("connect", &lease.network, Some(&member.id));
        Ok(JoinedLease { settings })
    }

    async fn attach_by_plugin(
        &self,
        lease: &mut Lease,
        member: &Member,
        leads: [bool; 2],
    ) -> Result<EndpointSettings> {
        let network = lease.network.clone();
        let fail = || {
            failed(
                "failed to set up container networking: join network",
                &network,
            )
        };
        let driver = NetworkDriver::wait_for(&self.0.plugins, &network.driver).await;
        let driver = driver.map_err(fail())?;
        let address = |v4: bool| {
            let mut own = lease.addresses.iter().filter(|cidr| cidr.is_ipv4() == v4);
            own.next().map(Cidr::to_string).unwrap_or_default()
        };
        let given = Interface {
            address: address(true),
            address_v6: address(false),
            mac_address: lease.mac.map(|mac| mac.to_string()).unwrap_or_default(),
        };
        let options = lease.wanted.driver_opts.clone().unwrap_or_default();
        let (id, endpoint) = (&network.id, &lease.endpoint_id);
        let made = driver.create_endpoint(id, endpoint, &given, &options).await;
        let made = made.map_err(fail())?;
        let sandbox = self.0.net.netns_path(&member.netns);
        let joined = driver.join(id, endpoint, &sandbox).await.map_err(fail())?;
        let own = [&made.address, &made.address_v6];
        lease
            .addresses
            .extend(own.iter().filter_map(|text| text.parse::<Cidr>().ok()));
        lease.mac = lease.mac.or_else(|| made.mac_address.parse().ok());
        let has_no_pool = lease.gateways.is_empty();
        let gateways = [&joined.gateway, &joined.gateway_v6];
        lease.gateways = gateways
            .iter()
            .filter(|_| !(network.swarm && network.internal))
            .filter_map(|text| text.parse::<IpAddr>().ok())
            .collect();

        let mut spec = EndpointSpec::new(endpoint, id, &member.netns);
        shape(&mut spec, &network, &lease.wanted)?;
        if !joined.interface_name.dst_prefix.is_empty() {
            spec.ifname_prefix = joined.interface_name.dst_prefix;
        }
        let routes = joined.static_routes.iter().flatten();
        spec.routes = routes
            .map(|route| parse_route(route, &network))
            .collect::<Result<_>>()?;
        spec.given = Some(joined.interface_name.src_name);
        spec.addresses.clone_from(&lease.addresses);
        spec.link_local.clone_from(&lease.link_local);
        spec.names.clone_from(&lease.names);
        spec.mac = lease.mac;
        let ways_out = lease.gateways.iter().copied();
        spec.default_gateways
            .extend(ways_out.filter(|ip| has_no_pool || leads[usize::from(ip.is_ipv6())]));
        let doing = format!(
            "failed to set up container networking: join network {}",
            network.name
        );
        let attached = self.kernel(&doing, move |net| net.attach(&spec)).await?;
        Ok(settings(lease, Some(&attached)))
    }

    /// Notifies a plugin in the background that an endpoint is gone, so that the caller does not wait.
    pub(super) fn leave_plugin(&self, network: &NetworkRecord, endpoint: &str) {
        if !network.is_by_plugin() || endpoint.is_empty() {
            return;
        }
        let (plugins, driver) = (self.0.plugins.clone(), network.driver.clone());
        let (network, endpoint) = (network.id.clone(), endpoint.to_owned());
        let farewells = Arc::clone(self.state().farewells.entry(network.clone()).or_default());
        let farewell = farewells.try_read_owned();
        // It ends with the plugin's deadline.
        skep_async::spawn(async move {
            let removed = async {
                let driver = NetworkDriver::get(&plugins, &driver).await?;
                driver.remove_endpoint(&network, &endpoint).await
            };
            if let Err(error) = removed.await {
                tracing::warn!(network.id = %network, %error, "removing the endpoint of a container by its plugin failed");
            }
            drop(farewell);
        });
    }
}

fn parse_route(route: &StaticRoute, network: &NetworkRecord) -> Result<(Cidr, Option<IpAddr>)> {
    let StaticRoute {
        destination,
        next_hop,
    } = route;
    let hop = (!next_hop.is_empty()).then(|| next_hop.parse()).transpose();
    let parsed = destination.parse().ok().zip(hop.ok());
    parsed.ok_or_else(|| EngineError::Network {
        doing: format!(
            "failed to set up container networking: join network {}",
            network.name
        ),
        reason: format!(
            "plugin {} returned an invalid route: to {destination:?} by {next_hop:?}",
            network.driver
        ),
        kind: ErrorKind::InvalidArgument,
    })
}

/// The subnets in Docker's form.
pub(super) fn pools(record: &NetworkRecord) -> Vec<Pool> {
    let space = match record.address_space.as_str() {
        "" if record.swarm => "GlobalDefault",
        "" => "LocalDefault",
        space => space,
    };
    let pool = |config: &IpamConfig| {
        let others = config.aux_address.clone().unwrap_or_default();
        Pool::new(space, &config.subnet, &config.gateway, others)
    };
    record.ipam.config.iter().flatten().map(pool).collect()
}

pub(super) fn failed(
    doing: &str,
    record: &NetworkRecord,
) -> impl FnOnce(PluginError) -> EngineError + use<> {
    let doing = format!("{doing} {}", record.name);
    move |error| EngineError::Network {
        doing,
        reason: error.to_string(),
        // A client would take "not found" for a missing image.
        kind: match error.kind() {
            ErrorKind::NotFound => ErrorKind::InvalidArgument,
            kind => kind,
        },
    }
}
