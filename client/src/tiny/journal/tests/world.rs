//! A sensor that starts anew for each call, and a model of gateway and ledger.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{
    codec::{Decode as _, Sink},
    digest::{BodyId, KeyId},
    keys::{KeyError, Scheme, Signer},
    time::Time,
    tx::{Body, ContentType, NetworkId, Payload, Reading, SealedBody},
};

use super::{super::*, chip::Chip};

pub(super) const NETWORK: NetworkId = NetworkId([1, 2, 3, 4]);
pub(super) const START_MS: u64 = 1_760_000_000_000;

/// Whether `JOURNAL_CAMPAIGN=full` adds the long forms of the tests, as `testing/firmware` does.
pub(super) fn is_full_campaign() -> bool {
    std::env::var_os("JOURNAL_CAMPAIGN").is_some_and(|size| size == "full")
}

/// Signs with zeros, because real signatures would take most of the time of these tests.
pub(super) struct ZeroKey;

impl Signer for ZeroKey {
    fn scheme(&self) -> Scheme {
        Scheme::MlDsa44
    }

    fn key_id(&self) -> KeyId {
        KeyId([5; 32])
    }

    fn put_public_key(&self, out: &mut impl Sink) -> Result<(), KeyError> {
        out.put(&[0; Scheme::MlDsa44.public_key_bytes()]);
        Ok(())
    }

    fn put_signature(&self, _: &[u8], out: &mut impl Sink) -> Result<(), KeyError> {
        out.put(&[0; Scheme::MlDsa44.signature_bytes()]);
        Ok(())
    }
}

pub(super) fn sender() -> Sender<ZeroKey> {
    Sender::new(NETWORK, ZeroKey)
}

pub(super) fn text<'a>(stream: &'a str, bytes: &'a [u8]) -> Reading<'a> {
    Reading { stream, content_type: ContentType::TEXT, bytes }
}

pub(super) fn receipt(body: BodyId, outcome: &str) -> Vec<u8> {
    format!(r#"{{"state":"final","messages":["0"],"body":"{body}","outcome":"{outcome}"}}"#).into()
}

/// The body of the status 409, from a gateway that checks each try.
pub(super) fn conflict(body: BodyId, outcome: &str, next: u64) -> Vec<u8> {
    let receipt = format!(r#""body":"{body}","outcome":"{outcome}","next_sequence":{next}"#);
    format!(r#"{{"code":"signed_body","detail":"no","state":"refused",{receipt}}}"#).into()
}

/// Time and content of the readings of each stream.
pub(super) type Rows = BTreeMap<String, Vec<(u64, Vec<u8>)>>;

/// Gateway and ledger. A known body gets its first outcome again.
#[derive(Clone, Debug, Default)]
pub(super) struct Network {
    pub(super) rows: Rows,
    /// Outcome of each new reading, instead of that of the ledger.
    pub(super) refusal: Option<&'static str>,
    pub(super) sequences: BTreeSet<u64>,
    /// Applied bodies that are no plain readings.
    pub(super) others: Vec<Body>,
    pruned: BTreeSet<u64>,
    outcomes: BTreeMap<BodyId, &'static str>,
}

impl Network {
    /// Returns the final receipt of a message.
    pub(super) fn post(&mut self, message: &[u8], described: BodyId) -> Vec<u8> {
        let outcome = match self.outcomes.get(&described) {
            Some(outcome) => *outcome,
            // The zero key is not that of the account, so a registration cannot be decoded.
            None if sender().is_registration(described) => self.use_sequence(0),
            None => self.execute(message, described),
        };
        self.outcomes.insert(described, outcome);
        receipt(described, outcome)
    }

    /// Forgets all bodies, as gateway and node do after some time.
    pub(super) fn prune(&mut self) {
        self.pruned.clone_from(&self.sequences);
        self.outcomes.clear();
    }

    fn execute(&mut self, message: &[u8], described: BodyId) -> &'static str {
        let body = SealedBody::from_bytes(message).unwrap().body;
        assert_eq!(body.id(), described);
        let refusal = self.refusal.or((!self.sequences.contains(&0)).then_some("no_account"));
        let outcome = refusal.unwrap_or_else(|| self.use_sequence(body.sequence.0));
        let Payload::Data(data) = body.payload else {
            self.others.extend((outcome == "applied").then_some(body));
            return outcome;
        };
        if outcome == "applied" {
            let readings = data.batch().unwrap().into_readings().into_iter();
            let rows = self.rows.entry(data.stream.to_string()).or_default();
            rows.extend(readings.map(|it| (it.time.as_millis(), it.bytes)));
        }
        outcome
    }

    fn use_sequence(&mut self, sequence: u64) -> &'static str {
        match self.sequences.insert(sequence) {
            true => "applied",
            false if self.pruned.contains(&sequence) => "pruned",
            false => "seq_used",
        }
    }
}

/// Sensor and network, with the readings that must arrive.
#[derive(Clone, Debug)]
pub(super) struct World<const PAGE: usize, const UNIT: usize> {
    pub(super) chip: Chip<PAGE, UNIT>,
    pub(super) network: Network,
    pub(super) recorded: Rows,
    /// Times of readings whose call failed. Each of them may arrive, at most once.
    interrupted: BTreeSet<u64>,
    pub(super) now_ms: u64,
    pub(super) buffer_bytes: usize,
    pub(super) sent_bytes: usize,
}

impl<const PAGE: usize, const UNIT: usize> World<PAGE, UNIT> {
    pub(super) fn new(pages: usize) -> Self {
        Self {
            chip: Chip::new(pages),
            network: Network::default(),
            recorded: Rows::new(),
            interrupted: BTreeSet::new(),
            now_ms: START_MS,
            buffer_bytes: buffer_bytes(Scheme::MlDsa44, 96, 4),
            sent_bytes: 0,
        }
    }

    /// Starts the sensor with nothing but its flash.
    pub(super) fn start(&mut self) -> Journal<&mut Chip<PAGE, UNIT>> {
        self.chip.was_cut = false;
        Journal::open(&mut self.chip).unwrap()
    }

    /// Records a reading one minute after the previous one.
    pub(super) fn record(&mut self, stream: &str, bytes: &[u8]) -> Result<(), JournalError> {
        self.now_ms += 60_000;
        let now_ms = self.now_ms;
        let result = self.start().record(&text(stream, bytes), Time::from_millis(now_ms));
        match result {
            Ok(()) => self.recorded.entry(stream.into()).or_default().push((now_ms, bytes.into())),
            Err(JournalError::Flash) => self.interrupted.extend([now_ms]),
            Err(_) => {}
        }
        result
    }

    /// Posts the next message, and returns its final receipt.
    pub(super) fn send(&mut self) -> Result<Option<Vec<u8>>, JournalError> {
        let mut out = vec![0; self.buffer_bytes];
        let Some(message) = self.start().next_message(&sender(), &mut out)? else {
            return Ok(None);
        };
        self.sent_bytes += message.bytes;
        Ok(Some(self.network.post(&out[..message.bytes], message.body)))
    }

    pub(super) fn answer(&mut self, receipt: &[u8]) -> Result<Progress, JournalError> {
        self.start().handle_answer(&sender(), receipt)
    }

    /// Posts the next message and passes its receipt to the journal.
    pub(super) fn exchange(&mut self) -> Result<Option<Progress>, JournalError> {
        self.send()?.map(|receipt| self.answer(&receipt)).transpose()
    }

    /// Restores the power, and delivers all readings. Returns the answers.
    pub(super) fn drain(&mut self) -> Vec<Progress> {
        self.chip.power = usize::MAX;
        let answers = Vec::from_iter((0..1_000).map_while(|_| self.exchange().unwrap()));
        assert!(answers.len() < 1_000, "the delivery does not end");
        answers
    }

    /// Asserts that each recorded reading has arrived once, in order and with its time.
    #[track_caller]
    pub(super) fn assert_arrived(&self, case: &str) {
        let mut rows = self.network.rows.clone();
        for rows in rows.values_mut() {
            assert!(rows.is_sorted_by(|a, b| a.0 < b.0), "{case}: a reading is repeated or late");
            rows.retain(|(time_ms, _)| !self.interrupted.contains(time_ms));
        }
        rows.retain(|_, rows| !rows.is_empty());
        assert!(rows == self.recorded, "{case}: readings are lost or changed");
    }
}
