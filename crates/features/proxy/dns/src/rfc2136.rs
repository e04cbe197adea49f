//! Sends dynamic updates (RFC 2136) that are signed with TSIG (RFC 8945).
//!
//! The signature of a response is not verified: a forged success only makes the CA's validation fail.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::UNIX_EPOCH;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::TXT;
use hickory_proto::rr::rdata::tsig::{self, TSIG, TsigAlgorithm, TsigError};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use ring::hmac;

use crate::change::{Action, Change, TTL_SECONDS, candidate_zones};
use crate::credentials::Credentials;
use crate::lookup::{DNS_PORT, absolute, exchange, question};

/// How far the server's clock may differ from ours.
const FUDGE_SECONDS: u16 = 300;

pub(crate) struct Rfc2136 {
    pub server: String,
    key_name: Name,
    algorithm: TsigAlgorithm,
    key: hmac::Key,
}

impl Rfc2136 {
    pub const KEYS: &[&str] = &[
        "RFC2136_NAMESERVER",
        "RFC2136_TSIG_KEY",
        "RFC2136_TSIG_SECRET",
        "RFC2136_TSIG_ALGORITHM",
    ];

    pub fn new(keys: &Credentials) -> Result<Self, String> {
        let normalize = |name: &str| name.trim_end_matches('.').to_ascii_lowercase();
        let server = with_port(keys.require("RFC2136_NAMESERVER")?);
        let server = server.ok_or("RFC2136_NAMESERVER is not HOST or HOST:PORT")?;
        let key_name = absolute(&normalize(keys.require("RFC2136_TSIG_KEY")?));
        let key_name = key_name.map_err(|_| "RFC2136_TSIG_KEY is not the name of a key")?;
        let secret = BASE64_STANDARD.decode(keys.require("RFC2136_TSIG_SECRET")?);
        let secret = secret.map_err(|_| "RFC2136_TSIG_SECRET is not base64")?;
        let (algorithm, hash) = match keys.get("RFC2136_TSIG_ALGORITHM").map(normalize).as_deref() {
            Some("hmac-sha1") => (TsigAlgorithm::HmacSha1, hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
            Some("hmac-sha256") | None => (TsigAlgorithm::HmacSha256, hmac::HMAC_SHA256),
            Some("hmac-sha384") => (TsigAlgorithm::HmacSha384, hmac::HMAC_SHA384),
            Some("hmac-sha512") => (TsigAlgorithm::HmacSha512, hmac::HMAC_SHA512),
            Some(_) => {
                let known = "hmac-sha1, hmac-sha256, hmac-sha384 or hmac-sha512";
                return Err(format!("RFC2136_TSIG_ALGORITHM is not {known}"));
            }
        };
        Ok(Self {
            server,
            key_name,
            algorithm,
            key: hmac::Key::new(hash, &secret),
        })
    }

    pub async fn apply(&self, change: Change<'_>) -> Result<(), String> {
        let server = &self.server;
        let response = self.update(change).await;
        let response = response.map_err(|error| format!("name server {server}: {error}"))?;
        let code = response.metadata.response_code;
        if code == ResponseCode::NoError {
            return Ok(());
        }
        let tsig_error = response.additionals.iter().find_map(|it| match &it.data {
            RData::TSIG(tsig) => tsig.error,
            _ => None,
        });
        let hint = match tsig_error {
            Some(TsigError::BadSig) => " (BADSIG: check RFC2136_TSIG_SECRET)",
            Some(TsigError::BadKey) => " (BADKEY: check the key's name, algorithm and permissions)",
            Some(TsigError::BadTime) => " (BADTIME: check the clocks)",
            _ => "",
        };
        Err(format!("name server {server}: {code}{hint}"))
    }

    async fn update(&self, change: Change<'_>) -> io::Result<Message> {
        let zone = self.find_zone(change.name).await?;
        let text = TXT::try_new([change.value.as_bytes()].into_iter());
        let text = RData::TXT(text.map_err(io::Error::other)?);
        let mut record = Record::from_rdata(absolute(change.name)?, TTL_SECONDS, text);
        if change.action == Action::Remove {
            // Deletes this value only (RFC 2136, 2.5.4).
            (record.dns_class, record.ttl) = (DNSClass::NONE, 0);
        }
        let mut message = Message::new(rand::random(), MessageType::Query, OpCode::Update);
        message.add_query(Query::query(zone, RecordType::SOA));
        message.add_authority(record);
        self.sign(&mut message)?;
        exchange(&self.server, &message).await
    }

    async fn find_zone(&self, name: &str) -> io::Result<Name> {
        // The first response has the SOA record, unless a wildcard CNAME leads out of the zone.
        for candidate in candidate_zones(name) {
            let response = exchange(&self.server, &question(candidate, RecordType::SOA)?).await?;
            let name = absolute(name)?;
            let is_zone =
                |it: &&Record| it.record_type() == RecordType::SOA && it.name.zone_of(&name);
            if let Some(soa) = response.all_sections().find(is_zone) {
                return Ok(soa.name.clone());
            }
        }
        Err(io::Error::other("it serves no zone with this name"))
    }

    /// hickory's own signer would need its DNSSEC feature in the whole workspace.
    fn sign(&self, message: &mut Message) -> io::Result<()> {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let (algorithm, id) = (self.algorithm.clone(), message.metadata.id);
        let data = TSIG::new(algorithm, now, FUDGE_SECONDS, vec![], id, None, vec![]);
        let signed = tsig::message_tbs(message, &data, &self.key_name).map_err(io::Error::other)?;
        let data = data.set_mac(hmac::sign(&self.key, &signed).as_ref().to_vec());
        let record = tsig::make_tsig_record(self.key_name.clone(), data);
        message.add_additional(record.into_record_of_rdata());
        Ok(())
    }
}

fn with_port(server: &str) -> Option<String> {
    if let Ok(ip) = server.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Some(SocketAddr::new(ip, DNS_PORT).to_string());
    }
    if server.contains(['/', '@', '=', ',']) {
        return None;
    }
    match server.rsplit_once(':') {
        Some((_, port)) => port.parse::<u16>().ok().map(|_| server.to_owned()),
        None => Some(format!("{server}:{DNS_PORT}")),
    }
}
