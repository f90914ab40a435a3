//! Evidence of a report: the part of the ledger that its proof covers, and the signers.

use serde::Serialize;
use weft_core::{
    address::{Address, NetworkKind},
    codec::{Decode as _, DecodeError, Reader},
    count::{RangeError, RangeProof, Tally},
    digest::GenesisId,
    epoch::{Handover, Trust},
    keys::Verify,
    object::Object,
    state_proof::{ProvenState, StateProof},
    time::Time,
};
use weft_formats::CLOCK_AHEAD_MAX;

use crate::{
    Period, ReportError,
    log::{HALT_LEAD_MS, LATE_MS, Log, check_halts},
};

/// The verified statements of a range proof. Times are ledger times, in ms since the Unix epoch.
#[derive(Clone, Debug, Serialize)]
pub struct Evidence {
    /// Id and label of the genesis.
    pub genesis: String,
    pub network: String,
    pub is_test_network: bool,
    pub issuer: String,
    pub stream: String,
    /// The proof has each entry of this span. Its end is the cut-off.
    pub span: Period,
    /// The latest measurement time that a counted entry before the span can have.
    pub earlier_until: Option<u64>,
    /// Number of entries after the cut-off, up to `commit`.
    pub later: u64,
    pub commit: u64,
    pub commit_time: u64,
    /// The node ids of the committee that has certified the first part of the proof.
    pub validators: Vec<String>,
    pub halts: Vec<Period>,
    /// The time from which the ledger lists all halts.
    pub halts_since: u64,
    /// The start of the count. The ledger commits to no earlier entry.
    pub counted_since: u64,
    /// The account that has paid the bond of the count, with the consent of the issuer.
    #[serde(skip)]
    pub(crate) payer: Address,
    /// The network, the issuer and the tally before the span, to which time stamps refer.
    #[serde(skip)]
    pub genesis_id: GenesisId,
    #[serde(skip)]
    pub issuer_address: Address,
    #[serde(skip)]
    pub before: Tally,
    /// The handovers of the proof. Those after its last certificate are not verified.
    #[serde(skip)]
    pub(crate) handovers: Vec<Handover>,
}

/// The fields at the start of a range proof that its verification checks, but does not return.
struct ProofHead {
    handovers: Vec<Handover>,
    state: StateProof,
    before: Tally,
}

impl Evidence {
    /// Verifies the bytes of a range proof.
    pub fn verify(
        bytes: &[u8],
        trust: &Trust,
        verify: &dyn Verify,
    ) -> Result<(Self, Log), ReportError> {
        let proof = RangeProof::from_bytes(bytes)?;
        let range = proof.verify(trust, verify)?;
        check_halts(&range.halts)?;
        let log = Log::new(&range);
        let head = ProofHead::read(bytes)?;
        let state = verify_state(&head.state, &head.handovers, trust, verify);
        let count = state.and_then(|state| {
            state.objects().find_map(|object| match object {
                Object::CountedStream(count) => Some(count),
                _ => None,
            })
        });
        let count = count.ok_or(RangeError::Incomplete)?;
        let earlier = head.before.last_time().map(|time| {
            let halt =
                range.halts.iter().find(|it| it.from.since(time).as_millis() <= HALT_LEAD_MS);
            halt.map_or(time, |halt| halt.to) + CLOCK_AHEAD_MAX
        });
        let halts = range.halts.iter();
        let halts =
            halts.map(|halt| Period { from: halt.from.as_millis(), to: halt.to.as_millis() });
        let evidence = Self {
            genesis: trust.genesis.to_string(),
            network: trust.label.clone(),
            is_test_network: trust.kind == NetworkKind::Test,
            issuer: range.issuer.text(trust.kind),
            stream: range.stream.to_string(),
            span: log.span,
            earlier_until: earlier.map(Time::as_millis),
            later: range.later,
            commit: range.commit.0,
            commit_time: range.time.as_millis(),
            validators: head.validators(trust)?,
            halts: halts.collect(),
            halts_since: range.halts_since.as_millis(),
            counted_since: count.start.as_millis(),
            payer: count.payer,
            genesis_id: trust.genesis,
            issuer_address: range.issuer,
            before: head.before,
            handovers: head.handovers,
        };
        Ok((evidence, log))
    }

    /// Whether an entry before the span can have a reading of `period`.
    pub fn omits_start(&self, period: Period) -> bool {
        self.earlier_until.is_some_and(|time| time >= period.from)
    }

    /// Whether the span ends within `period`, or leaves out entries of the hour after it.
    pub const fn omits_end(&self, period: Period) -> bool {
        let margin_ms = if self.later > 0 { LATE_MS } else { 0 };
        self.span.to < period.to.saturating_add(margin_ms)
    }
}

impl ProofHead {
    fn read(proof: &[u8]) -> Result<Self, DecodeError> {
        let reader = &mut Reader::new(proof);
        reader.take("header", RangeProof::HEADER.len())?;
        let handovers = reader.list("handovers", u16::MAX.into())?;
        let state = StateProof::decode(reader)?;
        reader.take("span", 2 * size_of::<Time>())?;
        Ok(Self { handovers, state, before: Tally::decode(reader)? })
    }

    fn validators(&self, trust: &Trust) -> Result<Vec<String>, RangeError> {
        let trusted = trust.config_for(self.state.certificate())?;
        let configs = self.handovers.iter().map(|handover| &handover.config);
        let verified = configs
            .take_while(|config| config.number <= self.state.certificate().epoch())
            .filter(|config| config.number > trusted.number);
        let committee = &verified.last().unwrap_or(trusted).committee;
        Ok(committee.nodes().iter().map(ToString::to_string).collect())
    }
}

/// Verifies a state proof under the committee to which `handovers` lead from the trusted one.
pub(crate) fn verify_state<'a>(
    proof: &'a StateProof,
    handovers: &[Handover],
    trust: &Trust,
    verify: &dyn Verify,
) -> Option<ProvenState<'a>> {
    let certificate = proof.certificate();
    let trusted = trust.config_for(certificate).ok()?;
    let mut known = trusted;
    let signed = handovers.iter().take_while(|to| to.config.number <= certificate.epoch());
    for handover in signed.filter(|to| to.config.number > trusted.number) {
        handover.verify(&known.committee, trust.network(), verify).ok()?;
        known = &handover.config;
    }
    proof.verify(&known.committee, trust.network(), verify).ok()
}
