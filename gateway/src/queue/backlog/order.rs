//! Order across a change of privacy: a device's public and private readings wait in two queues.
//!
//! A reading that reached the ledger before an earlier one would leave a hole in each report until
//! then, and later reports would flag the earlier one as inserted.
//!
//! Invariant: while a device has readings in both queues, the queue with the oldest one gathers no
//! longer, and the other one waits until that reading is submitted.

use weft_core::{codec::Decode as _, tx::SealedBody};
use weft_registry::DeviceName;

use super::{Backlog, DeviceQueue, Waiting};
use crate::{
    ingest::shows_readings,
    queue::{Content, has_derived_name},
    upload::MessageId,
};

/// A private device also sends reports to agreements and transfers, which must wait for no chunk.
pub(crate) fn is_public_reading(content: &Content) -> bool {
    match content {
        Content::Reading { stream, .. } => !has_derived_name(stream),
        Content::Sealed(bytes) => {
            SealedBody::from_bytes(bytes).is_ok_and(|sealed| shows_readings(&sealed.body))
        }
        Content::Private { .. } | Content::Fleet(_) | Content::History { .. } => false,
    }
}

impl DeviceQueue {
    /// The waiting messages that no private reading of the device precedes.
    pub(super) fn leading(&self) -> impl Iterator<Item = &Waiting> {
        self.waiting.iter().take_while(|one| self.behind_from.is_none_or(|from| one.id < from))
    }

    /// Private readings from this number on wait for a public one of this queue.
    pub(super) fn private_end(&self) -> Option<MessageId> {
        match (self.has_public, self.is_sending) {
            (false, _) => None,
            (true, true) => Some(MessageId(0)),
            (true, false) => self.first_public(),
        }
    }

    /// Reports do not count. They lie between the readings of a signed message, which loses its
    /// signature if two chunks share it.
    fn first_public(&self) -> Option<MessageId> {
        self.waiting.iter().find(|one| one.is_public_reading).map(|one| one.id)
    }
}

impl Backlog {
    /// Applies the rule after a new message of `device`.
    pub(super) fn order_device(&mut self, device: &DeviceName) {
        let has_public = |queue: &DeviceQueue| queue.has_public;
        if self.gathered.has_device(device) && self.queues.get(device).is_some_and(has_public) {
            self.changed.insert(device.clone());
            self.order_changed();
        }
    }

    /// Applies the rule after messages have left.
    pub(super) fn order_changed(&mut self) {
        let Self { queues, gathered, changed, .. } = self;
        changed.retain(|device| {
            let Some(queue) = queues.get_mut(device) else { return false };
            let Some(public) = queue.first_public() else {
                queue.behind_from = None;
                return false;
            };
            let private = gathered.first_of(device);
            queue.behind_from =
                gathered.sending.contains(device).then_some(MessageId(0)).or(private);
            match private {
                Some(private) if private < public => gathered.release_device(device),
                Some(_) => queue.last_urgent = queue.last_urgent.max(Some(public)),
                None => {}
            }
            queue.behind_from.is_some()
        });
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, time::Duration};

    use proptest::prelude::*;
    use weft_core::{
        address::Address,
        device::AccountRef,
        digest::KeyId,
        market::batch::Reading,
        time::Time,
        tx::{ContentType, StreamName},
    };

    use super::*;
    use crate::queue::{Entry, Limits, Packing};

    /// The sender looks this often, and a submission takes one such step.
    const STEP_MS: u64 = 100;

    fn backlog() -> Backlog {
        let mut backlog = Backlog::new(Limits {
            count: 1 << 20,
            bytes: 1 << 30,
            drain_per_second: 10,
            batch: 256,
            batch_wait: Duration::from_secs(10),
            proof_interval: Duration::from_secs(60),
        });
        backlog.allow_bundles();
        backlog
    }

    fn entry(id: u64, is_private: bool, received: Time) -> Entry {
        let stream = format!("meter/s{}", id % 2);
        let reading = Reading { time: received, content_type: ContentType::JSON, bytes: vec![1] };
        let content = if is_private {
            let device = AccountRef { address: Address::of(KeyId([1; 32])), generation: 1 };
            Content::Private { device, stream: StreamName::parse(&stream).unwrap(), reading }
        } else {
            let Reading { time, content_type, bytes } = reading;
            Content::Reading { stream, content_type, time, bytes }
        };
        Entry { id: MessageId(id), device: "meter".parse().unwrap(), received, content }
    }

    fn report(id: u64) -> Entry {
        let mut report = entry(id, false, Time::ZERO);
        let Content::Reading { stream, .. } = &mut report.content else { panic!() };
        *stream = "meter/s0#temp".to_owned();
        report
    }

    /// Takes the messages that are due at `now` out of the backlog.
    fn seal(backlog: &mut Backlog, all: &[Entry], now: Time) -> Vec<Entry> {
        let mut batches = backlog.next_chunks(now);
        batches.extend(backlog.next_batch(now, true));
        let mut ids = Vec::from_iter(batches.iter().flat_map(|it| &it.messages).map(|it| it.0));
        ids.extend(backlog.next_bundle(now).iter().map(|member| member.id));
        let sealed = Vec::from_iter(all.iter().filter(|one| ids.contains(&one.id)).cloned());
        backlog.remove(&sealed);
        sealed
    }

    #[test]
    fn a_report_to_an_agreement_ends_no_proof_interval() {
        let mut backlog = backlog();
        let all = [entry(0, true, Time::ZERO), report(1)];
        all.iter().for_each(|one| backlog.add(one, Packing::Single));
        assert_eq!(seal(&mut backlog, &all, Time::ZERO), all[1..]);
    }

    #[test]
    fn a_report_splits_no_message_before_a_change_of_privacy() {
        let mut backlog = backlog();
        let reading = |id, is_private| entry(id, is_private, Time::ZERO);
        let all = [reading(0, true), report(1), reading(2, true), report(3), reading(4, false)];
        all.iter().for_each(|one| backlog.add(one, Packing::Single));
        assert_eq!(seal(&mut backlog, &all, Time::ZERO), [reading(0, true), reading(2, true)]);
    }

    proptest! {
        #[test]
        fn no_reading_overtakes_one_from_before_a_change_of_privacy(
            privacy in prop::collection::vec(any::<bool>(), 1..6),
            length in 1..12_usize,
            packing in prop::sample::select(
                &[Packing::Single, Packing::Batch, Packing::Bundle, Packing::Prompt]
            ),
        ) {
            let mut backlog = backlog();
            let privacy_of = |id| privacy.get(usize::try_from(id).unwrap() / length).copied();
            let mut all = Vec::new();
            let mut open = BTreeSet::new();
            let mut in_flight = Vec::<Entry>::new();
            for step in 0..1_000 {
                let now = Time::from_millis(1_000_000 + step * STEP_MS);
                if let Some(is_private) = privacy_of(step) {
                    let is_gathered = is_private && packing != Packing::Prompt;
                    all.push(entry(step, is_private, now));
                    open.insert(step);
                    let packing = if is_gathered { Packing::Single } else { packing };
                    backlog.add(all.last().unwrap(), packing);
                }
                let sealed = seal(&mut backlog, &all, now);
                let has_changed = |from, to| (from..to).any(|id| privacy_of(id) != privacy_of(to));
                for later in sealed.iter().map(|one| one.id.0) {
                    prop_assert!(!open.range(..later).any(|id| has_changed(*id, later)));
                }
                // Each change can cost the urgent wait of one batch.
                let newest = all.last().unwrap().id.0;
                prop_assert!(step < newest + 60 || !open.iter().any(|id| has_changed(*id, newest)));
                for one in &in_flight {
                    open.remove(&one.id.0);
                    match one.content {
                        Content::Private { .. } => backlog.release_chunks(Time::ZERO),
                        _ => backlog.release(&one.device, Time::ZERO),
                    }
                }
                in_flight = sealed;
            }
            prop_assert!(open.is_empty() && backlog.changed.is_empty());
        }
    }
}
