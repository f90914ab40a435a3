//! Privacy filter: marks private readings and fleet readings before they reach the queue.

use std::sync::Arc;

use weft_core::{device::AccountRef, market::batch::Reading, time::Time, tx::StreamName};
use weft_registry::DeviceName;
use weft_sealed::access::FleetReading;

use crate::{
    agreements::ReportedStreams, device::DeviceDirectory, queue::Content, upload::Refusal,
};

/// Selects the readings that stay off the ledger.
pub(super) struct PrivacyFilter {
    pub(super) devices: Arc<DeviceDirectory>,
    /// With `queue.seal = "fleet"`: the streams that stay public, because an agreement reads them.
    pub(super) fleet_except: Option<Arc<ReportedStreams>>,
}

impl PrivacyFilter {
    /// Returns the content to queue for a message of the device `name`.
    pub(super) fn protect(
        &self,
        name: &DeviceName,
        content: Content,
        now: Time,
    ) -> Result<Content, Refusal> {
        if !self.devices.is_private(name.as_str()) {
            return Ok(self.mark_for_fleet(name, content, now));
        }
        // A body that the device has signed would put its reading on the ledger in plain text. The
        // device has just become private, which has also ended the token of this message.
        let Content::Reading { stream, content_type, time, bytes } = content else {
            return Err(Refusal::Login);
        };
        let device = self.owned(name)?;
        let stream = StreamName::parse(&stream).expect("the ingest has checked the name");
        Ok(Content::Private { device, stream, reading: Reading { time, content_type, bytes } })
    }

    /// Returns the Device that gets the private readings of `name`.
    pub(super) fn owned(&self, name: &DeviceName) -> Result<AccountRef, Refusal> {
        self.devices.claim(name).ok_or_else(|| Refusal::Unclaimed(name.clone()))
    }

    fn mark_for_fleet(&self, name: &DeviceName, content: Content, now: Time) -> Content {
        match (content, &self.fleet_except) {
            (Content::Reading { stream, content_type, time, bytes }, Some(reported))
                if !reported.contains(&stream, now) =>
            {
                let stream = StreamName::parse(&stream).expect("the ingest has checked the name");
                let reading = Reading { time, content_type, bytes };
                Content::Fleet(FleetReading { device: self.devices.claim(name), stream, reading })
            }
            (content, _) => content,
        }
    }
}
