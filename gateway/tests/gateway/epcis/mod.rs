//! EPCIS routes: companies at real gateways, and their HTTP client.

mod capture;
mod sharing;

use std::path::PathBuf;

use serde_json::{Value, json};
use weft_gateway::Gateway;
use weft_registry::{
    Claim, Claims, Device, DeviceName, Partner, PrivateDevices, Registrar, Token, TraceSettings,
};
use weft_testing::WAIT;

use crate::{
    fleet::address_text,
    support::{TestNetwork, get, post},
};

const LOT: &str = "urn:epc:class:lgtin:9521321.010001.RASPBERRY7";

/// A private and claimed device, with the base URL for its requests.
#[derive(Clone)]
struct Company {
    name: DeviceName,
    claim: Claim,
    token: String,
    base: String,
    registry: PathBuf,
}

impl Company {
    /// Adds the account with this `number` to the files of a gateway.
    fn new(network: &TestNetwork, name: &str, number: u8) -> Self {
        let (registry, token) = (network.path("devices.toml"), Token::generate().unwrap());
        let (name, claim): (DeviceName, _) =
            (name.parse().unwrap(), Claim::new(address_text(number), 1));
        network.change(|registrar| {
            let mut private = PrivateDevices::load(&registry).unwrap().unwrap_or_else(|| {
                let mut new = PrivateDevices::generate().unwrap();
                new.listen = weft_testing::reserve_address();
                new
            });
            private.devices.insert(name.clone());
            registrar.store_private(&private).unwrap();
            let mut claims = Claims::load(&registry).unwrap();
            claims.devices.insert(name.clone(), claim.clone());
            registrar.store_claims(&claims).unwrap();
            let device = Device::new(PrivateDevices::token_hash(&token));
            registrar.registry.devices.insert(name.clone(), device);
        });
        Self { base: format!("/epcis/{name}"), name, claim, token: token.as_str().into(), registry }
    }

    fn edit(&self, change: impl FnOnce(&mut TraceSettings)) {
        let mut settings = TraceSettings::load(&self.registry).unwrap();
        change(&mut settings);
        Registrar::open(&self.registry).unwrap().store_trace(&settings).unwrap();
    }

    /// Adds a partner. Returns the company under the base URL of the partner, and the stream.
    fn share(&self, name: &str) -> (Self, String) {
        let partner = Partner::generate(&self.name).unwrap();
        self.edit(|all| {
            let company = all.company_mut(&self.name, &self.claim);
            company.partners.insert(name.parse().unwrap(), partner.clone());
        });
        (Self { base: format!("{}/to/{name}", self.base), ..self.clone() }, partner.stream)
    }

    async fn get(&self, gateway: &Gateway, path: &str) -> (u16, Value) {
        let (status, text) = get(gateway, &format!("{}{path}", self.base), &self.token).await;
        (status, serde_json::from_str(&text).unwrap())
    }

    async fn post(&self, gateway: &Gateway, body: String) -> (u16, Value) {
        post(gateway, &format!("{}/capture", self.base), &self.token, &[], body).await
    }

    /// Returns the job of an accepted capture.
    async fn capture(&self, gateway: &Gateway, events: &[Value]) -> Value {
        let (status, job) = self.post(gateway, document(events)).await;
        assert_eq!(status, 202, "{job}");
        job
    }

    async fn wait(&self, gateway: &Gateway, job: &Value) {
        let path = format!("/capture/{}", job["captureID"].as_str().unwrap());
        WAIT.until_async(async || self.get(gateway, &path).await.1["running"] == false).await;
    }

    /// Returns the sorted names of the events of a query.
    async fn query(&self, gateway: &Gateway, path: &str) -> String {
        names(events_of(&self.get(gateway, path).await.1), "eventID")
    }

    /// Returns the sorted names of the events in the trace of the lot, and its warnings.
    async fn trace(&self, gateway: &Gateway) -> (String, String) {
        let (status, trace) = self.get(gateway, "/trace/RASPBERRY7").await;
        match status {
            404 => (String::new(), trace["detail"].to_string()),
            _ => (names(&trace["events"], "id"), trace["warnings"].to_string()),
        }
    }
}

fn event(name: &str) -> Value {
    json!({
        "type": "ObjectEvent", "eventID": format!("urn:event:{name}"), "action": "OBSERVE",
        "eventTime": "2026-06-01T08:00:00+02:00", "eventTimeZoneOffset": "+02:00",
        "bizStep": "shipping", "epcList": [], "quantityList": [{"epcClass": LOT, "quantity": 5}],
    })
}

fn changed(mut event: Value, field: &str, value: impl Into<Value>) -> Value {
    event[field] = value.into();
    event
}

fn document(events: &[Value]) -> String {
    let document = json!({
        "@context": [weft_trace::CONTEXT], "type": "EPCISDocument", "schemaVersion": "2.0",
        "creationDate": "2026-06-01T09:00:00Z", "epcisBody": {"eventList": events},
    });
    document.to_string()
}

fn events_of(page: &Value) -> &Value {
    page.pointer("/epcisBody/queryResults/resultsBody/eventList").unwrap_or(page)
}

fn names(events: &Value, id: &str) -> String {
    let list = events.as_array().unwrap_or_else(|| panic!("no events: {events}"));
    let name = |event: &Value| event[id].as_str().unwrap().replace("urn:event:", "");
    let mut names = Vec::from_iter(list.iter().map(name));
    names.sort();
    names.join(" ")
}
