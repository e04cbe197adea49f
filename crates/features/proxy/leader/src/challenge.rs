//! Solves ACME challenges: HTTP-01 and TLS-ALPN-01 on every node, or DNS-01 with a DNS record.

use instant_acme::{
    AuthorizationState, AuthorizationStatus, ChallengeType, Identifier, Order, OrderStatus,
    RetryPolicy,
};
use rcgen::{CertificateParams, CustomExtension, KeyPair};
use skep_objects::skep_v1::FrontCertificate;

use super::dns::Records;
use super::server::{Challenges, FrontStates};

pub(super) struct ChallengeSolver<'a> {
    states: &'a FrontStates,
    records: Option<Records>,
    failures: u32,
    shown: Challenges,
}

impl<'a> ChallengeSolver<'a> {
    /// `dns` is the DNS provider, if one is configured.
    pub fn new(states: &'a FrontStates, dns: Option<&str>, failures: u32) -> Self {
        Self {
            states,
            records: dns.map(Records::new),
            failures,
            shown: Challenges::default(),
        }
    }

    /// Publishes the challenge responses, and waits until the CA has validated them.
    pub async fn solve(&mut self, order: &mut Order) -> Result<(), String> {
        let failed = |error: instant_acme::Error| error.to_string();
        let mut authorizations = order.authorizations();
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization.map_err(failed)?;
            if authorization.status == AuthorizationStatus::Valid {
                continue;
            }
            let name = name_of(&authorization);
            let way = self.way(&authorization, &name)?;
            let challenge = authorization.challenge(way.clone());
            let mut challenge = challenge.ok_or("the ACME challenge is no longer offered")?;
            let expected = challenge.key_authorization();
            match way {
                ChallengeType::Dns01 => {
                    let records = self
                        .records
                        .as_mut()
                        .ok_or("no DNS provider is configured")?;
                    records.set(&name, &expected.dns_value()).await?;
                }
                ChallengeType::TlsAlpn01 => {
                    let certificate = certificate(&name, expected.digest().as_ref())?;
                    self.shown.certificates.all.push(certificate);
                }
                _ => {
                    let token = challenge.token.clone();
                    let text = expected.as_str().to_owned();
                    self.shown.texts.insert(token, text);
                }
            }
            self.states.set_challenges(self.shown.clone());
            self.states.wait_for_acks().await;
            challenge.set_ready().await.map_err(failed)?;
        }
        match order
            .poll_ready(&RetryPolicy::default())
            .await
            .map_err(failed)?
        {
            OrderStatus::Ready => Ok(()),
            _ => Err(refusal(order).await),
        }
    }

    /// The challenge type to use. After a failure it is another one: port 80 may be closed, or belong to
    /// another program.
    fn way(&self, asked: &AuthorizationState, name: &str) -> Result<ChallengeType, String> {
        let mut ways = vec![ChallengeType::Http01, ChallengeType::TlsAlpn01];
        if asked.wildcard {
            ways.clear();
        }
        if self.records.is_some() {
            ways.push(ChallengeType::Dns01);
        }
        if ways.is_empty() {
            return Err(format!(
                "*.{name} needs a DNS-01 challenge: configure a DNS provider with skep swarm update --acme-dns"
            ));
        }
        let is_offered = |way: &ChallengeType| asked.challenges.iter().any(|it| it.r#type == *way);
        let offered: Vec<ChallengeType> = ways.into_iter().filter(is_offered).collect();
        let turn = usize::try_from(self.failures).unwrap_or(0) % offered.len().max(1);
        let way = offered.into_iter().nth(turn);
        way.ok_or_else(|| format!("the CA offers no supported challenge for {name}"))
    }

    /// Withdraws the challenge responses.
    pub async fn clean_up(self) {
        self.states.set_challenges(Challenges::default());
        if let Some(records) = self.records {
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
async fn refusal(order: &mut Order) -> String {
    let mut reasons = Vec::new();
    let mut authorizations = order.authorizations();
    while let Some(Ok(authorization)) = authorizations.next().await {
        let name = name_of(&authorization);
        let errors = authorization
            .challenges
            .iter()
            .filter_map(|it| it.error.as_ref());
        reasons.extend(errors.map(|error| format!("{name}: {error}")));
    }
    match reasons.is_empty() {
        true => "the CA did not reach this swarm at the domain".to_owned(),
        false => reasons.join("; "),
    }
}

/// The certificate of a TLS-ALPN-01 challenge (RFC 8737).
fn certificate(name: &str, digest: &[u8]) -> Result<FrontCertificate, String> {
    let failed = |error: rcgen::Error| error.to_string();
    let mut params = CertificateParams::new(vec![name.to_owned()]).map_err(failed)?;
    params.custom_extensions = vec![CustomExtension::new_acme_identifier(digest)];
    let key = KeyPair::generate().map_err(failed)?;
    Ok(FrontCertificate {
        names: vec![name.to_owned()],
        chain: params.self_signed(&key).map_err(failed)?.pem(),
        key: key.serialize_pem(),
        expires: 0,
        is_challenge: true,
    })
}
