//! Agreements and modules on the ledger, their steps, events and proofs.

use std::time::Duration;

use futures_util::{Stream, stream};
use serde::{Deserialize, de::IgnoredAny};
use tokio::time::{Instant, sleep};
use weft_core::{
    address::Address,
    agreement::{
        Agreement, AgreementProof, MemberEvidence, PartialProof, ReadingEvidence, Step,
        StoredModule, StoredSelector,
    },
    codec::Decode,
    digest::{BodyId, ModuleId, TxId},
    keys::HostVerifier,
    object::{Object, ObjectKey},
    state_proof::StateProof,
    tx::{CallInput, StreamName},
};

use super::{ANSWER_TIMEOUT, NodeClient, id_paging};
use crate::{
    ClientError,
    agreements::{Base64, FinalStep, StepCursor, StepEvent, member_body_id},
    codes, derived,
};

/// Longest wait of a long poll. Nodes end it after this time by default.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// Time for which a proof is requested again while the node answers `not_proven`.
const PROOF_PATIENCE: Duration = Duration::from_secs(30);

/// Items per page.
const PAGE: u16 = 1_000;

#[derive(Deserialize)]
#[serde(bound = "T: Decode")]
struct ObjectAnswer<T> {
    bytes: Base64<T>,
    /// A node of 0.4.0 has the whole agreement here, and only the fields of protocol 6 in `bytes`.
    full_bytes: Option<Base64<T>>,
}

impl<T> ObjectAnswer<T> {
    fn into_object(self) -> T {
        self.full_bytes.unwrap_or(self.bytes).0
    }
}

impl NodeClient {
    /// Returns an agreement. `None` if it does not exist, or ended more than 30 days ago.
    pub async fn agreement(&self, id: &BodyId) -> Result<Option<Agreement>, ClientError> {
        self.object(&["v1", "agreements", &id.to_string()]).await
    }

    /// Returns a module. `None` if it is not on the ledger.
    pub async fn module(&self, id: &ModuleId) -> Result<Option<StoredModule>, ClientError> {
        self.object(&["v1", "modules", &id.to_string()]).await
    }

    /// Returns the selector that gives `stream` its name. `None` if it is not on the ledger.
    pub async fn selector(
        &self,
        stream: &StreamName,
    ) -> Result<Option<StoredSelector>, ClientError> {
        let path = ["v1", "selectors", stream.as_str()];
        match self.object::<StoredSelector>(&path).await? {
            Some(stored) if stored.selector.stream() != *stream => Err(self.invalid("selector")),
            stored => Ok(stored),
        }
    }

    /// Returns the [definition](derived) of the stream of a source: the text of its selector, or
    /// else its name.
    pub async fn definition(&self, stream: &StreamName) -> Result<String, ClientError> {
        let stored = match derived::is_selector(stream.as_str()) {
            true => self.selector(stream).await?,
            false => None,
        };
        let text = stored.as_ref().map(|stored| stored.selector.as_str());
        let text = text.filter(|text| derived::stream_of(text).as_ref() == Some(stream));
        Ok(text.unwrap_or(stream.as_str()).to_owned())
    }

    /// Returns all agreements that name `account` as a party, an arbiter, a device, or the account
    /// of a source.
    pub async fn agreements_of(&self, account: &Address) -> Result<Vec<Agreement>, ClientError> {
        #[derive(Deserialize)]
        struct Answer {
            agreements: Vec<ObjectAnswer<Agreement>>,
            next: String,
        }
        let address = account.text(self.kind().await?);
        let path = ["v1", "accounts", &address, "agreements"];
        let mut all = Vec::new();
        let mut after = None::<String>;
        loop {
            let page: Answer = self.json(&path, &id_paging(after.as_deref(), PAGE)).await?;
            if page.agreements.is_empty() || after.as_ref() == Some(&page.next) {
                return Ok(all);
            }
            all.extend(page.agreements.into_iter().map(ObjectAnswer::into_object));
            after = Some(page.next);
        }
    }

    /// Returns a page of the final steps of an agreement with their numbers, from number `from` on.
    /// Waits for the first one for `wait`, at most for 20 s, unless the agreement has ended. Fails
    /// with the code `pruned` if the node lacks that step.
    pub async fn agreement_steps(
        &self,
        id: &BodyId,
        from: u64,
        wait: Option<Duration>,
    ) -> Result<Vec<(u64, Step)>, ClientError> {
        let steps = self.final_steps(id, from, wait).await?;
        Ok(steps.into_iter().map(|one| (one.number, one.step)).collect())
    }

    /// Returns the page of [`Self::agreement_steps`] with all fields of the API.
    pub async fn final_steps(
        &self,
        id: &BodyId,
        from: u64,
        wait: Option<Duration>,
    ) -> Result<Vec<FinalStep>, ClientError> {
        #[derive(Deserialize)]
        struct Answer {
            steps: Vec<FinalStep>,
        }
        let path = ["v1", "agreements", &id.to_string(), "steps"];
        let wait = wait.unwrap_or_default().min(WAIT_MAX);
        let query = [
            ("from", from.to_string()),
            ("limit", PAGE.to_string()),
            ("wait", wait.as_millis().to_string()),
        ];
        let answer = self.fetch(|node| node.get(&path, &query).timeout(ANSWER_TIMEOUT + wait));
        Ok(self.parsed::<Answer>(&answer.await?)?.steps)
    }

    /// Follows the final steps after `after`, of all agreements or of those that name the address
    /// `account`. The stream ends with an error at a disconnect; every node continues it from the
    /// cursor of the last event. Fails with the code `pruned` if steps could be missing.
    pub async fn agreement_events(
        &self,
        account: Option<&str>,
        after: StepCursor,
    ) -> Result<impl Stream<Item = Result<StepEvent, ClientError>> + Send + use<>, ClientError>
    {
        let mut query = vec![("kinds", "agreements,certified".to_owned())];
        query.extend(account.map(|account| ("account", account.to_owned())));
        let source = self.event_source(&query, &after.event_id()).await?;
        Ok(stream::try_unfold(source, |mut source| async move {
            let event = source.next().await?;
            let cursor = event.id.as_deref().and_then(StepCursor::from_event_id);
            let cursor = cursor.ok_or_else(|| source.node.invalid("event id"))?;
            let step =
                (event.kind == "agreements").then(|| source.node.parsed(event.data.as_bytes()));
            Ok(Some((StepEvent { cursor, step: step.transpose()? }, source)))
        }))
    }

    /// Returns the proof of an agreement with all its steps, signed by the committee in force.
    /// Waits up to 30 s until the current state is certified.
    pub async fn agreement_proof(&self, id: &BodyId) -> Result<AgreementProof, ClientError> {
        let (state, Agreement { steps: count, .. }) = self.proven_agreement(id).await?;
        let mut steps = Vec::new();
        while (steps.len() as u64) < count {
            let page = self.agreement_steps(id, steps.len() as u64, Some(WAIT_MAX)).await?;
            let proven = page.into_iter().take_while(|(number, _)| *number < count);
            let before = steps.len();
            steps.extend(proven.map(|(_, step)| step));
            if steps.len() == before {
                return Err(self.invalid(format!("proof: step {before} is missing")));
            }
        }
        Ok(AgreementProof { state, steps })
    }

    /// Returns the proof of an agreement for which [`Self::agreement_proof`] fails with the code
    /// `pruned`: the certified state, and the last steps as far as the node can prove them. Also
    /// returns the number of missing steps.
    pub async fn partial_agreement_proof(
        &self,
        id: &BodyId,
    ) -> Result<(PartialProof, u64), ClientError> {
        let (state, agreement) = self.proven_agreement(id).await?;
        let mut history = None;
        let mut steps = Vec::new();
        let mut next = 1;
        while next < agreement.steps {
            let page = match self.final_steps(id, next, Some(WAIT_MAX)).await {
                Err(error) if error.has_code(codes::PRUNED) => {
                    history = None;
                    steps = Vec::new();
                    next = self.next_stored_step(id, next + 1).await?;
                    continue;
                }
                page => page?,
            };
            if page.is_empty() {
                return Err(self.invalid(format!("proof: step {next} is missing")));
            }
            next += page.len() as u64;
            for one in page.into_iter().take_while(|one| one.number < agreement.steps) {
                history = history.or(one.history_before);
                steps.extend(history.map(|_| one.step));
            }
        }
        let missing = agreement.steps.saturating_sub(steps.len() as u64);
        Ok((PartialProof::new(*id, state, history.unwrap_or(agreement.history), steps), missing))
    }

    /// Returns the number of the first step from `from` on that the node has not pruned. That step
    /// may not exist yet.
    pub async fn next_stored_step(&self, id: &BodyId, from: u64) -> Result<u64, ClientError> {
        // The steps below `low` are pruned, and `high` is not once the first loop has ended.
        let mut low = from;
        let mut high = from;
        while high < u64::MAX && self.is_step_pruned(id, high).await? {
            low = high + 1;
            high = high.saturating_add(high - from + 1);
        }
        while low < high {
            let middle = low.midpoint(high);
            let is_pruned = self.is_step_pruned(id, middle).await?;
            (low, high) = if is_pruned { (middle + 1, high) } else { (low, middle) };
        }
        Ok(low)
    }

    /// Returns the evidence of an applied reading, without a chunk. `id` is that of its transaction
    /// or body. The ledger accepts the evidence for 30 s. Waits up to 30 s for a later commit.
    pub async fn reading_evidence(&self, id: &TxId) -> Result<ReadingEvidence, ClientError> {
        match self.evidence(id).await? {
            CallInput::Evidence(evidence) => Ok(*evidence),
            _ => Err(self.invalid(format!("evidence: {id} is in a bundle; call `evidence`"))),
        }
    }

    /// As [`Self::reading_evidence`], also for a member of a bundle. The result is
    /// [`CallInput::Evidence`] or [`CallInput::MemberEvidence`].
    pub async fn evidence(&self, id: &TxId) -> Result<CallInput, ClientError> {
        let path = ["v1", "proofs", "reading", &id.to_string()];
        let bytes = until_proven(|| self.fetch(|node| node.get(&path, &[]))).await?;
        let is_requested = |member: &MemberEvidence| {
            member.evidence.tx.member(member.opening.index()) == *id
                || member_body_id(member) == Some(BodyId(id.0))
        };
        if let Some(member) = MemberEvidence::from_bytes(&bytes).ok().filter(is_requested) {
            return Ok(CallInput::MemberEvidence(member.into()));
        }
        let evidence = ReadingEvidence::from_bytes(&bytes);
        let evidence = evidence.map_err(|error| self.invalid(format!("evidence: {error}")))?;
        Ok(CallInput::Evidence(evidence.into()))
    }

    async fn is_step_pruned(&self, id: &BodyId, number: u64) -> Result<bool, ClientError> {
        let path = ["v1", "agreements", &id.to_string(), "steps"];
        let query = [("from", number.to_string()), ("limit", "1".to_owned())];
        match self.json::<IgnoredAny>(&path, &query).await {
            Err(error) if error.has_code(codes::PRUNED) => Ok(true),
            answer => answer.map(|_| false),
        }
    }

    /// Returns the state proof of an agreement, and the agreement in it.
    async fn proven_agreement(&self, id: &BodyId) -> Result<(StateProof, Agreement), ClientError> {
        let text = id.to_string();
        let state = until_proven(|| self.state_proof("agreement", &text, &[])).await?;
        // The committee of the node only opens the proof. Callers verify it with one they trust.
        let network = self.constants().await?.network;
        let config = self.network().await?.config;
        let proven = state.verify(&config.decoded().committee, network, &HostVerifier);
        let proven = proven.map_err(|error| self.invalid(format!("proof: {error}")))?;
        let Some(Object::Agreement(agreement)) = proven.object(&ObjectKey::agreement(id)) else {
            return Err(self.invalid("proof: it lacks the agreement"));
        };
        let agreement = Agreement::clone(agreement);
        Ok((state, agreement))
    }

    async fn object<T: Decode>(&self, path: &[&str]) -> Result<Option<T>, ClientError> {
        match self.json::<ObjectAnswer<T>>(path, &[]).await {
            Ok(answer) => Ok(Some(answer.into_object())),
            Err(ClientError::Refused(problem)) if problem.code == codes::NOT_FOUND => Ok(None),
            Err(error) => Err(error),
        }
    }
}

async fn until_proven<T, F: Future<Output = Result<T, ClientError>>>(
    request: impl Fn() -> F,
) -> Result<T, ClientError> {
    let until = Instant::now() + PROOF_PATIENCE;
    loop {
        match request().await {
            Err(ClientError::Refused(problem))
                if problem.code == codes::NOT_PROVEN && Instant::now() < until =>
            {
                sleep(problem.retry_after.unwrap_or(Duration::MAX).min(Duration::from_secs(1)))
                    .await;
            }
            answer => return answer,
        }
    }
}
