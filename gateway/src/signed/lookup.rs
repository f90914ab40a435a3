//! Lookup: asks the node about the issuer of a signed body, and verifies the signature.
//!
//! Invariant: a node that does not answer delays at most the bodies of one [`ANSWER_TIME`] in each
//! [`SILENT_TIME`]. Known keys still verify signatures then.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use quick_cache::sync::Cache;
use tokio::{sync::Semaphore, task::JoinHandle, time::timeout};
use weft_api::{ClientError, LedgerAccount, NodeClient, codes};
use weft_core::{
    account::Account,
    codec::{Decode as _, Encode as _, encode_list},
    device::AccountRef,
    digest::KeyId,
    keys::{HostVerifier, PublicKey, Verify as _},
    outcome::Outcome,
    tx::{Body, SealedBody},
    units::{Amount, Sequence},
};
use weft_delivery::{Origin, Signer};
use weft_formats::signed::Message;

use super::{Doubt, Fault, Finding, LedgerView, PrivateBody, Verdict};
use crate::upload::delivery_key;

/// Time for all questions about one body, and the longest wait before them.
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
    keys: Cache<KeyId, PublicKey>,
    requests: Semaphore,
    timed_out: Mutex<Option<Instant>>,
}

impl Lookup {
    pub(crate) fn new(node: NodeClient) -> Self {
        Self {
            node,
            keys: Cache::new(KEYS_MAX),
            requests: Semaphore::new(REQUESTS_MAX),
            timed_out: Mutex::new(None),
        }
    }

    /// Examines a body in a task of its own, which a blocked connection does not delay.
    pub(crate) fn spawn(self: &Arc<Self>, sealed: Box<SealedBody>) -> JoinHandle<Finding> {
        // Before the task, so that the next body of the connection finds the key.
        if let Some(key) = &sealed.seal.key {
            self.keys.insert(key.id(), key.clone());
        }
        let lookup = self.clone();
        tokio::spawn(async move { lookup.examine(&sealed).await })
    }

    /// As [`Self::spawn`], for a body of the private `device`. The node does not learn its id.
    pub(crate) fn spawn_private(
        self: &Arc<Self>,
        sealed: Box<SealedBody>,
        device: AccountRef,
        keeps_signature: bool,
    ) -> JoinHandle<Finding> {
        let lookup = self.clone();
        tokio::spawn(async move {
            let SealedBody { body, seal } = &*sealed;
            let (ledger, verdict) = lookup.in_time(lookup.ask_private(body)).await.unzip();
            let mut finding = describe(&sealed, ledger);
            let key = lookup.keys.get(&finding.key);
            let id = finding.body;
            let is_valid = |key| HostVerifier.verify(key, id.as_bytes(), &seal.signature).is_ok();
            finding.verdict = match &key {
                // No node checks this signature later. The device answers with its registration.
                None => Verdict::Invalid(Fault::Unregistered),
                Some(key) if !is_valid(key) => Verdict::Invalid(Fault::Signature),
                Some(_) => verdict.unwrap_or(finding.verdict),
            };
            let message = match key {
                Some(key) if keeps_signature => Message::new(body, key, seal.signature.clone()),
                _ => None,
            };
            Finding { private: Some(PrivateBody { device, message }), ..finding }
        })
    }

    async fn examine(&self, sealed: &SealedBody) -> Finding {
        let SealedBody { body, seal } = sealed;
        let (ledger, verdict) = self.in_time(self.ask(body)).await.unzip();
        let finding = describe(sealed, ledger);
        let id = finding.body;
        let key = self.keys.get(&body.signing_key());
        let is_valid =
            key.map(|key| HostVerifier.verify(&key, id.as_bytes(), &seal.signature).is_ok());
        let verdict = match (verdict, is_valid) {
            // A damaged body may name any sequence, so the other faults say nothing about it.
            (_, Some(false)) => Verdict::Invalid(Fault::Signature),
            (Some(Verdict::Valid), None) => Verdict::Doubtful(Doubt::UnknownKey),
            (Some(verdict), _) => verdict,
            (None, _) => Verdict::Doubtful(Doubt::NoNode),
        };
        Finding { verdict, ..finding }
    }

    async fn in_time(
        &self,
        questions: impl Future<Output = Result<Option<(LedgerView, Verdict)>, ClientError>>,
    ) -> Option<(LedgerView, Verdict)> {
        let _turn = timeout(ANSWER_TIME, self.requests.acquire()).await.ok()?;
        if self.timed_out.lock().is_some_and(|at| at.elapsed() < SILENT_TIME) {
            return None;
        }
        match timeout(ANSWER_TIME, questions).await {
            Ok(Ok(answer)) => return answer,
            Ok(Err(error)) => tracing::debug!(%error, "cannot check a signed body"),
            Err(_) => *self.timed_out.lock() = Some(Instant::now()),
        }
        None
    }

    /// Returns the state of the issuer, and the verdict for a body with a valid signature. Fetches
    /// the key. `None` if the state is malformed.
    async fn ask(&self, body: &Body) -> Result<Option<(LedgerView, Verdict)>, ClientError> {
        let asked = Instant::now();
        let issuer = body.issuer.text(self.node.kind().await?);
        // A second node may lack the body that has used the sequence at the first.
        let node = self.node.pin();
        let expired_at = expired_at(&node, body).await?;
        let shown = node.account(&issuer).await?;
        let Some(account) = sequences(&shown.ledger) else { return Ok(None) };
        let key = body.signing_key();
        self.fetch_key(&node, key).await?;
        let excluding = shown.sequence_restart().filter(|restart| !restart.admits(body, |_| true));
        let verdict = if !account.is_fresh(body.sequence) || excluding.is_some() {
            check_used(&node, &issuer, body).await?
        } else if shown.ledger.key != key.to_string() {
            check_key(&node, &issuer, key).await?
        } else if !shown.admitted && shown.ledger.exists && body.payload.is_agreement_operation() {
            Verdict::Doubtful(Doubt::Membership)
        } else if !shown.admitted {
            Verdict::Invalid(Fault::Membership)
        } else if expired_at.is_some_and(|commit| shown.ledger.commit < commit) {
            // The body can have been applied in a commit that this account lacks.
            Verdict::Doubtful(Doubt::NoNode)
        } else if expired_at.is_some() {
            Verdict::Invalid(Fault::Expired)
        } else {
            Verdict::Valid
        };
        // A claim or a change of the key also gives the node the key.
        let lacks_key = !shown.registered && shown.ledger.consumed == 0 && body.signer.is_none();
        let lacks_registration = lacks_key || (!shown.ledger.exists && shown.next == 0);
        let ceiling = excluding.map(|it| it.ceiling).filter(|it| it.0 < Sequence::LIMIT);
        let next = account.next().max(Sequence(shown.next)).max(ceiling.unwrap_or_default());
        Ok(Some((LedgerView { asked, account, next, lacks_registration }, verdict)))
    }

    /// As [`Self::ask`]. Only the key in force matters for a body that stays off the ledger.
    async fn ask_private(&self, body: &Body) -> Result<Option<(LedgerView, Verdict)>, ClientError> {
        let asked = Instant::now();
        let shown = self.node.account(&body.issuer.text(self.node.kind().await?)).await?;
        let Some(account) = sequences(&shown.ledger) else { return Ok(None) };
        let key = body.signing_key();
        self.fetch_key(&self.node, key).await?;
        let is_in_force = shown.ledger.key == key.to_string();
        let verdict = if is_in_force { Verdict::Valid } else { Verdict::Invalid(Fault::Key) };
        let next = account.next().max(Sequence(shown.next));
        Ok(Some((LedgerView { asked, account, next, lacks_registration: false }, verdict)))
    }

    async fn fetch_key(&self, node: &NodeClient, key: KeyId) -> Result<(), ClientError> {
        if self.keys.get(&key).is_none()
            && let Some(found) = found(node.key(key).await)?
        {
            self.keys.insert(key, found);
        }
        Ok(())
    }
}

/// Returns the finding of a body about which nothing is decided.
fn describe(SealedBody { body, seal }: &SealedBody, ledger: Option<LedgerView>) -> Finding {
    Finding {
        body: body.id(),
        issuer: body.issuer,
        sequence: body.sequence,
        key: body.signing_key(),
        signature: delivery_key(&[seal.signature.as_bytes()]),
        ledger,
        verdict: Verdict::Doubtful(Doubt::NoNode),
        private: None,
    }
}

/// Decides about a body whose sequence is not fresh.
async fn check_used(node: &NodeClient, issuer: &str, body: &Body) -> Result<Verdict, ClientError> {
    let outcome = found(node.body(body.id()).await)?.and_then(|known| known.fate.typed().settled());
    // With any other outcome, the device gets the final receipt of this body.
    if !matches!(outcome, None | Some(Outcome::BadKey | Outcome::SeqUsed)) {
        return Ok(Verdict::Decided(None));
    }
    let origin = Origin::Queue { after: body.beacon.index, signer: Signer::Absent };
    let examined = node.examine(issuer, body, origin).await?;
    // The outcome of a pending attachment can still name the body that has used the sequence.
    let is_pending = examined.id.is_some() && examined.status.outcome.is_none();
    let fault = match examined.verdict {
        weft_delivery::Verdict::Refused(_) => Fault::SequenceUsed,
        weft_delivery::Verdict::Pruned if !is_pending => Fault::Pruned,
        _ => return Ok(Verdict::Decided(None)),
    };
    // Firmware repeats its registration until it is accepted, and a node may need the key in it.
    Ok(match body.sequence.registers() {
        true => Verdict::Decided(Some(Doubt::Registered)),
        false => Verdict::Invalid(fault),
    })
}

/// Decides about a body whose key is not in force. The queue holds that of a disabled device.
async fn check_key(node: &NodeClient, issuer: &str, key: KeyId) -> Result<Verdict, ClientError> {
    let device = match node.device(issuer).await {
        Err(error) if error.has_code(codes::RETIRED) => None,
        device => found(device)?,
    };
    Ok(match device.is_some_and(|device| device.key == Some(key)) {
        true => Verdict::Doubtful(Doubt::Disabled),
        false => Verdict::Invalid(Fault::Key),
    })
}

/// Returns the last commit of the node, if the body has expired by then.
async fn expired_at(node: &NodeClient, body: &Body) -> Result<Option<u64>, ClientError> {
    let expires = body.expires.as_millis();
    if expires == 0 {
        return Ok(None);
    }
    let finality = node.status().await?.finality;
    Ok((finality.time >= expires).then_some(finality.committed))
}

/// Turns status 404 into `None`.
fn found<T>(answer: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match answer {
        Err(error) if error.is_missing() => Ok(None),
        answer => answer.map(Some),
    }
}

/// Returns an account with the sequences of `shown`, so that the ledger's own rules apply to them.
pub(super) fn sequences(shown: &LedgerAccount) -> Option<Account> {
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
