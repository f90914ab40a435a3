//! Submissions: turns the message of a device into a reading with stream, content and time.

use std::sync::Arc;

use tokio::sync::oneshot;
use weft_core::{digest::BodyId, time::Time, tx::SealedBody};
use weft_formats::series::DeclarationError;
use weft_influxql::stream_name;

use super::{Ingest, Pending, Submission, bridge_topics, secrets, time_field};
use crate::{
    decode::{Decoded, FormatError, PAYLOAD_BYTES_MAX, decode, is_identity},
    device::{DeviceName, InputSettings, NAME_BYTES_MAX},
    lock::lock,
    queue::{Content, Incoming, Packing, has_derived_name},
    upload::{Delivery, PacketDelivery, Refusal, Upload, UploadKind, delivery_key},
};

/// Maximum streams of a device with a warning about masked values. Further streams get none.
const MASKED_STREAMS_MAX: usize = 32;

/// Maximum streams of a device whose short form is logged. Further streams are not logged.
const SHORT_STREAMS_MAX: usize = 256;

const _: () = assert!(NAME_BYTES_MAX <= stream_name::DEVICE_BYTES_MAX);

/// Maximum warnings for a device about declarations without effect. Further ones are not logged.
const UNMARKED_STREAMS_MAX: usize = 32;

impl Ingest {
    /// Validates and decodes a message, independently of the queue. `None` if its topic is ignored.
    pub(crate) fn decode(&self, upload: Upload<'_>) -> Result<Option<Submission>, Refusal> {
        self.try_decode(upload).inspect_err(|refusal| self.metrics.refused(refusal))
    }

    fn try_decode(&self, upload: Upload<'_>) -> Result<Option<Submission>, Refusal> {
        // The device may have been disabled since it logged in.
        let settings = self.devices.device(&upload.device).filter(|device| device.enabled);
        let settings = settings.ok_or(Refusal::Login)?;
        let is_bulk = matches!(upload.kind, UploadKind::Point { is_bulk: true, .. });
        let input = self.devices.input(&upload.device);
        let Some(stream) = self.stream_of(&upload, input.as_deref()) else {
            self.metrics.ignored();
            return Ok(None);
        };
        if bridge_topics::is_withheld(upload.topic, input.as_deref()) {
            self.note_withheld(&upload);
            return Ok(None);
        }
        let (content, delivery, sealed) = self.content(&upload, stream, input.as_deref())?;
        let device = upload.device;
        let payload_bytes = upload.payload.len() as u64;
        let now = self.clock.date(self.clock.now());
        // A transfer shows no reading of a private device.
        let is_transfer = sealed.as_ref().is_some_and(|it| !it.body.payload.has_readings());
        let content =
            if is_transfer { content } else { self.privacy.protect(&device, content, now)? };
        // A connection can outlast the change of its device from private to public.
        let is_public = !matches!(content, Content::Private { .. }) && !is_transfer;
        if is_public && !self.devices.may_publish(&device, upload.token) {
            return Err(Refusal::Login);
        }
        let packing = if is_bulk { Packing::Batch } else { self.packing(&device, &content) };
        let (answer, pending) = oneshot::channel();
        let settings = Arc::new(settings);
        let is_admitted = false;
        let incoming = Incoming {
            device,
            settings,
            content,
            packing,
            payload_bytes,
            delivery,
            finding: None,
            is_admitted,
            is_retained: false,
            can_wait: false,
            answer,
        };
        let lookup = sealed.map(|sealed| self.lookup.spawn(sealed));
        Ok(Some(Submission { incoming, pending: Pending(pending), lookup }))
    }

    /// Returns the stream of a message; `None` if its topic is ignored.
    fn stream_of(&self, upload: &Upload<'_>, input: Option<&InputSettings>) -> Option<String> {
        let device = &upload.device;
        let topic = input.map_or(Some(upload.topic.into()), |input| input.stream(upload.topic))?;
        let topic = secrets::mask_text(&topic, upload.token);
        Some(self.stream_name(device, &topic, input))
    }

    /// Returns `DEVICE/TOPIC`, or its short form.
    pub(super) fn stream_name(
        &self,
        device: &DeviceName,
        topic: &str,
        input: Option<&InputSettings>,
    ) -> String {
        if let Some(stream) = stream_name::whole(device.as_str(), topic) {
            return stream;
        }
        let stream = if input.is_some_and(|input| input.keep_levels == Some(true)) {
            stream_name::short_with_levels(device.as_str(), topic)
        } else {
            stream_name::short_with_end(device.as_str(), topic)
        };
        self.note_shortened(device, topic, &stream);
        stream
    }

    fn note_shortened(&self, device: &DeviceName, topic: &str, stream: &str) {
        let mut devices = lock(&self.short_streams);
        let streams = devices.entry(device.clone()).or_default();
        if streams.len() < SHORT_STREAMS_MAX && streams.insert(stream.to_owned()) {
            tracing::warn!(
                topic = format!("{topic:.256}"),
                stream,
                "the topic does not fit into a stream name, so patterns must match this short \
                 form; to choose a name, run `weft device set DEVICE --topic TOPIC=STREAM`"
            );
        }
    }

    fn note_withheld(&self, upload: &Upload<'_>) {
        self.metrics.ignored();
        if lock(&self.bridges).insert(upload.device.clone()) {
            tracing::warn!(
                device = %upload.device,
                topic = &*secrets::mask_text(upload.topic, upload.token),
                "dropping topics that can contain keys or PINs, such as the log of a bridge; \
                 to keep one topic, run `weft device set DEVICE --topic TOPIC=STREAM`"
            );
        }
    }

    /// Notes that a front end has removed a credential from the payload of `upload`.
    pub(crate) fn note_removed_credential(&self, upload: &Upload<'_>) {
        if let Some(stream) = self.stream_of(upload, self.devices.input(&upload.device).as_deref())
        {
            self.note_masked(&upload.device, &stream);
        }
    }

    fn note_masked(&self, device: &DeviceName, stream: &str) {
        let mut devices = lock(&self.masked_streams);
        let streams = devices.entry(device.clone()).or_default();
        if streams.len() < MASKED_STREAMS_MAX && streams.insert(stream.to_owned()) {
            tracing::warn!(
                %device,
                stream,
                "masking or removing values that are named like a PIN or a password, such as \
                 user_code or api_key; to keep an ordinary value, rename its field at the device"
            );
        }
    }

    fn note_unmarked(&self, device: &DeviceName, stream: &str, error: DeclarationError) {
        let mut devices = lock(&self.unmarked_streams);
        let streams = devices.entry(device.clone()).or_default();
        if streams.len() < UNMARKED_STREAMS_MAX && streams.insert((stream.to_owned(), error)) {
            tracing::warn!(%device, stream, "--tag-field or --name-field has no effect: {error}");
        }
    }

    /// Returns the kind of body that a message of `device` may share with others.
    pub(crate) fn packing(&self, device: &DeviceName, content: &Content) -> Packing {
        let Some(settings) = self.devices.device(device) else { return Packing::Single };
        let is_immediate = self.devices.input(device).is_some_and(|it| it.immediate == Some(true));
        match content {
            Content::History { .. } => Packing::Prompt,
            _ if settings.batch => Packing::Batch,
            Content::Private { device, stream, .. }
                if is_immediate
                    || self.reported.lists(stream.as_str())
                    || self.chunks.is_followed(*device, stream) =>
            {
                Packing::Prompt
            }
            // A derived reading needs the check of its period, also after its report has ended.
            Content::Reading { stream, .. }
                if !is_immediate && !has_derived_name(stream) && !self.reported.lists(stream) =>
            {
                Packing::Bundle
            }
            _ => Packing::Single,
        }
    }

    /// A sealed body counts once. A registration has the key of its device, so it counts again
    /// after a node has lacked that key.
    fn sealed_delivery(&self, device: &DeviceName, sealed: &SealedBody, id: BodyId) -> Delivery {
        let is_registration = sealed.body.sequence.registers();
        let refused = is_registration.then(|| lock(&self.unknown_keys).get(device).copied());
        Delivery::Once(match refused.flatten() {
            Some(refused) => delivery_key(&[id.as_bytes(), refused.as_bytes()]),
            None => delivery_key(&[id.as_bytes()]),
        })
    }

    /// Notes that a node has refused `body` of a device with `unknown_key`.
    pub(crate) fn note_unknown_key(&self, device: &DeviceName, body: BodyId) {
        lock(&self.unknown_keys).insert(device.clone(), body);
    }

    /// Returns the stored form of a message, the key that identifies its repeats, and its body if
    /// the device signed it.
    fn content(
        &self,
        upload: &Upload<'_>,
        stream: String,
        input: Option<&InputSettings>,
    ) -> Result<(Content, Delivery, Option<Box<SealedBody>>), FormatError> {
        let Upload { token, payload, declared, kind, .. } = *upload;
        let now = self.clock.payload_time();
        let (content_type, mut bytes, time, time_error) =
            match decode(payload, declared, self.network.get().copied(), now)? {
                Decoded::Reading { content_type, bytes, time, time_error } => {
                    (content_type, bytes, time, time_error)
                }
                Decoded::Sealed(..) if secrets::find_token(payload, token).is_some() => {
                    let cause = "it contains the device token; remove the token".to_owned();
                    return Err(FormatError::Sealed { cause });
                }
                Decoded::Sealed(sealed, id) => {
                    let delivery = self.sealed_delivery(&upload.device, &sealed, id);
                    return Ok((Content::Sealed(payload.to_vec()), delivery, Some(sealed)));
                }
            };
        if secrets::remove(&stream, content_type, &mut bytes, token) {
            self.note_masked(&upload.device, &stream);
        }
        let stated = match (kind, time_error, input) {
            (UploadKind::Point { time, .. }, ..) => Ok(time),
            (_, Some(error), _) => Err(*error),
            (_, None, Some(input)) if time.is_none() => {
                time_field::read(input, &stream, content_type, &bytes, now)
            }
            (_, None, _) => Ok(time),
        };
        let time = match stated {
            Err(error) if kind == UploadKind::Unanswered => {
                self.metrics.device_clock_wrong();
                if lock(&self.wrong_times).insert(upload.device.clone()) {
                    tracing::warn!(device = %upload.device, %error, "reading dated at its arrival");
                }
                None
            }
            stated => stated?,
        };
        let delivery = identify(upload, &stream, &bytes, time, now, input);
        // After the key of repeats, which a changed declaration must not change.
        let declaration = input.map(InputSettings::declaration).unwrap_or_default();
        if let Err(error) = declaration.mark(&stream, content_type, &mut bytes, PAYLOAD_BYTES_MAX) {
            self.note_unmarked(&upload.device, &stream, error);
        }
        // A reading without a time is dated by the sender, with its current clock offset.
        let time = time.unwrap_or(Time::ZERO);
        Ok((Content::Reading { stream, content_type, time, bytes }, delivery, None))
    }
}

/// Returns the key that identifies the repeats of a reading with the stored form `bytes`.
///
/// Equal content alone is no evidence of a repeat, because a counter can report two events within
/// one stated second. The exceptions are the write API, whose clients repeat requests without a
/// mark, and devices whose settings ask for the comparison.
fn identify(
    upload: &Upload<'_>,
    stream: &str,
    bytes: &[u8],
    time: Option<Time>,
    now: Time,
    input: Option<&InputSettings>,
) -> Delivery {
    let content = [upload.device.as_str().as_bytes(), stream.as_bytes(), bytes];
    let is_timed = time.is_some_and(|time| is_identity(time, now));
    let is_compared = input.is_some_and(|input| input.deduplicate == Some(true));
    match (upload.kind, upload.delivery) {
        (_, version @ Delivery::Version(_)) => version,
        (UploadKind::Point { time: Some(_), equal_before, .. }, _) => {
            let key = delivery_key(&content);
            let number = equal_before.to_le_bytes();
            Delivery::Once(if equal_before == 0 { key } else { delivery_key(&[&key, &number]) })
        }
        _ if is_timed && is_compared => Delivery::Once(delivery_key(&content)),
        (_, Delivery::Packet(packet)) if !is_timed => {
            Delivery::Packet(PacketDelivery { resumed: None, ..packet })
        }
        (_, delivery) => delivery,
    }
}
