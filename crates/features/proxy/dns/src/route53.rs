//! Changes records in Amazon Route 53, with requests signed by Signature Version 4.

use std::time::Duration;

use quick_xml::escape::partial_escape;
use reqwest::{Client, Method, Url};
use ring::{digest, hmac};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use time::OffsetDateTime;
use time::macros::format_description;

use crate::change::{Action, Change, NO_ZONE, RRSET_LOCK, TTL_SECONDS, candidate_zones};
use crate::credentials::Credentials;
use crate::http::{Endpoint, Headers, UNEXPECTED};

/// Route 53 is global, and its requests are signed for this region.
const REGION: &str = "us-east-1";
const SYNC_TIMEOUT: Duration = Duration::from_secs(90);
const SYNC_POLL_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) struct Route53 {
    endpoint: Endpoint,
    signer: Signer,
    session_token: Option<String>,
    zone_id: Option<String>,
}

struct Signer {
    key_id: String,
    secret: String,
    service: &'static str,
}

#[derive(Deserialize)]
struct List<T> {
    #[serde(rename = "$value", default = "Vec::new")]
    items: Vec<T>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Zone {
    id: String,
    name: String,
    config: Option<ZoneConfig>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ZoneConfig {
    #[serde(default)]
    private_zone: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RecordSet {
    name: String,
    r#type: String,
    #[serde(rename = "TTL")]
    ttl: Option<u32>,
    resource_records: Option<List<Record>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Record {
    value: String,
}

impl Route53 {
    pub const KEYS: &[&str] = &[
        "AWS_ACCESS_KEY_ID",
        "AWS_SECRET_ACCESS_KEY",
        "AWS_SESSION_TOKEN",
        "AWS_HOSTED_ZONE_ID",
        "AWS_REGION",
        "API_URL",
    ];

    pub fn new(keys: &Credentials, client: Client) -> Result<Self, String> {
        Ok(Self {
            endpoint: Endpoint::new("https://route53.amazonaws.com/2013-04-01", keys, client)?,
            signer: Signer {
                key_id: keys.require("AWS_ACCESS_KEY_ID")?.to_owned(),
                secret: keys.require("AWS_SECRET_ACCESS_KEY")?.to_owned(),
                service: "route53",
            },
            session_token: keys.get("AWS_SESSION_TOKEN").map(str::to_owned),
            zone_id: keys.get("AWS_HOSTED_ZONE_ID").map(str::to_owned),
        })
    }

    pub async fn apply(&self, change: Change<'_>) -> Result<(), String> {
        let zone = self.find_zone(change.name).await?;
        let zone = zone.trim_start_matches("/hostedzone/");
        let path = format!("/hostedzone/{zone}/rrset");
        let name = format!("{}.", change.name);
        let lock = RRSET_LOCK.lock().await;
        let query = format!("{path}?maxitems=1&name={name}&type=TXT");
        let response = self.call(Method::GET, &query, "").await?;
        let mut sets: List<RecordSet> = element(&response, "ResourceRecordSets")?;
        // The list starts at the name: without such an RRset, it has the next one.
        let set = sets
            .items
            .pop_if(|it| it.name == name && it.r#type == "TXT");
        let ttl = set.as_ref().and_then(|it| it.ttl).unwrap_or(TTL_SECONDS);
        let records = set.and_then(|it| it.resource_records).into_iter();
        let old: Vec<_> = records.flat_map(|it| it.items).map(|it| it.value).collect();
        let Some(new) = change.applied_to(&old) else {
            return Ok(());
        };
        let batch = change_batch(&name, ttl, &old, &new);
        let response = self.call(Method::POST, &format!("{path}/"), &batch).await?;
        drop(lock);
        if change.action == Action::Add {
            // If this fails, the record is still set, and the name servers are checked next.
            let _ = tokio::time::timeout(SYNC_TIMEOUT, self.wait_for_sync(response)).await;
        }
        Ok(())
    }

    /// The name servers are anycast: only the API knows whether those near the CA have the record.
    async fn wait_for_sync(&self, mut response: String) -> Result<(), String> {
        let path: String = element(&response, "Id")?;
        while element::<String>(&response, "Status")? != "INSYNC" {
            tokio::time::sleep(SYNC_POLL_INTERVAL).await;
            let path = format!("/change/{}", path.trim_start_matches("/change/"));
            response = self.call(Method::GET, &path, "").await?;
        }
        Ok(())
    }

    async fn find_zone(&self, name: &str) -> Result<String, String> {
        if let Some(id) = &self.zone_id {
            return Ok(id.clone());
        }
        for candidate in candidate_zones(name) {
            let path = format!("/hostedzonesbyname?dnsname={candidate}");
            let response = self.call(Method::GET, &path, "").await?;
            for zone in element::<List<Zone>>(&response, "HostedZones")?.items {
                let is_private = zone.config.is_some_and(|it| it.private_zone);
                if zone.name.trim_end_matches('.') == candidate && !is_private {
                    return Ok(zone.id);
                }
            }
        }
        Err(NO_ZONE.to_owned())
    }

    async fn call(&self, method: Method, path: &str, body: &str) -> Result<String, String> {
        let url = self.endpoint.url(path)?;
        let format = format_description!("[year][month][day]T[hour][minute][second]Z");
        let now = OffsetDateTime::now_utc().format(format);
        let now = now.map_err(|error| error.to_string())?;
        let mut headers = vec![("content-type", "application/xml".to_owned())];
        if let Some(token) = &self.session_token {
            headers.push(("x-amz-security-token", token.clone()));
        }
        self.signer.sign(&method, &url, &mut headers, body, &now);
        let (status, body) = self.endpoint.send(method, url, &headers, body).await?;
        if status.is_success() {
            return Ok(body);
        }
        let reason = element(&body, "Message").unwrap_or(body);
        Err(format!("{status}: {reason}"))
    }
}

impl Signer {
    /// Adds the date and the signature to `headers`. The query must be sorted by key already.
    fn sign(&self, method: &Method, url: &Url, headers: &mut Headers, body: &str, now: &str) {
        let hash = |text: &str| hex::encode(digest::digest(&digest::SHA256, text.as_bytes()));
        let mac = |key: Vec<u8>, text: &str| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
            hmac::sign(&key, text.as_bytes()).as_ref().to_vec()
        };
        headers.push(("x-amz-date", now.to_owned()));
        let mut signed = headers.clone();
        signed.push(("host", url.authority().to_owned()));
        signed.sort();
        let names = signed.iter().map(|it| it.0).collect::<Vec<_>>().join(";");
        let lines: String = signed
            .iter()
            .map(|(name, value)| format!("{name}:{value}\n"))
            .collect();
        let (path, query) = (url.path(), url.query().unwrap_or_default());
        let request = [method.as_str(), path, query, &lines, &names, &hash(body)].join("\n");
        let day = now.split('T').next().unwrap_or_default();
        let scope = format!("{day}/{REGION}/{}/aws4_request", self.service);
        let secret = format!("AWS4{}", self.secret).into_bytes();
        let text = format!("AWS4-HMAC-SHA256\n{now}\n{scope}\n{}", hash(&request));
        let signature = hex::encode(mac(scope.split('/').fold(secret, mac), &text));
        let value = format!(
            "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={names}, Signature={signature}",
            self.key_id
        );
        headers.push(("authorization", value));
    }
}

/// Unlike UPSERT, this batch fails as a whole if another program has changed the RRset since it was read.
fn change_batch(name: &str, ttl: u32, old: &[String], new: &[String]) -> String {
    let mut xml = String::from(
        "<ChangeResourceRecordSetsRequest xmlns=\"https://route53.amazonaws.com/doc/2013-04-01/\">\
         <ChangeBatch><Changes>",
    );
    for (action, values) in [("DELETE", old), ("CREATE", new)] {
        if values.is_empty() {
            continue;
        }
        xml += &format!(
            "<Change><Action>{action}</Action><ResourceRecordSet>\
             <Name>{name}</Name><Type>TXT</Type><TTL>{ttl}</TTL><ResourceRecords>"
        );
        for value in values.iter().map(partial_escape) {
            xml += &format!("<ResourceRecord><Value>{value}</Value></ResourceRecord>");
        }
        xml += "</ResourceRecords></ResourceRecordSet></Change>";
    }
    xml + "</Changes></ChangeBatch></ChangeResourceRecordSetsRequest>"
}

/// Decodes the first element with this name, at any depth.
fn element<T: DeserializeOwned>(xml: &str, name: &str) -> Result<T, &'static str> {
    let rest = xml
        .match_indices('<')
        .map(|(at, _)| &xml[at..])
        .find(|rest| rest[1..].split(['>', '/', ' ']).next() == Some(name));
    quick_xml::de::from_str(rest.ok_or(UNEXPECTED)?).map_err(|_| UNEXPECTED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_signature_matches_the_example_that_aws_publishes() {
        let signer = Signer {
            key_id: "AKIDEXAMPLE".into(),
            secret: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY".into(),
            service: "iam",
        };
        let url =
            Url::parse("https://iam.amazonaws.com/?Action=ListUsers&Version=2010-05-08").unwrap();
        let form = "application/x-www-form-urlencoded; charset=utf-8";
        let mut headers = vec![("content-type", form.to_owned())];
        signer.sign(&Method::GET, &url, &mut headers, "", "20150830T123600Z");
        assert_eq!(
            headers.pop().unwrap().1,
            "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/iam/aws4_request, \
             SignedHeaders=content-type;host;x-amz-date, \
             Signature=5d672d79c15b13162d9279b0855cfba6789a8edb4c82c400e06b5924a6f2b5d7"
        );
    }
}
