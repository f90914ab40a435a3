//! Access to a private stream: from its name to the device, the gateway and the user's Grant.
//!
//! Invariant: only the user's gateway, a share that the user passed, and a partner of the user's
//! site select a device. Another received Grant selects none, because each account can give one.

use std::path::Path;

use weft_api::{FixedPeer, NodeClient};
use weft_core::{
    address::{Address, NetworkKind},
    device::{Device, DeviceState},
    digest::BodyId,
    time::Time,
    tx::StreamName,
};
use weft_readings::{
    ledger_view,
    private::{RemoteGateway, Share, StreamAccess},
};
use weft_registry::{DeviceName, PrivateDevices, Profiles};
use weft_sealed::access::{ChunkQuery, Query, Request};
use weft_text::argument::{KEY, SHARE};
use weft_trade::MarketError;
use weft_views::{ReadScope, check_read};

use super::{
    gateway::local_endpoint,
    lookup::{self, OwnDevice},
    share::SavedShare,
};
use crate::{
    Error, ErrorKind, Notes,
    account::{address_of, open_unlocked},
    advertise::Advertiser,
    devices::{
        PAGE, Resolver, for_each,
        names::{DeviceNames, is_url},
        registry::RegistryAccess,
    },
    ids::IdKind,
    site::reader::sign_at_site,
};

/// The settings of a user who may read a private stream.
pub(crate) struct AccessSearch<'a> {
    pub node: &'a NodeClient,
    pub registry: &'a Path,
    pub key: Option<&'a Path>,
    pub share: Option<&'a Share>,
    pub notes: Notes,
}

/// The endpoint for partners who read the device `name`; `None` unless it is private.
pub(crate) async fn known_gateway(
    registry: &RegistryAccess,
    name: &DeviceName,
    advertiser: &Advertiser,
) -> Result<Option<FixedPeer>, Error> {
    let is_own = match registry.is_remote() {
        true => registry.has_private_readings(name).await?,
        false => has_private_readings(registry.location(), name),
    };
    if is_own {
        return Ok(Some(registry.reader_endpoint(registry.socket().await?, advertiser)));
    }
    Ok(SavedShare::find(name.as_str())?.map(|share| share.gateway))
}

/// The file may belong to the user of the service. Other users then need a share.
fn has_private_readings(registry: &Path, name: &DeviceName) -> bool {
    let Ok(Some(file)) = PrivateDevices::load(registry) else { return false };
    file.devices.contains(name)
        || Profiles::load(registry).is_ok_and(|all| all.of(name).was_private)
}

impl AccessSearch<'_> {
    /// `None` if `stream` is of no known private device, or the user never had access to it.
    pub(crate) async fn find(&self, stream: &StreamName) -> Result<Option<StreamAccess>, Error> {
        self.find_signed_by(stream, None).await
    }

    /// As [`Self::find`]. `signer` selects among the devices with the name that a site knows.
    pub(crate) async fn find_signed_by(
        &self,
        stream: &StreamName,
        signer: Option<&str>,
    ) -> Result<Option<StreamAccess>, Error> {
        let first = stream.as_str().split('/').next().unwrap_or_default();
        let Ok(name) = first.parse::<DeviceName>() else { return Ok(None) };
        let Some((share, is_shared)) = self.locate(&name, signer).await? else { return Ok(None) };
        self.open(stream, share, is_shared).await
    }

    /// The access to `stream` at a known place. `is_shared` if a share names that place.
    pub(super) async fn open(
        &self,
        stream: &StreamName,
        share: SavedShare,
        is_shared: bool,
    ) -> Result<Option<StreamAccess>, Error> {
        let first = stream.as_str().split('/').next().unwrap_or_default();
        let device = match self.node.device(&share.device).await {
            Ok(device) => device,
            // The device is retired, or of another network.
            Err(error)
                if self.share.is_none() && error.problem().is_some() && !error.is_transient() =>
            {
                return Ok(None);
            }
            Err(error) => return Err(error.into()),
        };
        let reader = match address_of(self.key) {
            Err(_) if self.key.is_none() && !is_shared => return Ok(None),
            reader => reader?,
        };
        let mut grant = None;
        if reader != device.owner {
            let kind = self.node.kind().await?;
            grant = self.find_grant(reader, kind, &device, stream, &share).await?;
            if grant.is_none() {
                let cause = format!("no grant in force lets {} read {stream}", reader.text(kind));
                let refusal = Error::new(ErrorKind::Refused, cause)
                    .with_code("sealed")
                    .next(format!("check {KEY} and `weft grant list`, or ask the owner"));
                return if is_shared { Err(refusal) } else { Ok(None) };
            }
        }
        let (account, key) = open_unlocked(self.key, self.notes)?;
        let notes = self.notes;
        let gateway =
            RemoteGateway::open(self.node, &share.gateway, account, key, sign_at_site, None)
                .await?
                .into();
        if self.share.is_some()
            && let Err(failure) = share.save(first)
        {
            notes.note(&format!("note: the next query needs {SHARE} too: {}", failure.cause()));
        }
        Ok(Some(StreamAccess { device, stream: stream.clone(), grant, gateway, notes }))
    }

    /// Whether this machine knows a gateway for `stream`, so that [`Self::find`] can give access.
    pub(crate) async fn knows(&self, stream: &StreamName, signer: Option<&str>) -> bool {
        let first = stream.as_str().split('/').next().unwrap_or_default();
        let Ok(name) = first.parse::<DeviceName>() else { return false };
        self.share.is_some() || !matches!(self.locate(&name, signer).await, Ok(None))
    }

    /// The address of the shared device that the short name `stream` means in a query.
    pub(super) async fn shared_device(&self, stream: &StreamName) -> Result<Option<String>, Error> {
        let first = stream.as_str().split('/').next().unwrap_or_default();
        let Ok(name) = first.parse::<DeviceName>() else { return Ok(None) };
        match self.locate(&name, None).await? {
            Some((share, true)) => Ok(Some(share.device)),
            _ => Ok(None),
        }
    }

    /// The place of the device `name`, and whether a share names that place.
    async fn locate(
        &self,
        name: &DeviceName,
        signer: Option<&str>,
    ) -> Result<Option<(SavedShare, bool)>, Error> {
        if let Some(share) = self.share {
            return Ok(Some((self.resolve(share, name).await?, true)));
        }
        if is_url(self.registry) {
            match lookup::own(self.registry, name, signer).await? {
                Some(OwnDevice::Private(own)) => return Ok(Some((own, false))),
                // No shared device takes the name of an own one.
                Some(OwnDevice::Public) => return Ok(None),
                None => {}
            }
            if let Some(received) = lookup::received(self.registry, name, signer).await? {
                return Ok(Some((received, true)));
            }
        }
        let names = DeviceNames::load(self.registry).unwrap_or_default();
        let claimed = names.address(name.as_str());
        let saved = SavedShare::find(name.as_str())?
            .filter(|saved| claimed.is_none_or(|own| own == saved.device));
        let Some(device) = claimed.filter(|_| has_private_readings(self.registry, name)) else {
            return Ok(saved.map(|saved| (saved, true)));
        };
        let gateway = local_endpoint(self.registry)?;
        let is_shared = saved.is_some();
        let grant = saved.and_then(|saved| saved.grant);
        Ok(Some((SavedShare { device: device.to_owned(), grant, gateway }, is_shared)))
    }

    async fn resolve(&self, share: &Share, name: &DeviceName) -> Result<SavedShare, Error> {
        let kind = self.node.kind().await?;
        let id: Option<BodyId> =
            IdKind::Grant.resolve_some(share.grant.as_ref(), self.node).await?;
        let mut resolver = Resolver::new(self.node, kind, Some(self.registry), self.key);
        let mut named = None;
        if let Some(id) = id {
            let grant = self.node.grant(id).await?;
            resolver = resolver.with_owners(&[grant.decoded().giver]);
            named = grant.decoded().rights.device;
        }
        let device = match named {
            Some(device) => device.address,
            None => resolver.account(name.as_str()).await?,
        };
        Ok(SavedShare {
            device: device.text(kind),
            grant: id.map(|id| id.to_string()),
            gateway: share.gateway.clone(),
        })
    }

    /// The Grant of the share, or another one to `reader`, that passes the check of the gateway.
    /// Among several, the one that opens the most history.
    async fn find_grant(
        &self,
        reader: Address,
        kind: NetworkKind,
        device: &Device,
        stream: &StreamName,
        share: &SavedShare,
    ) -> Result<Option<BodyId>, Error> {
        let mut ids = Vec::from_iter(share.grant.as_ref().and_then(|id| id.parse().ok()));
        let node = self.node;
        let address = &reader.text(kind);
        let received =
            async |after: Option<String>| node.grants_to(address, after.as_deref(), PAGE).await;
        for_each(received, |info| {
            let grant = info.decoded();
            let may_cover = grant.rights.device.is_none_or(|one| one == device.reference());
            let streams = ReadScope::of(&grant.rights.scope).streams;
            ids.extend((may_cover && streams.matches(stream.as_str())).then_some(grant.id));
            Ok(())
        })
        .await?;
        // The gateway explains a disabled device.
        let mut enabled = device.clone();
        let mut best = None;
        enabled.state = DeviceState::Enabled;
        for id in ids {
            let query =
                ChunkQuery { grant: Some(id), stream: stream.clone(), next: 0, follow: false };
            let request =
                Request { account: reader, device: device.id, query: Query::Chunks(query) };
            let view = ledger_view(node, kind, &request).await.map_err(MarketError::from)?;
            match check_read(&enabled, &view.chain, &reader, stream.as_str(), view.committed) {
                Ok(Time::ZERO) => return Ok(Some(id)),
                Ok(since) if best.is_none_or(|(other, _)| since < other) => {
                    best = Some((since, id))
                }
                _ => {}
            }
        }
        Ok(best.map(|(_, id)| id))
    }
}
