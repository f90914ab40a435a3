//! Expiries of a node: its certificate, its reader tokens, and the Grants to its account.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::Semaphore,
    task::spawn_blocking,
    time::{sleep, timeout},
};
use weft_api::expiry::{self, ExpiryKind, GRANTS_MAX};
use weft_core::{
    address::Address,
    digest::KeyId,
    time::{Span, Time},
};
use weft_tls::ServedCertificate;

use super::{Api, SharedApi};
use crate::ops::{
    config::{Config, Readers},
    tokens::TokenStore,
};

/// Longest wait for the disk, after which a request gets the last result. Also the shortest pause
/// between two searches, because anybody can request the metrics.
const SEARCH_TIME: Duration = Duration::from_secs(1);
/// Time after its expiry for which a token counts. An older one would hide the next expiry.
const EXPIRED_TOKEN_TIME: Span = Span::from_secs(86_400);

/// Sources of expiries, and the last result.
pub(crate) struct Expiries {
    certificate: Option<ServedCertificate>,
    /// The tokens, if the node requires them.
    tokens: Option<TokenStore>,
    turn: Arc<Semaphore>,
    found: Mutex<Vec<(ExpiryKind, Time)>>,
}

impl Expiries {
    pub(crate) fn new(config: &Config, certificate: Option<ServedCertificate>) -> Self {
        let tokens =
            (config.api.readers == Readers::Tokens).then(|| TokenStore::new(&config.node.data_dir));
        Self { certificate, tokens, turn: Arc::new(Semaphore::new(1)), found: Mutex::default() }
    }

    fn read_files(&self, now: Time) -> Vec<(ExpiryKind, Time)> {
        let certificate = self.certificate.as_ref().and_then(ServedCertificate::expiry_ms);
        let certificate = certificate.map(|at| (ExpiryKind::Certificate, Time::from_millis(at)));
        let of_store = |store: &TokenStore| {
            let names = store.names().unwrap_or_default();
            Vec::from_iter(names.iter().filter_map(|name| store.scope(name).ok()??.until))
        };
        let tokens = self.tokens.iter().flat_map(of_store).map(Time::from_millis);
        let tokens = tokens.filter(|at| now.since(*at) < EXPIRED_TOKEN_TIME);
        tokens.map(|at| (ExpiryKind::ReaderToken, at)).chain(certificate).collect()
    }
}

impl Api {
    /// Returns the earliest expiry of each kind, in seconds from now.
    pub(crate) async fn earliest_expiries(self: &SharedApi) -> Vec<(ExpiryKind, i64)> {
        if let Ok(turn) = self.expiries.turn.clone().try_acquire_owned() {
            let api = self.clone();
            let search = tokio::spawn(async move {
                api.search_expiries().await;
                tokio::spawn(async move {
                    sleep(SEARCH_TIME).await;
                    drop(turn);
                });
            });
            let _ = timeout(SEARCH_TIME, search).await;
        }
        let now = self.wall.now();
        expiry::earliest(&self.expiries.found.lock(), now)
    }

    async fn search_expiries(self: SharedApi) {
        let account = Address::of(KeyId(self.own.0));
        let grants = self.read_ledger(move |ledger| {
            let ids = ledger.archive.grants_to(&account, None, GRANTS_MAX.into());
            expiry::of_grants(&Vec::from_iter(ids.iter().filter_map(|id| ledger.archive.grant(id))))
        });
        let grants = grants.await.unwrap_or_default();
        let api = self.clone();
        let files = spawn_blocking(move || api.expiries.read_files(api.wall.now())).await;
        *self.expiries.found.lock() = [files.unwrap_or_default(), grants].concat();
    }
}
