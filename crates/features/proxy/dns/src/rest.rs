//! The providers with a JSON API: Cloudflare, DigitalOcean, Hetzner and deSEC.

use std::time::Duration;

use reqwest::{Client, Method, StatusCode};
use serde_json::{Value, json};

use crate::change::{Action, Change, NO_ZONE, RRSET_LOCK, TTL_SECONDS, candidate_zones};
use crate::credentials::Credentials;
use crate::http::{Endpoint, Headers, UNEXPECTED};

const ACTION_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Zones can be listed with another token than the one that edits records.
pub(crate) struct Cloudflare {
    zones: Api,
    records: Api,
}

pub(crate) struct DigitalOcean(Api);

pub(crate) struct Hetzner(Api);

pub(crate) struct Desec(Api);

struct Api {
    endpoint: Endpoint,
    headers: Headers,
}

impl Cloudflare {
    pub const KEYS: &[&str] = &[
        "CF_DNS_API_TOKEN",
        "CF_ZONE_API_TOKEN",
        "CF_API_EMAIL",
        "CF_API_KEY",
        "API_URL",
    ];

    pub fn new(keys: &Credentials, client: Client) -> Result<Self, String> {
        let url = "https://api.cloudflare.com/client/v4";
        let records = match (keys.get("CF_DNS_API_TOKEN"), keys.get("CF_API_KEY")) {
            (None, Some(key)) => vec![
                ("x-auth-email", keys.require("CF_API_EMAIL")?.to_owned()),
                ("x-auth-key", key.to_owned()),
            ],
            _ => bearer(keys.require("CF_DNS_API_TOKEN")?),
        };
        let zones = keys
            .get("CF_ZONE_API_TOKEN")
            .map_or(records.clone(), bearer);
        Ok(Self {
            zones: Api::new(url, zones, keys, client.clone())?,
            records: Api::new(url, records, keys, client)?,
        })
    }

    pub async fn apply(&self, change: Change<'_>) -> Result<(), String> {
        let (name, mut refusal) = (change.name, None);
        for zone in candidate_zones(name) {
            let response = self.zones.fetch(&format!("/zones?name={zone}")).await?;
            // A token for one zone may be refused for other names.
            if response.0 == StatusCode::FORBIDDEN {
                refusal = decode(response).err();
                continue;
            }
            let zones = decode(response)?;
            let is_unused = |it: &&Value| it["status"] != "active" || it["type"] == "internal";
            if let Some(zone) = array(&zones["result"])?.iter().min_by_key(is_unused) {
                let path = format!("/zones/{}/dns_records", id(zone)?);
                let new = json!({ "type": "TXT", "name": name, "content": change.quoted(), "ttl": TTL_SECONDS });
                return self
                    .records
                    .change_record(change, &path, ("result", "content"), new)
                    .await;
            }
        }
        Err(refusal.unwrap_or_else(|| NO_ZONE.to_owned()))
    }
}

impl DigitalOcean {
    pub const KEYS: &[&str] = &["DO_AUTH_TOKEN", "API_URL"];

    pub fn new(keys: &Credentials, client: Client) -> Result<Self, String> {
        let headers = bearer(keys.require("DO_AUTH_TOKEN")?);
        Api::new("https://api.digitalocean.com/v2", headers, keys, client).map(Self)
    }

    pub async fn apply(&self, change: Change<'_>) -> Result<(), String> {
        let zone = self.0.find_zone("/domains", change.name).await?;
        let path = format!("/domains/{zone}/records");
        let name = change.relative_name(zone).unwrap_or("@");
        let new = json!({ "type": "TXT", "name": name, "data": change.value, "ttl": TTL_SECONDS });
        self.0
            .change_record(change, &path, ("domain_records", "data"), new)
            .await
    }
}

impl Hetzner {
    pub const KEYS: &[&str] = &["HETZNER_API_TOKEN", "API_URL"];

    pub fn new(keys: &Credentials, client: Client) -> Result<Self, String> {
        let headers = bearer(keys.require("HETZNER_API_TOKEN")?);
        Api::new("https://api.hetzner.cloud/v1", headers, keys, client).map(Self)
    }

    /// The API merges single values into an RRset, and creates and deletes it as needed.
    pub async fn apply(&self, change: Change<'_>) -> Result<(), String> {
        let zone = self.0.find_zone("/zones", change.name).await?;
        let name = change.relative_name(zone).unwrap_or("@");
        let path = format!("/zones/{zone}/rrsets/{name}/TXT");
        let value = change.quoted();
        let found = self.0.find(&path).await?;
        let is_present = match &found {
            Some(found) => array(&found["rrset"]["records"])?
                .iter()
                .any(|it| it["value"] == value),
            None => false,
        };
        let path = match (change.action, is_present) {
            (Action::Add, false) => format!("{path}/actions/add_records"),
            (Action::Remove, true) => format!("{path}/actions/remove_records"),
            (Action::Add, true) | (Action::Remove, false) => return Ok(()),
        };
        let mut body = json!({ "records": [{ "value": value }] });
        // An existing RRset keeps its TTL.
        let ttl = found.map_or(TTL_SECONDS.into(), |it| it["rrset"]["ttl"].clone());
        if matches!(change.action, Action::Add) && !ttl.is_null() {
            body["ttl"] = ttl;
        }
        let mut response = self.0.call(Method::POST, &path, Some(body)).await?;
        loop {
            let action = &response["action"];
            match text(&action["status"])? {
                "success" => return Ok(()),
                "running" => tokio::time::sleep(ACTION_POLL_INTERVAL).await,
                _ => return Err(text(&action["error"]["message"])?.to_owned()),
            }
            response = self.0.get(&format!("/actions/{}", id(action)?)).await?;
        }
    }
}

impl Desec {
    pub const KEYS: &[&str] = &["DESEC_TOKEN", "API_URL"];

    pub fn new(keys: &Credentials, client: Client) -> Result<Self, String> {
        let token = keys.require("DESEC_TOKEN")?;
        let headers = vec![("authorization", format!("Token {token}"))];
        Api::new("https://desec.io/api/v1", headers, keys, client).map(Self)
    }

    pub async fn apply(&self, change: Change<'_>) -> Result<(), String> {
        let path = format!("/domains/?owns_qname={}", change.name);
        let domains = self.0.get(&path).await?;
        let domain = array(&domains)?.first().ok_or(NO_ZONE)?;
        let zone = text(&domain["name"])?;
        let name = change.relative_name(zone);
        let rrsets = format!("/domains/{zone}/rrsets/");
        let path = format!("{rrsets}{}/TXT/", name.unwrap_or("@"));
        let _lock = RRSET_LOCK.lock().await;
        let empty = json!({ "ttl": domain["minimum_ttl"], "records": [] });
        let old = self.0.find(&path).await?.unwrap_or(empty);
        let values: Vec<String> =
            serde_json::from_value(old["records"].clone()).map_err(|_| UNEXPECTED)?;
        let Some(values) = change.applied_to(&values) else {
            return Ok(());
        };
        // The bulk request creates a missing RRset, and deletes one without records.
        let name = name.unwrap_or_default();
        let new = json!([{ "subname": name, "type": "TXT", "ttl": old["ttl"], "records": values }]);
        self.0.call(Method::PUT, &rrsets, Some(new)).await.map(drop)
    }
}

impl Api {
    fn new(
        url: &str,
        mut headers: Headers,
        keys: &Credentials,
        client: Client,
    ) -> Result<Self, String> {
        headers.push(("content-type", "application/json".to_owned()));
        let endpoint = Endpoint::new(url, keys, client)?;
        Ok(Self { endpoint, headers })
    }

    async fn call(&self, method: Method, path: &str, body: Option<Value>) -> Result<Value, String> {
        let url = self.endpoint.url(path)?;
        let body = body.map(|it| it.to_string()).unwrap_or_default();
        decode(
            self.endpoint
                .send(method, url, &self.headers, &body)
                .await?,
        )
    }

    async fn get(&self, path: &str) -> Result<Value, String> {
        self.call(Method::GET, path, None).await
    }

    async fn fetch(&self, path: &str) -> Result<(StatusCode, String), String> {
        self.endpoint
            .send(Method::GET, self.endpoint.url(path)?, &self.headers, "")
            .await
    }

    async fn find(&self, path: &str) -> Result<Option<Value>, String> {
        match self.fetch(path).await? {
            (StatusCode::NOT_FOUND, _) => Ok(None),
            response => decode(response).map(Some),
        }
    }

    async fn find_zone<'a>(&self, path: &str, name: &'a str) -> Result<&'a str, String> {
        for zone in candidate_zones(name)
            .into_iter()
            .filter(|it| !it.contains('_'))
        {
            let response = self.fetch(&format!("{path}/{zone}")).await?;
            // A name that cannot be a zone may be refused as invalid.
            if ![400, 404, 422].contains(&response.0.as_u16()) {
                return decode(response).map(|_| zone);
            }
        }
        Err(NO_ZONE.to_owned())
    }

    /// For APIs with an id for each value. The id is looked up, because the response that had it may have been lost.
    async fn change_record(
        &self,
        change: Change<'_>,
        path: &str,
        (list_field, value_field): (&str, &str),
        new: Value,
    ) -> Result<(), String> {
        let query = format!("{path}?type=TXT&name={}&per_page=200", change.name);
        let found = self.get(&query).await?;
        let is_ours =
            |it: &&Value| it[value_field] == change.value || it[value_field] == change.quoted();
        let ours = array(&found[list_field])?.iter().find(is_ours);
        match (change.action, ours) {
            (Action::Add, None) => self.call(Method::POST, path, Some(new)).await.map(drop),
            (Action::Remove, Some(record)) => {
                let path = format!("{path}/{}", id(record)?);
                self.call(Method::DELETE, &path, None).await.map(drop)
            }
            (Action::Add, Some(_)) | (Action::Remove, None) => Ok(()),
        }
    }
}

fn bearer(token: &str) -> Headers {
    vec![("authorization", format!("Bearer {token}"))]
}

fn decode((status, body): (StatusCode, String)) -> Result<Value, String> {
    let json: Value = serde_json::from_str(&body).unwrap_or_default();
    if status.is_success() && json["success"] != false {
        return Ok(json);
    }
    let places = ["/errors/0/message", "/error/message", "/message", "/detail"];
    let reason = places.iter().find_map(|it| json.pointer(it)?.as_str());
    Err(format!("{status}: {}", reason.unwrap_or(&body)))
}

fn array(value: &Value) -> Result<&Vec<Value>, &'static str> {
    value.as_array().ok_or(UNEXPECTED)
}

fn text(value: &Value) -> Result<&str, &'static str> {
    value.as_str().ok_or(UNEXPECTED)
}

fn id(object: &Value) -> Result<String, &'static str> {
    match &object["id"] {
        Value::Number(id) => Ok(id.to_string()),
        id => text(id).map(str::to_owned),
    }
}
