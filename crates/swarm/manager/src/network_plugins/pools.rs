//! Pools and addresses of a plugin. Those requested together are all allocated, or else released.

use std::net::IpAddr;

use skep_objects::swarmkit::{IpamConfig, Network};
use skep_plugin::PluginError;
use skep_plugin::ipam::{AddressFor, GATEWAY, IpamDriver, PoolRequest};

use crate::allocator::cidr::Cidr;
use crate::plugin_records::{Grant, GrantedPool};

type Result<T> = std::result::Result<T, PluginError>;

/// For calls that may be repeats: a refusal means that the plugin has nothing to do.
pub(super) fn unless_refused<T>(answer: Result<T>) -> Result<Option<T>> {
    match answer {
        Err(error) if error.is_refusal() || error.is_unknown_method() => Ok(None),
        answer => answer.map(Some),
    }
}

fn ip(text: &str) -> Option<IpAddr> {
    text.split('/').next()?.parse().ok()
}

/// The address with the pool's prefix length, if it is in the pool.
fn within(pool: &GrantedPool, address: IpAddr) -> Option<Cidr> {
    let subnet: Cidr = pool.subnet.parse().ok()?;
    let address = Cidr::new(address, subnet.prefix())?;
    (address.network() == subnet).then_some(address)
}

fn request(space: &str, network: &Network, config: &IpamConfig, v6: bool) -> PoolRequest {
    let ipam = network.spec.as_ref().and_then(|spec| spec.ipam.as_ref());
    let driver = ipam.and_then(|ipam| ipam.driver.clone());
    PoolRequest {
        address_space: space.to_owned(),
        pool: config.subnet.clone(),
        sub_pool: config.range.clone(),
        options: driver.unwrap_or_default().options,
        v6,
    }
}

/// The pools of a new network, with their gateways. The plugin chooses what the user did not specify.
pub(super) async fn request_all(
    driver: &IpamDriver,
    space: &str,
    network: &Network,
) -> Result<Vec<GrantedPool>> {
    let spec = network.spec.clone().unwrap_or_default();
    let configs = spec.ipam.unwrap_or_default().configs.into_iter();
    let mut wanted: Vec<_> = configs.map(|it| (it.subnet.contains(':'), it)).collect();
    for (is_v6, is_on) in [(false, true), (true, spec.ipv6_enabled)] {
        if is_on && !wanted.iter().any(|(v6, _)| *v6 == is_v6) {
            wanted.push((is_v6, IpamConfig::default()));
        }
    }
    wanted.sort_by_key(|(is_v6, _)| *is_v6);
    let mut pools = Vec::new();
    for (is_v6, config) in wanted {
        let request = request(space, network, &config, is_v6);
        if let Err(error) = request_one(driver, &request, config, &mut pools).await {
            // The first failure is the one to report.
            let _ = release_all(driver, &pools).await;
            return Err(error);
        }
    }
    Ok(pools)
}

/// Adds to `pools` what the plugin gave, and nothing else, also after a failure.
async fn request_one(
    driver: &IpamDriver,
    request: &PoolRequest,
    config: IpamConfig,
    pools: &mut Vec<GrantedPool>,
) -> Result<()> {
    let given = driver.request_pool(request).await?;
    let mut pool = GrantedPool {
        id: given.id,
        range: config.range,
        ..GrantedPool::default()
    };
    let filled = async {
        let bad = |_| {
            driver.nonsense(
                "RequestPool",
                &format!("{:?} is not a valid subnet", given.pool),
            )
        };
        let subnet = given.pool.parse::<Cidr>().map_err(bad)?;
        pool.subnet = subnet.network().to_string();
        let told = given.data.get(GATEWAY).and_then(|told| ip(told));
        let gateway = match (ip(&config.gateway), told) {
            (None, Some(told)) => told,
            (wanted, _) => {
                let given = take_one(driver, &pool, wanted, AddressFor::Gateway).await?;
                given.address()
            }
        };
        pool.gateway = gateway.to_string();
        for (name, address) in config.reserved {
            let given = take_one(driver, &pool, ip(&address), AddressFor::Reserve).await?;
            pool.reserved.insert(name, given.address().to_string());
        }
        Ok(())
    };
    let filled = filled.await;
    pools.push(pool);
    filled
}

/// Requests a network's existing pools again. Returns them with the ids that are valid from now on.
pub(super) async fn request_again(
    driver: &IpamDriver,
    grant: &Grant,
    network: &Network,
) -> Result<Vec<GrantedPool>> {
    let mut pools = grant.pools.clone();
    if pools.is_empty() {
        let configs = network.ipam.iter().flat_map(|ipam| &ipam.configs);
        pools.extend(configs.cloned().map(|config| GrantedPool {
            id: String::new(),
            subnet: config.subnet,
            range: config.range,
            gateway: config.gateway,
            reserved: config.reserved,
        }));
    }
    for pool in &mut pools {
        let request = request(&grant.address_space, network, &pool.config(), pool.is_v6());
        match driver.request_pool(&request).await {
            Ok(given) => pool.id = given.id,
            Err(error) if error.is_refusal() && !pool.id.is_empty() => {}
            Err(error) => return Err(error),
        }
        let reserved = pool.reserved.values().map(|it| (it, AddressFor::Reserve));
        let all: Vec<_> = reserved
            .chain([(&pool.gateway, AddressFor::Gateway)])
            .collect();
        for (address, whom) in all {
            if let Some(address) = ip(address) {
                unless_refused(driver.request_address(&pool.id, Some(address), whom).await)?;
            }
        }
    }
    Ok(pools)
}

pub(super) async fn release_all(driver: &IpamDriver, pools: &[GrantedPool]) -> Result<()> {
    for pool in pools {
        let own = pool.reserved.values().chain([&pool.gateway]);
        let own: Vec<IpAddr> = own.filter_map(|text| ip(text)).collect();
        for address in own {
            unless_refused(driver.release_address(&pool.id, address).await)?;
        }
        unless_refused(driver.release_pool(&pool.id).await)?;
    }
    Ok(())
}

async fn take_one(
    driver: &IpamDriver,
    pool: &GrantedPool,
    wanted: Option<IpAddr>,
    whom: AddressFor<'_>,
) -> Result<Cidr> {
    let given = driver.request_address(&pool.id, wanted, whom).await?;
    let address = ip(&given).and_then(|address| within(pool, address));
    address.ok_or_else(|| {
        let why = format!("{given:?} is not an address of {}", pool.subnet);
        driver.nonsense("RequestAddress", &why)
    })
}

/// Requests exactly this address. If it is in no pool, it is requested from the first one, for the plugin to refuse.
pub(super) async fn take_named(
    driver: &IpamDriver,
    pools: &[GrantedPool],
    address: &str,
) -> Result<Cidr> {
    let wanted = ip(address);
    let has = |pool: &&GrantedPool| wanted.is_some_and(|ip| within(pool, ip).is_some());
    let pool = pools.iter().find(has).or(pools.first());
    let Some((pool, wanted)) = pool.zip(wanted) else {
        let why = format!("{address:?} is not an address of the network");
        return Err(driver.nonsense("RequestAddress", &why));
    };
    take_one(driver, pool, Some(wanted), AddressFor::Container("")).await
}

/// An address of each family, from the first pool that has one; those in `requested` where there are any.
pub(super) async fn take(
    driver: &IpamDriver,
    pools: &[GrantedPool],
    requested: &[String],
) -> Result<Vec<String>> {
    let mut taken = Vec::new();
    for is_v6 in [false, true] {
        let is_of_family = |text: &&String| ip(text).is_some_and(|ip| ip.is_ipv6() == is_v6);
        let mut address = None;
        if let Some(named) = requested.iter().find(is_of_family) {
            address = Some(take_named(driver, pools, named).await);
        } else {
            for pool in pools {
                if pool.is_v6() == is_v6 && !matches!(address, Some(Ok(_))) {
                    address = Some(take_one(driver, pool, None, AddressFor::Container("")).await);
                }
            }
        }
        match address.transpose() {
            Ok(address) => taken.extend(address.map(|address| address.to_string())),
            Err(error) => {
                // The first failure is the one to report.
                let _ = give_back(driver, pools, &taken).await;
                return Err(error);
            }
        }
    }
    Ok(taken)
}

pub(super) async fn give_back(
    driver: &IpamDriver,
    pools: &[GrantedPool],
    addresses: &[String],
) -> Result<()> {
    for text in addresses {
        let Some(address) = ip(text) else { continue };
        if let Some(pool) = pools.iter().find(|pool| within(pool, address).is_some()) {
            unless_refused(driver.release_address(&pool.id, address).await)?;
        }
    }
    Ok(())
}
