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
    device::Mishap,
    front::mqtt::{
        link::{CloseReason, Link},
        packets::{DisconnectReason, Outbound, Publish},
        topics,
        window::{PublishHead, PublishResult, Step},
    },
    ingest::Submission,
    receipt::Downlink as _,
    upload::{ControlError, Delivery, PacketDelivery, Refusal, Upload, UploadKind, delivery_key},
};

impl Session<'_> {
    /// Decodes a message and adds it to the window.
    pub(super) fn submit(&mut self, mut message: Publish, is_v5: bool) {
        let id = message.id;
        let is_exact = message.qos == QoS::ExactlyOnce;
        // MQTT-4.3.3-10: until PUBREL, the identifier marks a repeat even without DUP.
        message.is_resent |= is_exact && id.is_some_and(|id| !self.unreleased.insert(id));
        let kind =
            if is_v5 && id.is_some() { UploadKind::Answered } else { UploadKind::Unanswered };
        if !message.is_resent && !message.topic.starts_with("ctl/") {
            self.control.commands.handle_answer(&self.device, &message.topic, &message.payload);
        }
        let submission = self.submission(&message, kind);
        let now = Instant::now();
        let silence = now - mem::replace(&mut self.last_published, now);
        let submission = submission.map(|step| step.map(|it| it.after_silence(silence)));
        self.window.push(PublishHead { id, is_exact, topic: message.topic }, submission);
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
        let upload = upload.inspect_err(|refusal| self.ingest.refused(refusal))?;
        Ok(self.ingest.decode(upload)?.map(|it| it.with_retain(message.is_retained)))
    }

    fn upload<'a>(&'a self, message: &'a Publish, kind: UploadKind) -> Result<Upload<'a>, Refusal> {
        let Publish { ref topic, ref payload, id, is_resent, .. } = *message;
        let Some(stream) = topics::stream(&self.device, topic) else {
            return Err(Refusal::NotAllowed { device: self.device.clone(), topic: topic.clone() });
        };
        let declared = match message.declared.clone()? {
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
        // A message that may be accepted later is not acknowledged, so that the device retransmits
        // it.
        match refusal {
            Refusal::Login => return link.close(DisconnectReason::NotAuthorized).await,
            Refusal::Full { .. } | Refusal::DiskFull | Refusal::Storage => {
                return link.close(DisconnectReason::Unavailable).await;
            }
            Refusal::NotAllowed { .. }
            | Refusal::Format(_)
            | Refusal::Signed(_)
            | Refusal::Quota { .. }
            | Refusal::Control(_) => {}
        }
        self.refusals.warn(&topic, &refusal);
        let is_unanswered = !link.is_v5() || id.is_none();
        if is_unanswered && matches!(refusal, Refusal::Format(_)) {
            self.ingest.problems.note(&self.device, Mishap::Dropped);
        }
        if is_unanswered || matches!(refusal, Refusal::Signed(_)) {
            self.publish_refused(&topic, &refusal);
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
