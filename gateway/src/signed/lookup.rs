//! Lookup: asks the node about the issuer of a signed body, and verifies the signature.
//!
//! Invariant: a node that does not answer delays at most the bodies of one [`ANSWER_TIME`] in each
//! [`SILENT_TIME`]. Known keys still verify signatures then.

use std::{
    sync::Mutex,
    time::{Duration, Instant},
};

use quick_cache::sync::Cache;
use tokio::{
    sync::{OnceCell, Semaphore},
    time::timeout,
};
use weft_client::host::{AccountState, ClientError, LedgerAccount, NodeClient, codes};
use weft_core::{
    account::Account,
    address::NetworkKind,
    codec::{Decode as _, Encode as _, encode_list},
    digest::KeyId,
    keys::{HostVerifier, PublicKey, Verify as _},
    tx::{Body, SealedBody},
    units::{Amount, Sequence},
};

use super::{Doubt, Fault, Finding, LedgerView, Verdict};
use crate::lock::lock;

/// Time for all questions about one body.
const ANSWER_TIME: Duration = Duration::from_secs(4);

/// Time without questions after a timeout.
const SILENT_TIME: Duration = Duration::from_secs(10);

/// Maximum concurrent requests to the node.
const REQUESTS_MAX: usize = 16;

/// Maximum cached keys: 22 MB of ML-DSA-44.
const KEYS_MAX: usize = 16_384;

/// Source of [`Finding`]s.
pub(crate) struct Lookup {
    node: NodeClient,
    kind: OnceCell<NetworkKind>,
    keys: Cache<KeyId, PublicKey>,
    requests: Semaphore,
    timed_out: Mutex<Option<Instant>>,
}

impl Lookup {
    pub(crate) fn new(node: NodeClient) -> Self {
        Self {
            node,
            kind: OnceCell::new(),
            keys: Cache::new(KEYS_MAX),
            requests: Semaphore::new(REQUESTS_MAX),
            timed_out: Mutex::new(None),
        }
    }

    pub(crate) async fn examine(&self, sealed: &SealedBody) -> Finding {
        let Body { issuer, sequence, .. } = sealed.body;
        let (id, key_id) = (sealed.body.id(), sealed.body.signing_key());
        if let Some(key) = &sealed.seal.key {
            self.keys.insert(key.id(), key.clone());
        }
        let (ledger, verdict) = self.ask_in_time(sealed).await.unzip();
        let is_valid = self
            .keys
            .get(&key_id)
            .map(|key| HostVerifier.verify(&key, id.as_bytes(), &sealed.seal.signature).is_ok());
        let verdict = match (verdict, is_valid) {
            // A damaged body may name any sequence, so the other faults say nothing about it.
            (_, Some(false)) => Verdict::Invalid(Fault::Signature),
            (Some(Verdict::Valid), None) => Verdict::Doubtful(Doubt::UnknownKey),
            (Some(verdict), _) => verdict,
            (None, _) => Verdict::Doubtful(Doubt::NoNode),
        };
        Finding { body: id, issuer, sequence, ledger, verdict }
    }

    async fn ask_in_time(&self, sealed: &SealedBody) -> Option<(LedgerView, Verdict)> {
        if lock(&self.timed_out).is_some_and(|at| at.elapsed() < SILENT_TIME) {
            return None;
        }
        match timeout(ANSWER_TIME, self.ask(sealed)).await {
            Ok(Ok(answer)) => return answer,
            Ok(Err(error)) => tracing::debug!(%error, "cannot check a signed body"),
            Err(_) => *lock(&self.timed_out) = Some(Instant::now()),
        }
        None
    }

    /// Returns the state of the issuer, and the verdict for a body with a valid signature. Fetches
    /// the key. `None` if the state is malformed.
    async fn ask(&self, sealed: &SealedBody) -> Result<Option<(LedgerView, Verdict)>, ClientError> {
        let _turn = self.requests.acquire().await;
        let (body, asked) = (&sealed.body, Instant::now());
        let kind = self.kind.get_or_try_init(async || self.node.tips().await.map(|it| it.kind));
        let issuer = body.issuer.text(*kind.await?);
        let AccountState { account: shown, is_admitted, restart, .. } =
            self.node.account_state(&issuer).await?;
        let Some(account) = sequences(&shown.ledger) else { return Ok(None) };
        let key = body.signing_key();
        if self.keys.get(&key).is_none()
            && let Some(found) = found(self.node.key(key).await)?
        {
            self.keys.insert(key, found);
        }
        let is_before_restart = restart.is_some_and(|it| !it.admits(body, |_| true));
        let verdict = if !account.is_fresh(body.sequence) || is_before_restart {
            self.check_used(sealed, is_before_restart).await?
        } else if shown.ledger.key != key.to_string() {
            self.check_key(&issuer, key).await?
        } else if is_admitted {
            Verdict::Valid
        } else {
            Verdict::Invalid(Fault::Membership)
        };
        // A claim or a change of the key also gives the node the key.
        let lacks_registration = !shown.registered && shown.ledger.consumed == 0;
        let lacks_registration = lacks_registration && body.signer.is_none();
        let next = account.next().max(Sequence(shown.next));
        Ok(Some((LedgerView { asked, account, next, lacks_registration }, verdict)))
    }

    /// Decides about a body whose sequence is not fresh.
    async fn check_used(
        &self,
        sealed: &SealedBody,
        is_before_restart: bool,
    ) -> Result<Verdict, ClientError> {
        let is_pruned = match self.node.body(sealed.body.id()).await {
            Ok(known) if known.fate.outcome.as_ref().is_some_and(|it| used_sequence(&it.code)) => {
                return Ok(Verdict::Decided);
            }
            // Only a submission tells a pruned body from another one with the sequence.
            Err(error) if error.has_code(codes::PRUNED) && !is_before_restart => {
                match self.node.submit_body(sealed).await {
                    Err(error) if error.is_transient() && !error.has_code("quota") => {
                        return Err(error);
                    }
                    Err(error) => {
                        [codes::PRUNED, codes::UNKNOWN_KEY].iter().any(|it| error.has_code(it))
                    }
                    Ok(_) => false,
                }
            }
            Err(error) if error.has_code(codes::PRUNED) => true,
            other => found(other).map(|_| false)?,
        };
        Ok(match is_pruned {
            // The node may need the key in it.
            true if sealed.body.sequence.registers() => Verdict::Decided,
            true => Verdict::Invalid(Fault::Pruned),
            false => Verdict::Invalid(Fault::SequenceUsed),
        })
    }

    /// Decides about a body whose key is not in force. The queue holds that of a disabled device.
    async fn check_key(&self, issuer: &str, key: KeyId) -> Result<Verdict, ClientError> {
        let device = match self.node.device(issuer).await {
            Err(error) if error.has_code(codes::RETIRED) => None,
            device => found(device)?,
        };
        Ok(match device.is_some_and(|device| device.key == Some(key)) {
            true => Verdict::Doubtful(Doubt::Disabled),
            false => Verdict::Invalid(Fault::Key),
        })
    }
}

/// Whether a body with this outcome has used its sequence, or can have done so.
fn used_sequence(outcome: &str) -> bool {
    !["bad_anchor", "no_account", codes::BAD_KEY, "seq_used"].contains(&outcome)
}

/// Turns status 404 into `None`.
fn found<T>(answer: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match answer {
        Err(error) if error.problem().is_some_and(|problem| problem.status == 404) => Ok(None),
        answer => answer.map(Some),
    }
}

/// Returns an account with the sequences of `shown`, so that the ledger's own rules apply to them.
fn sequences(shown: &LedgerAccount) -> Option<Account> {
    struct Gap(Sequence, Sequence);
    impl weft_core::codec::Encode for Gap {
        fn encode(&self, out: &mut Vec<u8>) {
            self.0.encode(out);
            self.1.encode(out);
        }
    }
    let gaps = shown.gaps.iter().take(u16::MAX.into());
    let gaps = Vec::from_iter(gaps.map(|gap| Gap(Sequence(gap.first), Sequence(gap.end))));
    let mut bytes = Amount(0).to_bytes();
    Sequence(shown.consumed).encode(&mut bytes);
    encode_list(&gaps, &mut bytes);
    bytes.push(0);
    Account::from_bytes(&bytes).ok()
}
