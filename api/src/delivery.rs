//! HTTP driver of the delivery machine: answers its questions about one body from a node.
//!
//! Invariant: this module translates answers, and `weft-delivery` has each rule.

use weft_core::{
    codec::Decode as _,
    digest::{BodyId, TxId},
    outcome::Outcome,
    time::Time,
    tx::{Body, SealedBody, Transaction},
    units::{CommitIndex, Sequence},
};
use weft_delivery::{
    AccountView, Answer, BodyStatus, Consumer, Delivery, LastCommit, Origin, Probe, Question,
    SequenceState, Signer, Verdict, parse_outcome,
};

use super::{
    Account, ClientError, Cursor, NodeClient, Poster, Problem, TxOutcome, TxStatus, codes,
};

/// A verdict, with the transaction on which it rests.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Finding {
    pub verdict: Verdict,
    /// The body, or the version that has used its sequence.
    pub body: BodyId,
    pub id: Option<TxId>,
    /// Has an outcome if the body is applied or refused.
    pub status: TxStatus,
}

/// The requests of one [`Delivery`].
pub(crate) struct Examination<'a> {
    pub(crate) delivery: Delivery,
    /// The version for a probe, with its poster. Without one, the examination only reads.
    pub(crate) probe: Option<(&'a Poster, &'a SealedBody)>,
    node: NodeClient,
    address: &'a str,
    body: &'a Body,
    has_versions: bool,
    finding: Finding,
}

impl<'a> Examination<'a> {
    pub(crate) fn new(node: &NodeClient, address: &'a str, body: &'a Body, origin: Origin) -> Self {
        let status = TxStatus::default();
        Self {
            delivery: Delivery::new(body.sequence, body.expires, origin),
            probe: None,
            node: if matches!(origin, Origin::Queue { .. }) { node.pin() } else { node.clone() },
            address,
            body,
            has_versions: origin.signer() != Signer::Absent,
            finding: Finding { verdict: Verdict::Open, body: body.id(), id: None, status },
        }
    }

    pub(crate) async fn run(mut self) -> Result<Finding, ClientError> {
        let verdict = loop {
            let answer = match self.delivery.next_verdict() {
                Ok(verdict) => break verdict,
                // Boxed, so that this rare path does not enlarge the future of each delivery.
                Err(question) => Box::pin(self.ask(question)).await?,
            };
            self.delivery.handle(answer);
        };
        if let Verdict::Refused(outcome) = verdict
            && self.finding.status.typed().settled() != Some(outcome)
        {
            let code = outcome.code().to_owned();
            let outcome = Some(TxOutcome { code, detail: outcome.to_string() });
            self.finding.id = None;
            self.finding.status = TxStatus { outcome, ..TxStatus::default() };
        }
        Ok(Finding { verdict, ..self.finding })
    }

    async fn ask(&mut self, question: Question) -> Result<Answer, ClientError> {
        Ok(match question {
            Question::LastCommit => {
                let finality = self.node.status().await?.finality;
                let index = CommitIndex(finality.committed);
                Answer::LastCommit(LastCommit { index, time: Time::from_millis(finality.time) })
            }
            Question::Account => {
                Answer::Account(self.node.account(self.address).await?.view(self.body))
            }
            Question::Body => Answer::Body(self.look_up(self.finding.body).await?),
            Question::Consumer => Answer::Consumer(self.find_consumer().await?),
            Question::Probe => Answer::Probe(self.send_probe().await?),
            Question::OldestCommit => {
                Answer::OldestCommit(CommitIndex(self.node.lowest_commit().await?))
            }
        })
    }

    async fn look_up(&mut self, body: BodyId) -> Result<BodyStatus, ClientError> {
        match self.node.body(body).await {
            Ok(known) => Ok(self.rest_on(body, known.id, known.fate)),
            Err(error) if error.has_code(codes::PRUNED) => Ok(BodyStatus::Pruned),
            Err(error) if error.is_missing() => Ok(BodyStatus::Missing),
            Err(error) => Err(error),
        }
    }

    async fn find_consumer(&mut self) -> Result<Consumer, ClientError> {
        let sequence = self.body.sequence.0;
        let page = match self.node.history(self.address, Cursor(sequence), 1).await {
            Err(error) if error.is_withheld() || error.is_missing() => {
                return Ok(Consumer::Withheld);
            }
            page => page?,
        };
        let Some(entry) = page.items.into_iter().find(|entry| entry.sequence == sequence) else {
            return Ok(Consumer::Missing);
        };
        if entry.body != self.finding.body && !self.is_version(entry.id).await? {
            return Ok(Consumer::Other);
        }
        let status = self.rest_on(entry.body, entry.id, entry.fate);
        Ok(status.settled().map_or(Consumer::Missing, Consumer::Own))
    }

    async fn is_version(&self, id: TxId) -> Result<bool, ClientError> {
        if !self.has_versions {
            return Ok(false);
        }
        let other = self.node.sealed_body(id).await?.body;
        Ok(other.payload == self.body.payload && other.time == self.body.time)
    }

    async fn send_probe(&mut self) -> Result<Probe, ClientError> {
        let Some((poster, version)) = self.probe else { return Ok(Probe::Inconclusive) };
        let status = self.look_up(version.body.id()).await?;
        if !status.needs_attachment() {
            return Ok(Probe::Stored(status));
        }
        // Only this route refuses a body because the consumer of its sequence is pruned.
        let mut answer = self.node.submit_body(version).await;
        if answer.as_ref().is_err_and(|error| error.has_code(codes::UNKNOWN_KEY))
            && poster.supply_key(version).await
        {
            answer = self.node.submit_body(version).await;
        }
        let Err(error) = answer else { return Ok(Probe::Accepted) };
        // A node checks quota and membership only for a body that it would attach.
        if error.has_code("quota") || error.has_code(codes::NOT_MEMBER) {
            return Ok(Probe::Accepted);
        }
        if error.declined().is_some() { Ok(Probe::Inconclusive) } else { Err(error) }
    }

    fn rest_on(&mut self, body: BodyId, id: TxId, status: TxStatus) -> BodyStatus {
        self.finding = Finding { verdict: Verdict::Open, body, id: Some(id), status };
        self.finding.status.typed()
    }
}

impl NodeClient {
    /// Examines `body` of the account at `address`. Neither waits nor submits.
    #[doc(hidden)]
    pub async fn examine(
        &self,
        address: &str,
        body: &Body,
        origin: Origin,
    ) -> Result<Finding, ClientError> {
        Examination::new(self, address, body, origin).run().await
    }

    pub(crate) async fn sealed_body(&self, id: TxId) -> Result<SealedBody, ClientError> {
        let bytes = self.transaction_bytes(id).await?;
        let tx = Transaction::from_bytes(&bytes).map_err(|error| self.invalid(error))?;
        Ok(SealedBody { body: tx.body, seal: tx.seal })
    }
}

impl Account {
    pub(crate) fn view(&self, body: &Body) -> AccountView {
        let is_used = self.ledger.has_used(body.sequence);
        AccountView {
            commit: CommitIndex(self.ledger.commit),
            next: Sequence(self.next),
            sequence: SequenceState::of(is_used, self.sequence_restart(), body),
        }
    }
}

impl TxStatus {
    #[doc(hidden)]
    pub fn typed(&self) -> BodyStatus {
        match &self.outcome {
            Some(outcome) => BodyStatus::Ordered {
                outcome: outcome.typed(),
                commit: CommitIndex(self.commit.unwrap_or(0)),
                has_winner: self.winner.is_some(),
            },
            None if self.stale => BodyStatus::Stale,
            None => BodyStatus::Pending,
        }
    }
}

impl TxOutcome {
    #[doc(hidden)]
    pub fn typed(&self) -> Outcome {
        parse_outcome(&self.code)
    }
}

impl ClientError {
    /// The problem by which a node itself declines a body. A proxy sends no code.
    #[doc(hidden)]
    pub fn declined(&self) -> Option<&Problem> {
        self.problem().filter(|problem| {
            let is_of_proxy = problem.code.is_empty() || problem.code.starts_with("http_");
            !is_of_proxy && !problem.is_transient() && !matches!(problem.status, 404 | 500)
        })
    }

    #[doc(hidden)]
    pub fn is_missing(&self) -> bool {
        self.problem().is_some_and(|problem| problem.status == 404)
    }

    /// Whether the request needs a reader token.
    #[doc(hidden)]
    pub fn is_withheld(&self) -> bool {
        self.problem().is_some_and(|problem| matches!(problem.status, 401 | 403))
    }
}
