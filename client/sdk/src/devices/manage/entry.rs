//! Entries of the registry: new devices, their tokens and their input settings.
//!
//! Invariant: a token is returned once, when it is created. The gateway holds only its hash.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use weft_registry::{DeviceChange, DeviceName, InputSettings, NewEntry, Quota, Token};

use super::{Manager, NameState, parse_name, replace::has_ended};
use crate::{
    DeviceToken, Error,
    advertise::Advertiser,
    devices::{
        private::no_randomness,
        registry::{RegistryAccess, explain},
    },
};

/// A device of [`Client::add_device`](crate::Client::add_device).
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct NewDevice {
    /// The name: 1 to 48 letters, digits or characters of `._-:@`.
    pub name: String,
    /// Whether the account also becomes its owner on the ledger, and publishes its name.
    pub claim: bool,
    /// With `claim`: the account that signs the readings, in place of the gateway's account.
    pub signed_by: Option<String>,
    /// Whether up to 256 readings of a stream, or those of ten seconds, share a transaction.
    pub batch: bool,
    /// Whether the readings stay at the gateway. A private device sends only after its claim.
    pub private: bool,
    /// At a site, where devices are private by default: whether the readings go to the ledger.
    pub public: bool,
    /// With `private`: the UDP address on which the gateway serves all readers from now on.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub listen: Option<SocketAddr>,
    /// The daily limits.
    pub quota: Quota,
    /// Time field, topic rules and reply.
    pub input: InputSettings,
}

impl NewDevice {
    /// A public device without a claim.
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), ..Self::default() }
    }

    /// Sets [`Self::claim`].
    #[must_use]
    pub fn claimed(self) -> Self {
        Self { claim: true, ..self }
    }

    /// Sets [`Self::private`].
    #[must_use]
    pub fn private(self) -> Self {
        Self { private: true, ..self }
    }
}

impl Manager {
    /// `advertiser` selects the reader endpoint, unless a claim shows the kind of the network.
    pub async fn add(
        &self,
        device: &NewDevice,
        advertiser: Advertiser,
    ) -> Result<DeviceToken, Error> {
        self.add_named(device, advertiser, NameState::Unknown).await
    }

    pub(crate) async fn add_named(
        &self,
        device: &NewDevice,
        mut advertiser: Advertiser,
        state: NameState,
    ) -> Result<DeviceToken, Error> {
        let NewDevice { batch, private, listen, quota, .. } = *device;
        let name = &parse_name(&device.name)?;
        let token = Token::generate().ok_or_else(no_randomness)?;
        let input = device.input.clone();
        let mut entry = NewEntry { token: token.clone(), batch, quota, private, listen, input };
        entry.check(name).map_err(|error| explain(&error, name))?;
        self.free_name(name).await?;
        // The claim comes first: a refused claim leaves no entry whose token nobody has seen.
        if device.claim {
            self.registry.check_new(name).await.map_err(|error| match error.code() {
                Some(weft_registry::ChangeError::EXISTS) => {
                    error.next(format!("claim it with `weft device claim {name} --plain`"))
                }
                _ => error,
            })?;
            self.claim_name(name, device.signed_by.as_deref(), state).await?;
            advertiser = advertiser.on_network(self.node.kind().await?);
        } else if device.signed_by.is_some() {
            return Err(Error::usage("only a claimed device has a signer").next("also claim it"));
        }
        if private && listen.is_none() {
            entry.listen = self.registry.advertised_listen(&advertiser).await?;
        }
        self.registry.add(name, entry).await?;
        Ok(describe_token(&self.registry, name, &token, Some(advertiser)).await)
    }

    /// Frees the name of a removed device that is retired or sold, whose private readings are gone.
    async fn free_name(&self, name: &DeviceName) -> Result<(), Error> {
        if !self.registry.is_listed(name).await? {
            return Ok(());
        }
        let removed = self.registry.record(name).await?.filter(|record| record.removed);
        let Some(claim) = removed.and_then(|record| record.claim) else { return Ok(()) };
        // Without an answer of the ledger, the registry refuses the name.
        let Ok(ledger) = self.ledger().await else { return Ok(()) };
        if !has_ended(&claim, &ledger).await.unwrap_or(false) {
            return Ok(());
        }
        let change = DeviceChange { reset_claim: true, ..DeviceChange::default() };
        self.registry.change(name, change).await
    }
}

/// Gives the device a new token, which ends the old one.
pub(crate) async fn replace_token(
    registry: &RegistryAccess,
    name: &DeviceName,
) -> Result<DeviceToken, Error> {
    let token = Token::generate().ok_or_else(no_randomness)?;
    let change = DeviceChange { token: Some(token.clone()), ..DeviceChange::default() };
    registry.change(name, change).await?;
    Ok(describe_token(registry, name, &token, None).await)
}

/// The token is in force already, so no failure may hide it.
pub(super) async fn describe_token(
    registry: &RegistryAccess,
    name: &DeviceName,
    token: &Token,
    advertiser: Option<Advertiser>,
) -> DeviceToken {
    let warn = |error: Error| {
        let cause = error.cause();
        registry.notes.note(&format!("warning: the details of {name} are unknown: {cause}"));
    };
    let endpoint = async {
        if !registry.is_private(name).await? {
            return Ok(None);
        }
        let advertiser = advertiser.map_or_else(|| registry.silent_advertiser(), Ok)?;
        Ok(Some(registry.reader_endpoint(registry.socket().await?, &advertiser).to_string()))
    };
    let names = registry.names().await.map_err(warn).unwrap_or_default();
    let mut described = DeviceToken::new(name.as_str(), token.as_str());
    described.address = names.address(name.as_str()).map(str::to_owned);
    described.endpoint = endpoint.await.map_err(warn).unwrap_or_default();
    described
}
