//! Internal operations of a shop's customer: finds the seller, and keeps the proofs of payments.
//!
//! ```text
//! DIRECTORY/proofs/NETWORK-ACCOUNT/genesis.toml      the network, as first seen
//! DIRECTORY/proofs/NETWORK-ACCOUNT/TIME-BODY.proof   one payment, for `weft verify`
//! ```
//!
//! Invariant: a proof is verified before it is stored, and is never replaced or deleted. It can be
//! the only evidence of a payment that a restore of the shop has undone.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use futures_util::future::BoxFuture;
use serde::Serialize;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};
use weft_api::{NodeClient, statement::StatementQuery};
use weft_core::{
    address::NetworkKind,
    codec::{Decode as _, Encode as _},
    digest::{BodyId, TxId},
    epoch::{InclusionProof, Trust},
    keys::HostVerifier,
    outcome::Outcome,
    time::Time,
    tx::Payload,
};
use weft_keys::genesis_file;
use weft_trade::{buy::PaymentProofs, folders::MarketFolders};

use super::Internal;
use crate::{
    Client, Error, ErrorKind, Notes,
    account::{address_of, open_unlocked},
    devices::resolver,
    query::proof,
    session::once,
    site::account_token::AccountToken,
};

const GENESIS_FILE: &str = "genesis.toml";

/// Wait for the certificate of one payment.
const PROOF_TIME: Duration = Duration::from_secs(10);

/// Pause between two searches for new payments during a purchase, and the time for the last one.
const KEEP_PAUSE: Duration = Duration::from_secs(600);
const KEEP_TIME: Duration = Duration::from_secs(15);

/// Wait for the first answer of a shop after a purchase.
const SHOP_TIME: Duration = Duration::from_secs(3);

/// A stored proof, verified against the stored genesis.
#[derive(Clone, Debug, Serialize)]
pub struct KeptProof {
    pub file: PathBuf,
    pub genesis: PathBuf,
    pub body: String,
    /// Ledger time of the payment, in ms since the Unix epoch.
    pub time: u64,
    pub summary: String,
    /// Whether the shop's statement still has the payment. `None` if that statement begins later.
    pub on_ledger: Option<bool>,
}

/// The payments of an account, each with its ledger time.
struct OwnPayments {
    bodies: BTreeSet<(u64, BodyId)>,
    /// The time before which the node has deleted them.
    pruned_before: Option<u64>,
}

/// Saves the proofs of a customer's payments during a purchase. The drop stops it, and the next
/// purchase saves the missing ones.
pub(crate) struct ProofSaver {
    client: Client,
    directory: PathBuf,
    searches: JoinSet<()>,
    is_finished: bool,
}

impl ProofSaver {
    pub(crate) fn start(client: &Client, directory: &Path) -> Self {
        let mut searches = JoinSet::new();
        searches.spawn(keep_regularly(client.clone(), directory.to_owned()));
        Self {
            client: client.clone(),
            directory: directory.to_owned(),
            searches,
            is_finished: false,
        }
    }

    async fn save_last(&self) -> Result<(), String> {
        // A node that is gone, or is no shop, must not delay the result.
        let currency = timeout(SHOP_TIME, self.client.node.currency()).await;
        if currency.unwrap_or_default().account.is_none() {
            return Ok(());
        }
        let internal = self.client.internal();
        match timeout(KEEP_TIME, Box::pin(internal.keep_new_proofs(&self.directory))).await {
            Ok(saved) => saved.map_err(|error| error.cause().to_owned()),
            Err(_) => Err("the shop is slow".to_owned()),
        }
    }
}

impl PaymentProofs for ProofSaver {
    /// A failure is a note, because the purchase has its result.
    fn finish(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.is_finished {
                return;
            }
            self.searches.shutdown().await;
            if let Err(cause) = self.save_last().await {
                self.client.notes.note(&format!(
                    "warning: the proofs of your newest payments are not saved: {cause}; run `weft \
                     market proofs` later"
                ));
            }
            self.is_finished = true;
        })
    }
}

impl Internal<'_> {
    /// The address of a seller, also from the name of its shop.
    pub async fn seller(&self, text: &str) -> Result<String, Error> {
        resolver::seller(&self.client.node, text, self.client.key()).await
    }

    /// The node with a token for the key's own payments. `None` unless the client is a visitor of a
    /// site, and has a key.
    pub(super) async fn node_of_customer(&self) -> Result<Option<(NodeClient, String)>, Error> {
        let client = self.client;
        let node = &client.node;
        if client.settings.reader_token().is_some()
            || address_of(client.key()).is_err()
            || node.currency().await.account.is_none()
        {
            return Ok(None);
        }
        let (account, key) = open_unlocked(client.key(), Notes::NONE)?;
        let constants = node.constants().await?;
        let now = Time::from_millis(node.commit(None).await?.time);
        let token = AccountToken::issue(account, &*key, constants.network, now)?;
        Ok(Some((node.clone().with_token(&token), account.text(constants.kind))))
    }

    /// Runs a purchase, and keeps the proofs of the customer's payments in `directory` meanwhile.
    pub async fn keeping_proofs<T>(
        &self,
        directory: &Path,
        purchase: impl Future<Output = T>,
    ) -> T {
        let mut saver = ProofSaver::start(self.client, directory);
        let result = Box::pin(purchase).await;
        saver.finish().await;
        result
    }

    /// Stores all missing proofs, and compares each stored one with the shop's ledger.
    pub async fn payment_proofs(&self, directory: &Path) -> Result<Vec<KeptProof>, Error> {
        // A shop that is not up yet states no currency, and would look like any other node.
        self.client.node.commit(None).await?;
        let (node, address) = self.node_of_customer().await?.ok_or_else(|| {
            Error::usage("only a customer of a site's shop keeps these proofs").next(
                "pass the shop with --node, and your key; otherwise use `weft statement` and \
                 `weft proof`",
            )
        })?;
        let ProofFolders { current, all } = ProofFolders::find(directory, &node, &address).await?;
        let payments = self.own_payments(&node, &address, None).await?;
        store_missing(&node, &current, &payments).await?;
        let mut stored = BTreeMap::new();
        for folder in &all {
            for payment in stored_payments(folder) {
                stored.entry(payment).or_insert(folder);
            }
        }
        let mut kept = Vec::new();
        for ((time, body), folder) in stored {
            let genesis = folder.join(GENESIS_FILE);
            let network = genesis_file::load(&genesis)?;
            let file = proof_file(folder, time, body);
            let invalid = |error: Error| error.during(file.display());
            let bytes = weft_durable::read_file(&file).map_err(Error::failed).map_err(invalid)?;
            let proof = InclusionProof::from_bytes(&bytes).map_err(not_proven).map_err(invalid)?;
            verify(&proof, body, &Trust::from(&network)).map_err(invalid)?;
            let is_listed = payments.bodies.iter().any(|(_, listed)| *listed == body);
            let is_known = is_listed || payments.pruned_before.is_none_or(|start| time >= start);
            kept.push(KeptProof {
                file,
                genesis,
                body: body.to_string(),
                time,
                summary: summary(&proof.linked.proof.body.payload, network.kind),
                on_ledger: is_known.then_some(is_listed),
            });
        }
        Ok(kept)
    }

    async fn keep_new_proofs(&self, directory: &Path) -> Result<(), Error> {
        let Some((node, address)) = self.node_of_customer().await? else { return Ok(()) };
        let folder = ProofFolders::find(directory, &node, &address).await?.current;
        // Proofs are stored in the order of their times, so none is missing before the newest.
        let since = stored_payments(&folder).last().map(|(time, _)| Time::from_millis(*time));
        store_missing(&node, &folder, &self.own_payments(&node, &address, since).await?).await
    }

    async fn own_payments(
        &self,
        node: &NodeClient,
        address: &str,
        since: Option<Time>,
    ) -> Result<OwnPayments, Error> {
        let mut query = StatementQuery::default();
        query.since = since;
        let mut commits = BTreeSet::new();
        let statement = self.scan_statement(address, query, |entry| {
            commits.insert((entry.time, entry.commit));
            Ok::<_, Error>(())
        });
        let pruned_before = statement.await?.pruned_before;
        let mut bodies = BTreeSet::new();
        for (time, commit) in commits {
            bodies.extend(node.own_payments(commit).await?.into_iter().map(|body| (time, body)));
        }
        Ok(OwnPayments { bodies, pruned_before })
    }
}

async fn keep_regularly(client: Client, directory: PathBuf) {
    loop {
        // The search at the end reports a lasting failure.
        let _ = Box::pin(client.internal().keep_new_proofs(&directory)).await;
        sleep(KEEP_PAUSE).await;
    }
}

/// The places of the proofs of one account.
struct ProofFolders {
    /// The one that gets further proofs.
    current: PathBuf,
    all: Vec<PathBuf>,
}

impl ProofFolders {
    async fn find(directory: &Path, node: &NodeClient, address: &str) -> Result<Self, Error> {
        let genesis = node.constants().await?.genesis;
        let market = MarketFolders::of_account(directory, genesis, address)?;
        let network = genesis.to_string();
        let account = String::from_iter(address.chars().skip(address.len().saturating_sub(8)));
        let name = Path::new("proofs").join(format!("{network:.8}-{account}"));
        let current = market.select(|dir| dir.join(&name).exists()).join(&name);
        Ok(Self { current, all: market.all.iter().map(|dir| dir.join(&name)).collect() })
    }
}

fn proof_file(folder: &Path, time: u64, body: BodyId) -> PathBuf {
    folder.join(format!("{time}-{body}.proof"))
}

fn stored_payments(folder: &Path) -> BTreeSet<(u64, BodyId)> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    let named = files.filter_map(|file| {
        let name = file.file_name().into_string().ok()?;
        let (time, body) = name.strip_suffix(".proof")?.split_once('-')?;
        Some((time.parse().ok()?, body.parse().ok()?))
    });
    named.collect()
}

async fn store_missing(node: &NodeClient, folder: &Path, all: &OwnPayments) -> Result<(), Error> {
    let stored = stored_payments(folder);
    let missing = Vec::from_iter(all.bodies.difference(&stored).copied());
    if missing.is_empty() {
        return Ok(());
    }
    let unwritable = |error| Error::failed(error).during(folder.display());
    let genesis = folder.join(GENESIS_FILE);
    if !genesis.exists() {
        let text = genesis_file::to_toml(&node.genesis().await?);
        fs::create_dir_all(folder).map_err(unwritable)?;
        weft_durable::replace_file(&genesis, text.as_bytes()).map_err(unwritable)?;
    }
    let trust = Trust::from(&genesis_file::load(&genesis)?);
    for (time, body) in missing {
        let proof = proof::fetch(node, TxId(body.0), 0, PROOF_TIME).await?;
        verify(&proof, body, &trust)?;
        let file = proof_file(folder, time, body);
        weft_durable::replace_file(&file, &proof.to_bytes()).map_err(unwritable)?;
    }
    Ok(())
}

fn verify(proof: &InclusionProof, body: BodyId, trust: &Trust) -> Result<(), Error> {
    let (proven, _) = proof.verify(trust, &HostVerifier).map_err(not_proven)?;
    if proven.body != body || proven.outcome != Outcome::Applied {
        return Err(not_proven(format!("it does not show that {body} took effect")));
    }
    Ok(())
}

fn not_proven(cause: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::NotProven, format!("invalid proof of a payment: {cause}"))
        .next("remove a damaged file, and repeat the command")
}

fn summary(payload: &Payload, kind: NetworkKind) -> String {
    match payload {
        Payload::ChannelOpen(open) => {
            format!("deposit of {} for {}", open.deposit.0, open.payee.text(kind))
        }
        Payload::Transfer(transfer) if !transfer.reference().is_empty() => {
            let reference = String::from_utf8_lossy(transfer.reference());
            format!("{} ({reference:?})", once::summary(payload, kind).unwrap_or_default())
        }
        other => once::summary(other, kind).unwrap_or_else(|| "change of a channel".to_owned()),
    }
}
