//! Solves ACME challenges: HTTP-01 and TLS-ALPN-01 on every node, or DNS-01 with a DNS record.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use instant_acme::{
    AuthorizationState, AuthorizationStatus, ChallengeType, Identifier, Order, OrderStatus,
    RetryPolicy,
};
use rcgen::{CertificateParams, CustomExtension};
use sha2::{Digest as _, Sha256};
use skep_acme_dns::{Provider, Records};
use skep_objects::skep_v1::FrontCertificate;

use super::order_error::OrderError;
use super::server::{Challenges, FrontStates};

/// For validation and issuance, which take some CAs more than a minute.
pub(super) const POLLING: RetryPolicy = RetryPolicy::new()
    .backoff(1.3)
    .timeout(Duration::from_secs(180));

pub(super) struct ChallengeSolver<'a> {
    states: &'a FrontStates,
    /// An error if the DNS provider is configured wrongly.
    records: Option<Result<Records, String>>,
    names: &'a [String],
    failures: u32,
    taken_ports: &'a BTreeSet<u16>,
    shown: Challenges,
}

impl<'a> ChallengeSolver<'a> {
    pub fn new(
        states: &'a FrontStates,
        dns: Option<Result<Provider, String>>,
        names: &'a [String],
        failures: u32,
        taken_ports: &'a BTreeSet<u16>,
    ) -> Self {
        Self {
            states,
            records: dns.map(|it| it.map(Records::new)),
            names,
            failures,
            taken_ports,
            shown: Challenges::default(),
        }
    }

    /// Publishes the challenge responses, and waits until the CA has validated them.
    pub async fn solve(&mut self, order: &mut Order, thumbprint: &str) -> Result<(), OrderError> {
        let mut dns_error = String::new();
        let mut chosen = BTreeMap::new();
        let mut authorizations = order.authorizations();
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization?;
            if authorization.status == AuthorizationStatus::Valid {
                continue;
            }
            let name = name_of(&authorization);
            let mut ways = self.ways(&authorization, &name)?.into_iter();
            let mut way = ways.next();
            if way == Some(ChallengeType::Dns01)
                && let Err(error) = self.set_record(&authorization, &name, thumbprint).await
            {
                // The provider may not have this domain's zone.
                way = Some(ways.next().ok_or_else(|| error.clone())?);
                dns_error = format!("; DNS-01: {error}");
            }
            let way =
                way.ok_or_else(|| format!("the CA offers no supported challenge for {name}"))?;
            chosen.insert(authorization.url().to_owned(), way.clone());
            let challenge = authorization.challenge(way.clone());
            let challenge = challenge.ok_or("the ACME challenge is no longer offered")?;
            let expected = challenge.key_authorization();
            let before = self.shown.clone();
            match way {
                ChallengeType::Dns01 => {}
                ChallengeType::TlsAlpn01 => self
                    .shown
                    .certificates
                    .all
                    .push(certificate(&name, expected.digest().as_ref())?),
                _ => drop(
                    self.shown
                        .texts
                        .insert(challenge.token.clone(), expected.as_str().to_owned()),
                ),
            }
            self.states.replace_challenges(&before, &self.shown);
        }
        // A wildcard and its base domain share a record name, which the CA's resolver caches at the first validation.
        if let Some(Ok(records)) = &mut self.records {
            records.await_propagation().await;
        }
        self.states.wait_for_acks().await;
        let mut authorizations = order.authorizations();
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization?;
            let Some(way) = chosen.remove(authorization.url()) else {
                continue;
            };
            let challenge = authorization.challenge(way);
            let mut challenge = challenge.ok_or("the ACME challenge is no longer offered")?;
            challenge.set_ready().await?;
        }
        let mut error = match order.poll_ready(&POLLING).await {
            Ok(OrderStatus::Ready) => return Ok(()),
            Ok(_) => refusal(order).await,
            Err(error) => OrderError::from(error),
        };
        error.message += &dns_error;
        Err(error)
    }

    /// `thumbprint` is that of the account's key (RFC 8555, 8.4).
    async fn set_record(
        &mut self,
        asked: &AuthorizationState,
        name: &str,
        thumbprint: &str,
    ) -> Result<(), String> {
        let challenge = asked
            .challenges
            .iter()
            .find(|it| it.r#type == ChallengeType::Dns01);
        let (records, challenge) = self
            .records
            .as_mut()
            .zip(challenge)
            .ok_or("DNS-01 is not available")?;
        let value =
            URL_SAFE_NO_PAD.encode(Sha256::digest(format!("{}.{thumbprint}", challenge.token)));
        records
            .as_mut()
            .map_err(|error| error.clone())?
            .set(name, &value)
            .await
            .map_err(|error| error.to_string())
    }

    /// The challenge types that can be used. After a failure another one is the first: a firewall may block port 80.
    fn ways(&self, asked: &AuthorizationState, name: &str) -> Result<Vec<ChallengeType>, String> {
        let by_port = [(80, ChallengeType::Http01), (443, ChallengeType::TlsAlpn01)]
            .into_iter()
            .filter(|(port, _)| !asked.wildcard && !self.taken_ports.contains(port));
        let ways: Vec<ChallengeType> = self
            .records
            .iter()
            .map(|_| ChallengeType::Dns01)
            .chain(by_port.map(|(_, way)| way))
            .collect();
        if ways.is_empty() {
            return Err(format!(
                "*.{name} needs a DNS-01 challenge: configure a DNS provider with skep swarm update --acme-dns"
            ));
        }
        let is_offered = |way: &ChallengeType| asked.challenges.iter().any(|it| it.r#type == *way);
        let mut offered: Vec<ChallengeType> = ways.into_iter().filter(is_offered).collect();
        let turn = usize::try_from(self.failures).unwrap_or(0) % offered.len().max(1);
        // The wildcard needs the same record name to work, and the error of another type would hide why it does not.
        if !self.names.contains(&format!("*.{name}")) {
            offered.rotate_left(turn);
        }
        Ok(offered)
    }

    /// Withdraws the challenge responses.
    pub async fn clean_up(self) {
        self.states
            .replace_challenges(&self.shown, &Challenges::default());
        if let Some(Ok(records)) = self.records {
            records.clear().await;
        }
    }
}

fn name_of(asked: &AuthorizationState) -> String {
    match asked.identifier().identifier {
        Identifier::Dns(name) => name.clone(),
        other => format!("{other:?}"),
    }
}

/// The CA's reasons for the failed validation.
async fn refusal(order: &mut Order) -> OrderError {
    let (mut reasons, mut problems) = (Vec::new(), Vec::new());
    let mut authorizations = order.authorizations();
    while let Some(Ok(authorization)) = authorizations.next().await {
        let name = name_of(&authorization);
        let errors = authorization
            .challenges
            .iter()
            .filter_map(|it| it.error.as_ref());
        problems.extend(errors.clone().cloned());
        reasons.extend(errors.map(|error| format!("{name}: {error}")));
    }
    match reasons.is_empty() {
        true => "the CA did not reach this swarm at the domain".into(),
        false => OrderError::of_problems(reasons.join("; "), &problems),
    }
}

/// The certificate of a TLS-ALPN-01 challenge (RFC 8737).
fn certificate(name: &str, digest: &[u8]) -> Result<FrontCertificate, String> {
    let failed = |error: rcgen::Error| error.to_string();
    let mut params = CertificateParams::new(vec![name.to_owned()]).map_err(failed)?;
    params.custom_extensions = vec![CustomExtension::new_acme_identifier(digest)];
    let key = crate::keys::generate().map_err(failed)?;
    Ok(FrontCertificate {
        names: vec![name.to_owned()],
        chain: params.self_signed(&key).map_err(failed)?.pem(),
        key: key.serialize_pem(),
        is_challenge: true,
        ..FrontCertificate::default()
    })
}
