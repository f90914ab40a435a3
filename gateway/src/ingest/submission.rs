//! Submissions: turns the message of a device into a reading with stream, content and time.

use std::borrow::Cow;
use std::sync::Arc;

use tokio::sync::oneshot;
use weft_core::{
    digest::BodyId,
    time::Time,
    tx::{ContentType, SealedBody},
};
use weft_formats::{check::check_time, series::DeclarationError};
use weft_influxql::stream_name;
use weft_registry::{DeviceName, InputSettings, NAME_BYTES_MAX};

use super::{
    BULK_READINGS, Ingest, Pending, Submission, bridge_topics, records, secrets,
    signed::shows_readings, time_field,
};
use crate::{
    clock::Clock,
    decode::{
        Declared, Decoded, FormatError, SizeLimit, check_length, decode, has_wrong_time,
        is_identity,
    },
    device::{Mishap, Sighting, TimeFault},
    queue::{Content, Incoming, Packing, has_derived_name},
    upload::{Delivery, PacketDelivery, Refusal, Upload, UploadKind, delivery_key},
};

/// Maximum streams of a device whose short form is logged. Further streams are not logged.
const SHORT_STREAMS_MAX: usize = 256;

const _: () = assert!(NAME_BYTES_MAX <= stream_name::DEVICE_BYTES_MAX);

/// Maximum warnings for a device about declarations without effect. Further ones are not logged.
const UNMARKED_STREAMS_MAX: usize = 32;

impl Ingest {
    /// Validates and decodes a message, independently of the queue. `None` if its topic is ignored.
    pub(crate) fn decode(&self, upload: Upload<'_>) -> Result<Option<Submission>, Refusal> {
        let Upload { ref device, token, topic, .. } = upload;
        let decoded = self.try_decode(&upload);
        decoded.inspect_err(|refusal| self.refused_reading(device, token, topic, refusal))
    }

    /// Refuses a message whose payload of `actual` bytes was skipped, unless its topic is ignored.
    pub(crate) fn refuse_skipped(&self, upload: &Upload<'_>, actual: usize) -> Result<(), Refusal> {
        if self.kept_stream(upload, self.devices.input(&upload.device).as_deref()).is_none() {
            return Ok(());
        }
        let limit = self.size_limit(&upload.device).payload;
        let refusal = FormatError::TooLong { actual, limit }.into();
        self.refused_reading(&upload.device, upload.token, upload.topic, &refusal);
        Err(refusal)
    }

    /// Returns the stream of a message; `None` if the message is ignored or withheld.
    fn kept_stream(&self, upload: &Upload<'_>, input: Option<&InputSettings>) -> Option<String> {
        let stream = self.stream_of(upload, input);
        if stream.is_none() || bridge_topics::withhold(upload, input, &self.problems) {
            self.metrics.ignored();
            return None;
        }
        stream
    }

    fn try_decode(&self, upload: &Upload<'_>) -> Result<Option<Submission>, Refusal> {
        // The device may have been disabled since it logged in.
        let settings = self.devices.device(&upload.device).filter(|device| device.enabled);
        let settings = settings.ok_or(Refusal::Login)?;
        let input = self.devices.input(&upload.device);
        let Some(stream) = self.kept_stream(upload, input.as_deref()) else { return Ok(None) };
        let limit = self.size_limit(&upload.device);
        check_length(upload.payload, limit.payload)?;
        let mut records = self.records(upload, input.as_deref());
        // The last record stands for the message, in its receipt and among its repeats.
        let last = records.pop();
        let mut earlier = Vec::new();
        for record in &records {
            earlier.push(self.content(record, stream.clone(), input.as_deref(), limit)?.0);
        }
        let (content, delivery, sealed) =
            self.content(last.as_ref().unwrap_or(upload), stream, input.as_deref(), limit)?;
        // A registration and a transfer show no reading of a private device.
        let is_harmless = sealed.as_ref().is_some_and(|it| !shows_readings(&it.body));
        let sealed = match sealed {
            Some(sealed) if !is_harmless && self.devices.is_private(upload.device.as_str()) => {
                return self.decode_private(upload, settings, input.as_deref(), sealed).map(Some);
            }
            sealed => sealed,
        };
        let delivery = match delivery {
            // Two lists can end with the same record.
            Delivery::Once(key) if !earlier.is_empty() => {
                Delivery::Once(delivery_key(&[&key, upload.payload]))
            }
            delivery => delivery,
        };
        let is_bulk = earlier.len() >= BULK_READINGS
            || matches!(upload.kind, UploadKind::Point { is_bulk: true, .. });
        let device = upload.device.clone();
        let payload_bytes = upload.payload.len() as u64;
        let now = self.clock.date(self.clock.now());
        let content =
            if is_harmless { content } else { self.privacy.protect(&device, content, now)? };
        let earlier = earlier.into_iter().map(|it| self.privacy.protect(&device, it, now));
        let earlier = earlier.collect::<Result<Vec<_>, _>>()?;
        // A connection can outlast the change of its device from private to public.
        let is_private = |it: &Content| matches!(it, Content::Private { .. });
        let is_public = !is_harmless && !earlier.iter().chain([&content]).all(is_private);
        if is_public && !self.devices.may_publish(&device, upload.token) {
            return Err(Refusal::Login);
        }
        if is_public && self.refuses_public.as_ref().is_some_and(|refuses| refuses()) {
            return Err(Refusal::DiskFull);
        }
        let packing = if is_bulk { Packing::Batch } else { self.packing(&device, &content) };
        let (answer, pending) = oneshot::channel();
        let settings = Arc::new(settings);
        let is_admitted = false;
        let incoming = Incoming {
            device,
            settings,
            content,
            earlier,
            packing,
            payload_bytes,
            delivery,
            finding: None,
            is_admitted,
            has_soft_quota: self.has_soft_quota && !is_public && !is_harmless,
            is_retained: false,
            can_wait: false,
            answer,
        };
        let lookup = sealed.map(|sealed| self.lookup.spawn(sealed));
        Ok(Some(Submission { incoming, pending: Pending(pending), lookup }))
    }

    /// Returns the records of a list of timed records; none for any other message.
    fn records<'a>(&self, upload: &Upload<'a>, input: Option<&InputSettings>) -> Vec<Upload<'a>> {
        let Some(field) = input.and_then(|input| input.time_field.as_ref()) else {
            return Vec::new();
        };
        let found =
            records::split(upload.payload, upload.declared, field, self.clock.payload_time());
        let as_message = |record: &'a str| Upload {
            device: upload.device.clone(),
            payload: record.as_bytes(),
            declared: Declared::Type(ContentType::JSON),
            ..*upload
        };
        found.into_iter().flatten().map(as_message).collect()
    }

    /// Returns the stream of a point of the write API, and its line as it would be stored. `None`
    /// if its topic is ignored.
    pub(crate) fn stored_point(&self, upload: &Upload<'_>) -> Option<(String, Vec<u8>)> {
        let input = self.devices.input(&upload.device);
        let stream = self.stream_of(upload, input.as_deref())?;
        let mut bytes = upload.payload.to_vec();
        secrets::remove(&stream, ContentType::TEXT, &mut bytes, upload.token);
        let declaration = input.as_deref().map(InputSettings::declaration).unwrap_or_default();
        // The submission logs a declaration without effect.
        let limit = self.size_limit(&upload.device).payload;
        let _ = declaration.mark(&stream, ContentType::TEXT, &mut bytes, limit);
        Some((stream, bytes))
    }

    /// Returns the stream of a message; `None` if its topic is ignored.
    fn stream_of(&self, upload: &Upload<'_>, input: Option<&InputSettings>) -> Option<String> {
        let device = &upload.device;
        let topic = mapped_topic(input, upload.policy, upload.topic)?;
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
        let mut devices = self.short_streams.lock();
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

    /// Notes that a front end has removed a credential from the payload of `upload`.
    pub(crate) fn note_removed_credential(&self, upload: &Upload<'_>) {
        if let Some(stream) = self.stream_of(upload, self.devices.input(&upload.device).as_deref())
        {
            self.note_masked(&upload.device, &stream);
        }
    }

    pub(super) fn note_masked(&self, device: &DeviceName, stream: &str) {
        if self.problems.remember(device, Sighting::Masked, stream) {
            self.problems.note_at(device, stream, Mishap::Masked);
        }
    }

    fn note_unmarked(&self, device: &DeviceName, stream: &str, error: DeclarationError) {
        let mut devices = self.unmarked_streams.lock();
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
        let refused = is_registration.then(|| self.unknown_keys.lock().get(device).copied());
        Delivery::Once(match refused.flatten() {
            Some(refused) => delivery_key(&[id.as_bytes(), refused.as_bytes()]),
            None => delivery_key(&[id.as_bytes()]),
        })
    }

    /// Notes that a node has refused `body` of a device with `unknown_key`.
    pub(crate) fn note_unknown_key(&self, device: &DeviceName, body: BodyId) {
        self.unknown_keys.lock().insert(device.clone(), body);
    }

    /// Returns the stored form of a message, the key that identifies its repeats, and its body if
    /// the device signed it.
    fn content(
        &self,
        upload: &Upload<'_>,
        stream: String,
        input: Option<&InputSettings>,
        limit: SizeLimit,
    ) -> Result<(Content, Delivery, Option<Box<SealedBody>>), FormatError> {
        let Upload { token, payload, declared, kind, .. } = *upload;
        let now = self.clock.payload_time();
        let (content_type, mut bytes, time, time_error) =
            match decode(payload, declared, self.network.get().copied(), now, limit)? {
                Decoded::Reading { content_type, bytes, time, time_error } => {
                    (content_type, bytes, time, time_error)
                }
                Decoded::Sealed(..) if secrets::find_token(payload, token).is_some() => {
                    let cause = "it contains the device token; remove the token".to_owned();
                    return Err(FormatError::Sealed { cause });
                }
                Decoded::Sealed(sealed, id) => {
                    let time = sealed.body.time;
                    if sealed.body.payload.has_readings() && time != Time::ZERO {
                        self.check_clock(&upload.device, Some(time), ContentType::RAW, &[]);
                    }
                    let delivery = self.sealed_delivery(&upload.device, &sealed, id);
                    return Ok((Content::Sealed(payload.to_vec()), delivery, Some(sealed)));
                }
            };
        if secrets::remove(&stream, content_type, &mut bytes, token) {
            self.note_masked(&upload.device, &stream);
        }
        // A mask can be longer than its secret, and no chunk could take a longer reading.
        check_length(&bytes, limit.stored)?;
        let device = &upload.device;
        let stated = match (kind, time_error, input) {
            (UploadKind::Point { time, .. }, ..) => Ok(time),
            (_, Some(error), _) => Err(*error),
            (_, None, Some(input)) if time.is_none() => {
                time_field::read(input, &stream, content_type, &bytes, now).map(|found| {
                    if found?.is_guessed {
                        self.problems.note(device, Mishap::TimeGuessed);
                    }
                    Some(found?.time)
                })
            }
            (_, None, _) => Ok(time),
        };
        let time = match stated {
            // The write API has checked its times.
            Ok(time) if matches!(kind, UploadKind::Point { .. }) => time,
            Ok(time) => {
                self.check_clock(device, time, content_type, &bytes);
                time
            }
            Err(error) if kind == UploadKind::Unanswered => {
                self.metrics.device_clock_wrong();
                self.problems.note(device, Mishap::TimeReplaced(time_fault(&error)));
                None
            }
            Err(error) => {
                self.problems.note(device, Mishap::TimeRefused(time_fault(&error)));
                return Err(error);
            }
        };
        let delivery = identify(upload, &stream, &bytes, time, now, input);
        // After the key of repeats, which a changed declaration must not change.
        if let Err(error) = self.mark(upload, input, &stream, content_type, &mut bytes) {
            self.note_unmarked(&upload.device, &stream, error);
        }
        // A reading without a time is dated by the sender, with its current clock offset.
        let time = time.unwrap_or(Time::ZERO);
        Ok((Content::Reading { stream, content_type, time, bytes }, delivery, None))
    }

    /// Tells the owner of a reading that will get the time of its arrival, because its `stated`
    /// time or one inside of its payload is impossible. A wrong clock must not cost the reading.
    pub(super) fn check_clock(
        &self,
        device: &DeviceName,
        stated: Option<Time>,
        content_type: ContentType,
        bytes: &[u8],
    ) {
        let now = self.clock.date(self.clock.now());
        let is_impossible =
            |time| Clock::is_wrong(time, Time::ZERO) || check_time(time, now).is_err();
        if now != Time::ZERO
            && (stated.is_some_and(is_impossible) || has_wrong_time(content_type, bytes, now))
        {
            self.problems.note(device, Mishap::TimeReplaced(TimeFault::WrongClock));
        }
    }
}

/// The fault behind the error of a time field or of the times of SenML.
const fn time_fault(error: &FormatError) -> TimeFault {
    match error {
        FormatError::Time { cause, .. } => TimeFault::Unreadable(cause),
        _ => TimeFault::Unreadable("send the times of SenML in seconds since 1970"),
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
        (UploadKind::Point { equal_before: None, .. }, _) => Delivery::Untracked,
        (UploadKind::Point { time: Some(_), equal_before: Some(equal_before), .. }, _) => {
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

/// Applies the topic rules of a device; `None` if they ignore `topic`. The rules name measurements,
/// so the level of a retention policy comes afterwards.
pub(super) fn mapped_topic<'a>(
    input: Option<&InputSettings>,
    policy: &str,
    topic: &'a str,
) -> Option<Cow<'a, str>> {
    let topic = input.map_or(Some(topic.into()), |input| input.stream(topic))?;
    if stream_name::is_default_policy(policy) {
        return Some(topic);
    }
    Some(stream_name::policy_topic(policy, &topic).into_owned().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_topic_rules_apply_in_each_retention_policy() {
        let input: InputSettings = toml::from_str(r#"ignore = ["presence"]"#).unwrap();
        for (policy, air) in [("", "air"), ("autogen", "air"), ("year", "rp.year/air")] {
            assert_eq!(mapped_topic(Some(&input), policy, "presence"), None);
            assert_eq!(mapped_topic(Some(&input), policy, "air").unwrap(), air);
        }
    }
}
