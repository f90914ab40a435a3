//! Sync: its requests with gateways that wait and that do not, and its end under each fault.

use core::ffi::CStr;

use proptest::prelude::*;
use weft_core::{
    codec::Decode as _,
    digest::{Domain, digest},
    tx::SealedBody,
};

use super::{super::*, chip::Chip, world::*};

const ACCEPTED: &[u8] = br#"{"state":"accepted","messages":["00000000000000a7"]}"#;
const TIME: &str = "/time/attic";
const POST: &str = "/up/attic/sealed?wait_final=15";
const FETCH: &str = "/receipts/attic/00000000000000a7?wait_final=15";

#[derive(Default)]
struct Gateway {
    network: Network,
    /// Whether the gateway lacks `/time`, and never waits.
    is_old: bool,
    is_stalled: bool,
    /// Statuses that replace the next responses, last first. 0 loses one, and 200 keeps it.
    faults: Vec<u16>,
    counter_ms: u64,
    receipt: Vec<u8>,
    paths: Vec<String>,
}

impl GatewayLink for Gateway {
    fn device(&self) -> &[u8] {
        b"attic"
    }

    fn wait_seconds(&self) -> u32 {
        15
    }

    fn counter(&mut self) -> Option<Span> {
        Some(Span::from_millis(self.counter_ms))
    }

    fn request(&mut self, path: &CStr, body: Option<&[u8]>, out: &mut Response) -> Option<u16> {
        let path = path.to_str().unwrap();
        self.paths.push(path.into());
        if let Some(body) = body {
            self.receipt = self.network.post(body, body_id(body));
        }
        let date = format!("Thu, 09 Oct 2025 08:53:{} GMT", 20 + self.counter_ms / 1_000);
        out.date[..date.len()].copy_from_slice(date.as_bytes());
        match self.faults.pop() {
            None | Some(200) => {}
            Some(0) => return None,
            status => return status,
        }
        let answer = match path {
            TIME if self.is_old => br#"{"code":"not_found"}"#.into(),
            TIME => format!(r#"{{"time":{}}}"#, START_MS + self.counter_ms).into_bytes(),
            POST if self.is_old => ACCEPTED.into(),
            _ if self.is_stalled => ACCEPTED.into(),
            _ => self.receipt.clone(),
        };
        out.answer[..answer.len()].copy_from_slice(&answer);
        out.answer_bytes = answer.len();
        Some(if path == TIME && self.is_old { 404 } else { 200 })
    }
}

/// The registration of the zero key cannot be decoded, so the end of its body is searched.
fn body_id(message: &[u8]) -> BodyId {
    let mut ids = (0..200).map(|end| BodyId(digest(Domain::Body, &message[..end])));
    match SealedBody::from_bytes(message) {
        Ok(sealed) => sealed.body.id(),
        Err(_) => ids.find(|id| sender().is_registration(*id)).unwrap(),
    }
}

struct Sensor {
    journal: Journal<Chip<512, 4>>,
    gateway: Gateway,
}

impl Sensor {
    fn new(gateway: Gateway) -> Self {
        Self { journal: Journal::open(Chip::new(8)).unwrap(), gateway }
    }

    /// Records a reading a second after the last one, and takes all steps of a sync.
    fn record_and_sync(&mut self) -> Result<(), SyncError> {
        self.gateway.counter_ms += 1_000;
        self.journal.record(&text("t", b"1"), Time::from_millis(self.gateway.counter_ms))?;
        self.gateway.paths.clear();
        for steps in 0..40 {
            assert_eq!(self.gateway.paths.len(), steps, "a step makes one request");
            let step = self.journal.sync(&sender(), &mut self.gateway, &mut [0; 4_400])?;
            if step == SyncStep::Delivered {
                return Ok(());
            }
        }
        panic!("the sync does not end: {:?}", self.gateway.paths);
    }

    fn assert_arrived(&self) {
        let times = self.gateway.network.rows["t"].iter().map(|row| row.0 - START_MS);
        let recorded = (1_000..=self.gateway.counter_ms).step_by(1_000);
        assert_eq!(Vec::from_iter(times), Vec::from_iter(recorded));
    }
}

#[test]
fn receipts_are_fetched_only_from_a_gateway_that_does_not_wait() {
    for (is_old, message) in [(false, &[POST][..]), (true, &[POST, FETCH])] {
        let mut sensor = Sensor::new(Gateway { is_old, ..Gateway::default() });
        sensor.record_and_sync().unwrap();
        assert_eq!(sensor.gateway.paths, [&[TIME], message, message].concat());
        sensor.record_and_sync().unwrap();
        assert_eq!(sensor.gateway.paths, [&[TIME], message].concat());
        sensor.assert_arrived();
    }
}

#[test]
fn each_failure_has_its_error() {
    for (faults, error) in [
        (vec![0], SyncError::NoResponse),
        (vec![401], SyncError::Login),
        (vec![404], SyncError::NoTime),
        (vec![400, 200], SyncError::Denied),
        (vec![429, 200], SyncError::Busy),
        (vec![404, 200], JournalError::Answer.into()),
    ] {
        let mut sensor = Sensor::new(Gateway { faults, ..Gateway::default() });
        assert_eq!(sensor.record_and_sync(), Err(error));
    }
}

#[test]
fn lasting_refusal_ends_the_sync() {
    for (outcome, refusal) in [("no_account", Refusal::Rejected), ("bad_key", Refusal::BadKey)] {
        let mut sensor = Sensor::new(Gateway::default());
        sensor.gateway.network.refusal = Some(outcome);
        assert_eq!(sensor.record_and_sync(), Err(SyncError::Refused(refusal)));
        sensor.gateway.network.refusal = None;
        sensor.record_and_sync().unwrap();
        sensor.assert_arrived();
    }
}

#[test]
fn sync_after_a_timeout_does_not_post_the_message_again() {
    let mut sensor = Sensor::new(Gateway { is_stalled: true, ..Gateway::default() });
    assert_eq!(sensor.record_and_sync(), Err(SyncError::Timeout));
    assert_eq!(sensor.record_and_sync(), Err(SyncError::Timeout));
    assert_eq!(sensor.gateway.paths, [FETCH; 20]);
    sensor.gateway.is_stalled = false;
    sensor.record_and_sync().unwrap();
    sensor.assert_arrived();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..Default::default() })]

    #[test]
    fn readings_arrive_once_with_their_times_over_faults_and_starts(
        is_old: bool,
        faults in prop::collection::vec(prop::sample::select(&[200, 200, 0, 404, 503][..]), 30),
        starts: u32,
    ) {
        let mut sensor = Sensor::new(Gateway { is_old, faults, ..Gateway::default() });
        while sensor.record_and_sync().is_err() || !sensor.gateway.faults.is_empty() {
            if starts >> sensor.gateway.faults.len() & 1 == 1 {
                sensor.journal = Journal::open(sensor.journal.flash).unwrap();
            }
        }
        sensor.assert_arrived();
    }
}
