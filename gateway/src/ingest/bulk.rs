//! Bulk submissions: quota and queue accept all messages of a request, or none.

use super::{BUSY_PAUSE, Ingest, Pending};
use crate::{
    device::{DeviceName, Mishap},
    queue::{Content, Incoming, Store, check_quota},
    upload::{Delivery, MessageId, Refusal},
};

impl Ingest {
    /// Checks that the quota of `device` and the queue have room for all `contents`. Blocks.
    pub(crate) fn admit_all(
        &self,
        queue: &Store,
        device: &DeviceName,
        contents: &[Content],
    ) -> Result<(), Refusal> {
        if contents.is_empty() {
            return Ok(());
        }
        let sizes = Vec::from_iter(contents.iter().map(Content::bytes));
        let check = || {
            let settings = self.devices.device(device).filter(|device| device.enabled);
            check_quota(queue, device, &settings.ok_or(Refusal::Login)?, &sizes, self.clock.now())?;
            self.has_room(&sizes).then_some(()).ok_or(Refusal::Full { retry_after: BUSY_PAUSE })
        };
        check().inspect_err(|refusal| {
            self.refused(refusal);
            if let Refusal::Quota { what, .. } = refusal {
                self.problems.note(device, Mishap::Quota(what));
            }
        })
    }

    /// Stores admitted messages durably and in order, and returns their numbers. After an error, a
    /// part can be stored, and the writer has none of the messages left.
    pub(crate) async fn store_all(
        &self,
        device: &DeviceName,
        contents: Vec<Content>,
    ) -> Result<Vec<MessageId>, Refusal> {
        let mut answers = Vec::new();
        for content in contents {
            // The writer still counts the usage.
            let (incoming, pending) =
                Incoming::unmetered(device.clone(), content, Delivery::Untracked);
            let incoming = Incoming { is_admitted: true, ..incoming };
            self.queue.send(incoming).await.map_err(|_| Refusal::Storage)?;
            answers.push(Pending(pending));
        }
        self.pacer.hurry();
        let mut results = Vec::new();
        for pending in answers {
            results.push(self.accepted(pending).await.map(|accepted| accepted.id));
        }
        results.into_iter().collect()
    }
}
