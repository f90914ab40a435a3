//! Signed messages of private devices: turns a body into private readings, beside its signature.
//!
//! Invariant: of all bodies of a private device, only its empty registration and its transfers
//! reach the ledger.

use std::sync::Arc;

use weft_core::{
    codec::Encode as _,
    market::batch::Reading,
    time::Time,
    tx::{Body, ContentType, Data, Payload, SealedBody, StreamName},
};
use weft_registry::{Device, InputSettings};

use super::{BULK_READINGS, Ingest, Pending, Submission, secrets};
use crate::{
    decode::FormatError,
    device::Mishap,
    queue::{Content, Incoming, Packing},
    upload::{Delivery, Refusal, Upload, delivery_key},
};

/// Maximum readings of a body, because one chunk takes all of them. The journal sends 256.
const READINGS_MAX: usize = 1_024;

/// Whether the ledger learns a reading from `body`. The registration has an empty one.
pub(crate) fn shows_readings(body: &Body) -> bool {
    match &body.payload {
        Payload::Data(data) if body.sequence.registers() => !data.bytes.is_empty(),
        payload => payload.has_readings(),
    }
}

impl Ingest {
    /// Returns the submission of a body with readings of a private device.
    pub(super) fn decode_private(
        &self,
        upload: &Upload<'_>,
        settings: Device,
        input: Option<&InputSettings>,
        sealed: Box<SealedBody>,
    ) -> Result<Submission, Refusal> {
        let name = &upload.device;
        let device = self.privacy.owned(name)?;
        let (data, signed) = split(&sealed.body).map_err(|cause| FormatError::Private { cause })?;
        let stated = data.stream.as_str();
        let own = stated.strip_prefix(name.as_str()).and_then(|rest| rest.strip_prefix('/'));
        let topic = own.unwrap_or(stated);
        let stream = self.stream_name(name, topic, input);
        let mut readings = signed.clone();
        for reading in &mut readings {
            // Weft's own types, such as that of a blinding, would change the meaning of a chunk.
            if reading.content_type >= ContentType::SEALED_BATCH {
                reading.content_type = ContentType::RAW;
            }
            if secrets::remove(&stream, reading.content_type, &mut reading.bytes, upload.token) {
                self.note_masked(name, &stream);
            }
            let time = (reading.time != Time::ZERO).then_some(reading.time);
            self.check_clock(name, time, reading.content_type, &reading.bytes);
        }
        // A journal repeats a refused report for ever, and delivers nothing behind it. So the
        // report counts as plain readings, which its signature does not prove.
        let is_report = matches!(sealed.body.payload, Payload::AgreementCall(_));
        let is_unchanged = !is_report && readings == signed && stream == format!("{name}/{topic}");
        if is_report {
            self.problems.note(name, Mishap::Unreported);
        } else if !is_unchanged {
            self.problems.note(name, Mishap::Unsigned);
        }
        let stream = StreamName::parse(&stream).expect("the name of a stream is valid");
        let private = |reading| Content::Private { device, stream: stream.clone(), reading };
        let mut earlier = Vec::from_iter(readings.into_iter().map(private));
        let content = earlier.pop().expect("a batch has a reading");
        let packing = match self.packing(name, &content) {
            Packing::Single if earlier.len() >= BULK_READINGS => Packing::Batch,
            packing => packing,
        };
        let key = delivery_key(&[&device.to_bytes(), sealed.body.id().as_bytes()]);
        let (incoming, pending) = Incoming::unmetered(name.clone(), content, Delivery::Once(key));
        let settings = Arc::new(settings);
        let payload_bytes = upload.payload.len() as u64;
        let incoming = Incoming {
            settings,
            earlier,
            packing,
            payload_bytes,
            has_soft_quota: self.has_soft_quota,
            ..incoming
        };
        let lookup = Some(self.lookup.spawn_private(sealed, device, is_unchanged));
        Ok(Submission { incoming, pending: Pending(pending), lookup })
    }
}

/// Returns the readings of a body as nodes would show them, or why they cannot be private.
fn split(body: &Body) -> Result<(&Data, Vec<Reading>), &'static str> {
    let Some(data) = body.payload.reading() else {
        return Err("a signature must cover one stream; sign each stream by itself");
    };
    if body.sequence.registers() {
        return Err("each node gets the registration; register with an empty reading");
    }
    let readings = match data.batch() {
        Some(batch) => batch.into_readings(),
        None => {
            let bytes = data.bytes.to_vec();
            vec![Reading { time: body.time, content_type: data.content_type, bytes }]
        }
    };
    if readings.len() > READINGS_MAX {
        return Err("the batch is too long; sign at most 1,024 readings at once");
    }
    Ok((data, readings))
}
