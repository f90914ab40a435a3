//! Publishing: decides whether a post, which nobody can take back, is meant to be public.
//!
//! The readings of a site are private by default, so a new stream there can be a typing error.
//!
//! Invariant: a check that fails permits no post.

use weft_api::{FinalReading, TimeQuery};
use weft_registry::DeviceName;
use weft_text::argument::PUBLIC;

use super::Internal;
use crate::{
    Error,
    account::address_of,
    query::{is_sealed, retry},
};

impl Internal<'_> {
    /// The private device of the site whose name begins `stream`.
    pub async fn private_device_of(&self, stream: &str) -> Result<Option<DeviceName>, Error> {
        let first = stream.split('/').next().unwrap_or(stream);
        let Ok(name) = first.parse::<DeviceName>() else { return Ok(None) };
        let is_private = self.site().is_some() && self.registry()?.is_private(&name).await?;
        Ok(is_private.then_some(name))
    }

    /// Refuses a post below the name of a private device. At a site, also refuses the account's
    /// first post to `stream`, unless the user has said that it `is_public`.
    pub async fn check_public(&self, stream: &str, is_public: bool) -> Result<(), Error> {
        if let Some(name) = self.private_device_of(stream).await? {
            let cause = format!("{name} is a private device, but a post is public");
            return Err(Error::usage(cause).next(
                "send private readings over MQTT or HTTP with the token of the device, or from a \
                 file with `weft import`; to publish them, choose another stream name",
            ));
        }
        if is_public || !self.client.node.is_site().await? {
            return Ok(());
        }
        let cause = match self.has_published(stream).await {
            Ok(true) => return Ok(()),
            Ok(false) => format!("your account has published nothing to {stream:?} yet"),
            Err(error) => {
                format!("cannot tell whether {stream:?} is public already: {}", error.cause())
            }
        };
        Err(Error::usage(cause).next(format!(
            "check the name: each partner can read a post, and nobody can erase it; to publish, \
             add {PUBLIC}; private readings need a device, see `weft device list` and `weft import`"
        )))
    }

    /// Whether the newest reading of the account in `stream` is public. A seller's is sealed.
    async fn has_published(&self, stream: &str) -> Result<bool, Error> {
        let node = &self.client.node;
        let kind = node.kind().await?;
        let issuer = address_of(self.client.key())?.text(kind);
        let query =
            TimeQuery { issuer: Some(issuer.clone()), last: Some(1), ..TimeQuery::default() };
        let request = || node.readings_by_time(stream, &query);
        let page = retry(false, self.client.notes, request).await?;
        // A query reads some names as a pattern, or as the stream of an owner.
        let is_own = |one: &FinalReading| one.stream == stream && one.issuer == issuer;
        Ok(page.readings.iter().any(|one| is_own(one) && !is_sealed(&one.decoded)))
    }
}
