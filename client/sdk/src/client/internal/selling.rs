//! Sources of a sale: finds the private stream that a name means.
//!
//! Invariant: a seller that gets input, or that sold input before, sells a private stream only if
//! the caller names that stream.

use std::path::Path;

use parking_lot::Mutex;
use weft_api::machine_time;
use weft_core::{time::Time, tx::StreamName};
use weft_readings::private::{Gateways, StreamAccess};
use weft_site_api::sales::device_of;
use weft_text::argument::{DIRECTORY, FROM_STREAM, GATEWAY, KEY, parse_optional};
use weft_trade::sell::{OFFER_ENDED, PrivateInput};

use super::Internal;
use crate::{
    Client, Error, ErrorKind, Sale, SellOptions, Share, devices::Resolver,
    private::access::AccessSearch,
};

/// The private streams of the user's devices, for a seller with many streams.
pub struct OwnStreams<'a> {
    client: &'a Client,
    search: AccessSearch<'a>,
    gateways: Mutex<Gateways>,
    started: Time,
}

impl Internal<'_> {
    /// Without `has_input`, the name of a private stream sells that stream.
    pub async fn sell(
        &self,
        stream: &str,
        options: &SellOptions,
        has_input: bool,
    ) -> Result<Sale, Error> {
        self.refuse_stream_of_site(stream).await?;
        let client = self.client;
        let name = StreamName::parse(stream).map_err(Error::usage)?;
        let market = client.market_of_account(&options.directory).await?.of_sale(&name);
        let _turn = client.posts.lock().await;
        options.check()?;
        let advertiser = client.advertiser(client.node.kind().await?)?;
        let dir = market.seller_dir(&name);
        let private = match self.select_source(&name, options, &dir, has_input).await? {
            Some(access) => Some(PrivateInput::open(access, &dir).await?),
            None => None,
        };
        if market.shared_mark(&name).exists() && !dir.exists() {
            return Err(Error::usage(format!("this directory sells {name} among other streams"))
                .next("sell it by a pattern, which continues with its chunks and payments"));
        }
        let seller = client.open_seller(Some(&name), options, market, &advertiser).await?;
        seller.into_sale(&name, private).await
    }

    /// The private source of the offer of `stream`, whose store is `dir`.
    async fn select_source(
        &self,
        stream: &StreamName,
        options: &SellOptions,
        dir: &Path,
        has_input: bool,
    ) -> Result<Option<StreamAccess>, Error> {
        let named =
            parse_optional("from_stream", options.from_stream.as_deref(), StreamName::parse)?;
        let is_resumed = PrivateInput::was_sold_from(dir);
        let is_requested = named.is_some() || options.gateway.is_some();
        if !is_requested && (has_input || (dir.exists() && !is_resumed)) {
            if is_resumed {
                let cause = format!("{} sells a private stream as {stream}", dir.display());
                return Err(Error::usage(cause).next(format!(
                    "continue with {FROM_STREAM:#}, or select another name or {DIRECTORY}"
                )));
            }
            return Ok(None);
        }
        let source = named.as_ref().unwrap_or(stream);
        let Client { node, notes, .. } = self.client;
        let registry = &self.client.registry_path();
        let key = self.client.key();
        let share = options.gateway.as_ref();
        let search = AccessSearch { node, registry, key, share, notes: *notes };
        if let Some(access) = search.find(source).await? {
            return Ok(Some(access));
        }
        let resolver = Resolver::new(node, node.kind().await?, Some(search.registry), key);
        let is_of_device =
            resolver.source(source.as_str()).await.is_ok_and(|one| one.sensor.is_some());
        if !(is_requested || is_resumed || is_of_device) {
            return Ok(None);
        }
        let cause = format!("{source} is no private stream of your device; public ones are free");
        Err(Error::usage(cause).next(format!(
            "check {KEY}, the registry and {GATEWAY}; `weft device new NAME --claim --private` \
             adds a private device, and `weft market sell NAME -` sells standard input"
        )))
    }
}

impl<'a> OwnStreams<'a> {
    /// The streams of the devices in `registry`, or of those at the gateway `share`.
    pub fn new(client: &'a Client, registry: &'a Path, share: Option<&'a Share>) -> Self {
        let Client { node, notes, .. } = client;
        let search = AccessSearch { node, registry, key: client.key(), share, notes: *notes };
        Self { client, search, gateways: Mutex::default(), started: machine_time() }
    }

    /// Whether this machine knows a gateway for the stream `name`.
    pub async fn knows(&self, name: &StreamName) -> bool {
        self.search.knows(name, None).await
    }

    /// The access for a sale; `None` if `name` is no private stream of the user's device.
    pub async fn find(&self, name: &str) -> Result<Option<StreamAccess>, Error> {
        let name = StreamName::parse(name).map_err(Error::usage)?;
        let found = self.search.find(&name).await?;
        let Some(mut access) = found.filter(|access| access.grant.is_none()) else {
            return Ok(None);
        };
        self.client.internal().refuse_stream_of_site(name.as_str()).await?;
        self.refuse_later_device(device_of(name.as_str())).await?;
        access.share_gateway(&self.gateways);
        Ok(Some(access))
    }

    /// At a site, the owner's command covers only the devices that existed at its start.
    async fn refuse_later_device(&self, device: &str) -> Result<(), Error> {
        let Some(site) = self.client.internal().site() else { return Ok(()) };
        let added = match site.device_rights(device).await {
            Ok(rights) => Time::from_millis(rights.added),
            // The device is one of another gateway.
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        };
        if added <= self.started {
            return Ok(());
        }
        let cause = format!("the device {device} is newer than this sale");
        Err(Error::new(ErrorKind::Refused, cause).with_code(OFFER_ENDED))
    }
}
