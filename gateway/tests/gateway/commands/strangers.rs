//! Strangers: at a site, a signed request does not tell which devices exist.

use std::sync::Arc;

use serde_json::Value;
use weft_api::commands::CommandQuery;
use weft_core::keys::{HostKey, Scheme};
use weft_gateway::{
    Gateway,
    hosted::{AccessRules, Host, ReaderRequest, TokenGroup},
};

use super::{Home, ask, command, outcome};
use crate::fleet::OWNER;

const STRANGER: u8 = 31;

/// The rules of a site that closes nothing.
struct OpenSite;

impl AccessRules for OpenSite {
    fn is_open(&self, _: &str) -> bool {
        true
    }

    fn admit(&self, _: &ReaderRequest<'_>) -> Option<String> {
        Some(String::new())
    }

    fn note_use(&self, _: &TokenGroup) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stranger_gets_the_same_refusal_for_each_name() {
    let (home, separate) = Home::start().await;
    separate.shutdown().await;
    let rules: Arc<dyn AccessRules> = Arc::new(OpenSite);
    let host = Host { rules: Some(rules), ..Host::default() };
    let config = home.fleet.network.config(home.fleet.api.url());
    let key = Arc::new(HostKey::from_seed(Scheme::MlDsa44, &[9; 32]).unwrap());
    let opened = Gateway::open(config, host, key, home.clock.clone());
    let gateway = opened.await.unwrap();

    assert_eq!(outcome(&gateway, OWNER, command("cellar", "open")).await, "no_device");
    for name in ["lock", "cellar"] {
        assert_eq!(outcome(&gateway, STRANGER, command(name, "open")).await, "no_grant", "{name}");
        let list = CommandQuery::List { device: name.to_owned() };
        let log = CommandQuery::Log { device: name.to_owned(), from: 0 };
        for (query, code) in [(list, "no_grant"), (log, "not_owner")] {
            let error = ask::<Value>(&gateway, STRANGER, query).await.unwrap_err();
            assert!(error.has_code(code), "{name}: {error}");
        }
    }
    home.end(gateway).await;
}
