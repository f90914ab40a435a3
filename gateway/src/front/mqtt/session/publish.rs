//! PUBLISH packets of a device: submission, acknowledgement and refusal.

use std::mem;

use rmqtt_codec::types::QoS;
use serde_json::json;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::Instant,
};
use weft_core::tx::ContentType;

use super::Session;
use crate::{
    decode::{Declared, FormatError},
    device::{Mishap, Sighting},
    front::mqtt::{
        link::{CloseReason, Link},
        packets::{DisconnectReason, Outbound, Publish},
        topics,
        window::{PublishHead, PublishResult, Step},
    },
    ingest::{RetainedCopy, Submission, secrets::mask_text},
    receipt::Downlink as _,
    upload::{
        ControlError, Defect, Delivery, Outlook, PacketDelivery, Refusal, Upload, UploadKind,
        delivery_key,
    },
};

impl Session<'_> {
    /// Decodes a message and adds it to the window.
    pub(super) fn submit(&mut self, mut message: Publish, is_v5: bool) {
        let submission = self.decode(&mut message, is_v5);
        self.push(message, submission);
    }

    /// As [`Self::submit`], for a retained message in the backlog of a broker.
    pub(super) async fn submit_backlog(&mut self, mut message: Publish, is_v5: bool) {
        let submission = match self.decode(&mut message, is_v5) {
            Ok(Some(submission)) if !submission.is_signed() => submission,
            other => return self.push(message, other),
        };
        let mut copy = RetainedCopy::Different;
        if !self.replays.knows(&message.topic) {
            copy = submission.retained_copy(&self.connections.current, self.live).await;
            self.broker.handle_answers(Instant::now());
        }
        let is_replayed = self.broker.is_mosquitto(&message.topic);
        let sorted = self.replays.sort(&message, submission, copy, is_replayed);
        if let RetainedCopy::Deleted = copy {
            let topic = mask_text(&message.topic, &self.password);
            self.ingest.problems.note_at(&self.device, &topic, Mishap::MaybeDeleted);
        }
        if sorted.is_backdated {
            self.note_backdated(&message.topic);
        }
        self.release(sorted.released);
        self.push(message, Ok(sorted.stored));
    }

    /// Stores the repeats that the whole backlog shows to be readings.
    pub(super) fn finish_backlog(&mut self) {
        let released = self.replays.finish();
        if let Some((topic, _)) = released.first() {
            self.note_backdated(topic);
        }
        self.release(released);
    }

    /// Adds messages to the window that have their acknowledgement already.
    fn release(&mut self, messages: Vec<(String, Submission)>) {
        for (topic, submission) in messages {
            let head = PublishHead { id: None, is_exact: false, topic };
            self.window.push(head, Ok(Some(submission)));
        }
    }

    /// Tells the owner once, because each long outage has such messages.
    fn note_backdated(&self, topic: &str) {
        let problems = &self.ingest.problems;
        if problems.remember(&self.device, Sighting::Backdated, "") {
            problems.note_at(&self.device, &mask_text(topic, &self.password), Mishap::Backdated);
        }
    }

    fn push(&mut self, Publish { id, qos, topic, .. }: Publish, submission: Step<Submission>) {
        self.window.push(PublishHead { id, is_exact: qos == QoS::ExactlyOnce, topic }, submission);
    }

    fn decode(&mut self, message: &mut Publish, is_v5: bool) -> Step<Submission> {
        let id = message.id;
        let is_exact = message.qos == QoS::ExactlyOnce;
        // MQTT-4.3.3-10: until PUBREL, the identifier marks a repeat even without DUP.
        message.is_resent |= is_exact && id.is_some_and(|id| !self.unreleased.insert(id));
        let kind =
            if is_v5 && id.is_some() { UploadKind::Answered } else { UploadKind::Unanswered };
        if !message.is_resent && !message.topic.starts_with("ctl/") {
            self.control.commands.handle_answer(&self.device, &message.topic, &message.payload);
        }
        let submission = self.submission(message, kind);
        let now = Instant::now();
        let silence = now - mem::replace(&mut self.last_published, now);
        Ok(submission?.map(|it| it.after_silence(silence)))
    }

    pub(super) fn submission(&self, message: &Publish, kind: UploadKind) -> Step<Submission> {
        if let Some(target) = topics::control(&self.device, &message.topic) {
            // The codec has skipped the payload of such a message.
            if let Err(FormatError::TooLong { .. }) = message.declared {
                return Err(ControlError::TooLong.into());
            }
            return self.control.send(&self.device, target, message.payload.clone()).map(|()| None);
        }
        let upload = self.upload(message, kind);
        let upload = upload.inspect_err(|refusal| {
            self.ingest.refused_reading(&self.device, &self.password, &message.topic, refusal);
        })?;
        if let Err(FormatError::TooLong { actual, .. }) = message.declared {
            return self.ingest.refuse_skipped(&upload, actual).map(|()| None);
        }
        Ok(self.ingest.decode(upload)?.map(|it| it.with_retain(message.is_retained)))
    }

    fn upload<'a>(&'a self, message: &'a Publish, kind: UploadKind) -> Result<Upload<'a>, Refusal> {
        let Publish { ref topic, ref payload, id, is_resent, .. } = *message;
        let Some(stream) = topics::stream(&self.device, topic) else {
            return Err(Refusal::NotAllowed { device: self.device.clone(), topic: topic.clone() });
        };
        let declared = match message.declared.clone().unwrap_or(Declared::Nothing) {
            Declared::Nothing if topics::is_sparkplug(stream) => Declared::Type(ContentType::RAW),
            declared => declared,
        };
        let delivery = id.map_or(Delivery::Untracked, |id| {
            let device = self.device.as_str().as_bytes();
            let client = self.client.as_bytes();
            let id = id.get().to_le_bytes();
            let slot = delivery_key(&[b"mqtt", device, client, &id]);
            let key = delivery_key(&[b"mqtt", device, client, &id, topic.as_bytes(), payload]);
            let client = self.state.client();
            let resumed = self.state.resumed();
            Delivery::Packet(PacketDelivery { client, slot, key, is_resent, resumed })
        });
        let device = self.device.clone();
        let token = &self.password;
        Ok(Upload { device, token, topic: stream, policy: "", payload, declared, delivery, kind })
    }

    /// Answers messages with one write.
    pub(super) async fn send_results<Io: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        link: &mut Link<Io>,
        results: Vec<PublishResult>,
    ) -> Result<(), CloseReason> {
        let mut highest = None;
        for (head, result) in results {
            match (result, head.id) {
                (Ok(accepted), Some(id)) => {
                    let is_exact = head.is_exact;
                    let receipt = accepted.map(|one| one.id);
                    link.buffer(Outbound::Acknowledged { id, is_exact, receipt }).await?;
                    highest = highest.max(receipt);
                }
                (Ok(_), None) => {}
                (Err(refusal), _) => self.refuse(link, head, refusal).await?,
            }
        }
        self.flush(link).await?;
        self.broker.handle_answers(Instant::now());
        if let Some(highest) = highest {
            self.acks.record(highest, Instant::now());
        }
        Ok(())
    }

    async fn refuse<Io: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        link: &mut Link<Io>,
        PublishHead { id, is_exact, topic }: PublishHead,
        refusal: Refusal,
    ) -> Result<(), CloseReason> {
        let is_unanswered = !link.is_v5() || id.is_none();
        if let Some(reason) = close_reason(&refusal, link.is_v5(), id.is_some()) {
            // Only the owner can end this refusal before midnight, so the device learns its cause.
            if let Refusal::Quota { .. } = refusal {
                self.publish_refused(&topic, &refusal);
                self.flush(link).await?;
            }
            return link.close(reason).await;
        }
        self.refusals.warn(&topic, &refusal);
        if is_unanswered || matches!(refusal, Refusal::Signed(_)) {
            self.publish_refused(&topic, &refusal);
        }
        // A signing device corrects itself by the receipt. Without one, it loses its readings.
        if let Refusal::Signed(rejection) = &refusal
            && !rejection.is_of_other_signer()
            && !self.connections.has_subscriber(&self.device)
        {
            let defect = Defect::Invalid(
                "its signed body cannot take effect; see the cause in the log, and let the device \
                 subscribe to its receipts",
            );
            self.ingest.problems.note(&self.device, Mishap::Refused(defect));
        }
        let Some(id) = id else { return Ok(()) };
        // No PUBREL follows a PUBREC with an error.
        self.unreleased.remove(&id);
        link.buffer(Outbound::Refused { id, is_exact, refusal }).await
    }

    /// Publishes a `refused` receipt, for signed bodies and for messages without a reason code.
    fn publish_refused(&self, topic: &str, refusal: &Refusal) {
        let mut receipt = json!({
            "state": "refused", "messages": [], "topic": topic, "code": refusal.code(),
            "reason": refusal.to_string(),
        });
        if let Refusal::Signed(rejection) = refusal {
            rejection.add_to(&mut receipt);
        }
        let to = format!("dn/{}/rcpt", self.device);
        self.connections.publish(&self.device, &to, receipt.to_string().into());
    }
}

/// Returns why the connection ends after a refusal; `None` if the message is answered.
///
/// A client forgets a message after any PUBACK, and retransmits only those without one. So a
/// message that can be stored later stays unanswered.
const fn close_reason(refusal: &Refusal, is_v5: bool, has_id: bool) -> Option<DisconnectReason> {
    match refusal.outlook() {
        Outlook::Unauthenticated => Some(DisconnectReason::NotAuthorized),
        // A quota lasts for hours, in which the device should get its commands. MQTT 5 has a
        // reason code for it, and a message with QoS 0 is neither acknowledged nor repeated.
        Outlook::Temporary { .. }
            if matches!(refusal, Refusal::Quota { .. }) && (is_v5 || !has_id) =>
        {
            None
        }
        Outlook::Temporary { .. } => Some(DisconnectReason::Unavailable),
        Outlook::Permanent => None,
    }
}
