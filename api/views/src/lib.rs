//! Text forms for nodes, commands and WebAssembly: devices, Grants and stream patterns.
//!
//! The comments of the types and fields are their descriptions in the OpenAPI document.

mod range_figures;
mod read_scope;
mod stream_filter;

use data_encoding::HEXLOWER;
use serde::Serialize;
use serde_json::{Map, Value};
use weft_core::{
    address::NetworkKind,
    agreement::Origin,
    codec::Encode,
    device::{AccountRef, Device, DeviceState, Grant, GrantState, Receiver},
    market::batch::{Chunk, Reading},
    time::Time,
};

pub use self::{
    range_figures::RangeFigures,
    read_scope::{ReadScope, check_read, check_read_fleet},
    stream_filter::{StreamFilter, StreamPattern, StreamPatternError, omits_journal},
};

/// The readings of an event without the blinding, which in a private chunk is 32 raw bytes.
pub fn measured(chunk: &Chunk, origin: Origin) -> &[Reading] {
    if origin == Origin::Live { chunk.without_blinding() } else { chunk.without_sealed_blinding() }
}

/// Claimed device.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeviceView {
    /// Address of the device.
    address: String,
    /// Name that the owner has published. Other owners can use the same name.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    /// With `name`: address of the account that signs the streams `NAME/*`, as the owner states.
    #[serde(skip_serializing_if = "Option::is_none")]
    signer: Option<String>,
    /// With `signer`: ledger time at which that account confirmed the name, in ms since the Unix
    /// epoch. Missing without a confirmation, which needs protocol 8.
    #[serde(skip_serializing_if = "Option::is_none")]
    signer_confirmed: Option<u64>,
    /// Address of the owner.
    owner: String,
    /// Ownership generation: 1 at the claim, plus 1 for each sale.
    generation: u32,
    /// Ledger time at which the generation began, in ms since the Unix epoch.
    since: u64,
    /// Whether bodies of the device take effect.
    enabled: bool,
    /// Reason of a disabled device: `unspecified`, `maintenance`, `stolen`, `compromised` or
    /// `sold`.
    reason: Option<String>,
    /// Id of the key that signs while the device is enabled; null after a sale without a new key.
    key: Option<String>,
    /// Manufacturer batch that the claim proved.
    origin: Option<OriginView>,
    /// Open sale.
    sale: Option<SaleView>,
    /// Id of the agreement that prevents sale and retirement until it ends.
    lock: Option<String>,
    /// Locked value in base units, as a decimal string.
    bond: String,
    /// The Device, encoded in hexadecimal.
    bytes: String,
    /// Commit of this state.
    commit: u64,
}

/// Statement of a manufacturer. Every account can make one.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
struct OriginView {
    /// Address of the account that published the batch.
    manufacturer: String,
    /// Model.
    model: String,
    /// Ledger time of the batch, in ms since the Unix epoch.
    made: u64,
}

/// Offer to sell a device.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
struct SaleView {
    /// Address of the only account that may buy; null for any account.
    buyer: Option<String>,
    /// Price in base units, as a decimal string.
    price: String,
    /// Last ledger time of a purchase, in ms since the Unix epoch.
    expiry: u64,
}

impl DeviceView {
    /// Adds the published name, and the address that signs the readings.
    #[must_use]
    pub fn named(self, name: String, signer: String) -> Self {
        Self { name: Some(name), signer: Some(signer), ..self }
    }

    /// Adds the time at which the signer confirmed the name.
    #[must_use]
    pub fn confirmed(self, time: Option<Time>) -> Self {
        Self { signer_confirmed: time.map(Time::as_millis), ..self }
    }

    /// The form of commands: the fields without `bytes` and `commit`.
    pub fn brief(device: &Device, kind: NetworkKind, time: Time) -> Map<String, Value> {
        without(Self::new(device, kind, time, 0), &["bytes", "commit"])
    }

    /// The form of the node API, for the state at `commit` with the ledger time `time`.
    pub fn new(device: &Device, kind: NetworkKind, time: Time, commit: u64) -> Self {
        Self {
            address: device.id.text(kind),
            name: None,
            signer: None,
            signer_confirmed: None,
            owner: device.owner.text(kind),
            generation: device.generation,
            since: device.since.as_millis(),
            enabled: device.state == DeviceState::Enabled,
            reason: match device.state {
                DeviceState::Enabled => None,
                DeviceState::Disabled(reason) => Some(reason.to_string()),
            },
            key: device.key.map(|key| key.to_string()),
            origin: device.origin.as_ref().map(|origin| OriginView {
                manufacturer: origin.manufacturer.text(kind),
                model: origin.model.to_string(),
                made: origin.made.as_millis(),
            }),
            sale: device.open_sale(time).map(|sale| SaleView {
                buyer: sale.buyer.map(|buyer| buyer.text(kind)),
                price: sale.price.to_string(),
                expiry: sale.expiry.as_millis(),
            }),
            lock: device.lock.map(|agreement| agreement.to_string()),
            bond: device.bond.to_string(),
            bytes: hex(device),
            commit,
        }
    }
}

/// Grant or request.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GrantView {
    /// Grant id: the id of the body that created the Grant.
    id: String,
    /// `given`, `requested` or `approved`.
    state: &'static str,
    /// Whether a change of an owner, or the end of the parent, has voided the Grant for good.
    void: bool,
    /// Address of the giver.
    giver: String,
    /// Address of the receiver; null for anyone, a manufacturer batch and a privacy set.
    receiver: Option<String>,
    /// Number of addresses in a manufacturer batch or privacy set.
    batch_size: Option<u32>,
    /// Some of `read`, `command`, `disable` and `manage`; or `member`, `manufactured` or `install`.
    actions: Vec<&'static str>,
    /// Streams, commands, role or model. A final `*` matches any suffix.
    scope: String,
    /// Address of the device; null for all devices of the owner, and for all other actions.
    device: Option<String>,
    /// `service`, `repair`, `billing`, `research`, `safety`, `legal`, `advertising` or `resale`.
    purpose: String,
    /// Digest of a contract in hexadecimal; zeros for none.
    terms: String,
    /// Whether the receiver may derive Grants.
    may_delegate: bool,
    /// Id of the Grant from which this one derives.
    parent: Option<String>,
    /// Locked value in base units, as a decimal string.
    bond: String,
    /// Ledger time of the creation, in ms since the Unix epoch.
    created: u64,
    /// Last ledger time of the rights, in ms since the Unix epoch; null until the revocation.
    expiry: Option<u64>,
    /// The Grant, encoded in hexadecimal.
    bytes: String,
    /// Commit of this state.
    commit: u64,
}

impl GrantView {
    /// The form of commands: the parties, the rights and their state.
    pub fn brief(grant: &Grant, kind: NetworkKind, void: bool) -> Map<String, Value> {
        let details = ["batch_size", "terms", "bond", "created", "bytes", "commit"];
        without(Self::new(grant, kind, void, 0), &details)
    }

    /// The form of the node API, for the state at `commit`.
    pub fn new(grant: &Grant, kind: NetworkKind, void: bool, commit: u64) -> Self {
        let rights = &grant.rights;
        let text = |named: AccountRef| named.address.text(kind);
        Self {
            id: grant.id.to_string(),
            state: match grant.state {
                GrantState::Given => "given",
                GrantState::Requested => "requested",
                GrantState::Approved => "approved",
            },
            void,
            giver: grant.giver.text(kind),
            receiver: rights.receiver.account().map(text),
            batch_size: match rights.receiver {
                Receiver::Batch { count, .. } => Some(count),
                _ => None,
            },
            actions: rights.actions.names().collect(),
            scope: rights.scope.to_string(),
            device: rights.device.map(text),
            purpose: rights.purpose.to_string(),
            terms: hex(&rights.terms),
            may_delegate: rights.may_delegate,
            parent: rights.parent.map(|parent| parent.to_string()),
            bond: grant.bond.to_string(),
            created: grant.created.as_millis(),
            expiry: grant.expiry.map(Time::as_millis),
            bytes: hex(grant),
            commit,
        }
    }
}

fn without(view: impl Serialize, names: &[&str]) -> Map<String, Value> {
    let Ok(Value::Object(mut fields)) = serde_json::to_value(view) else {
        unreachable!("a view is a struct of texts and numbers")
    };
    fields.retain(|name, _| !names.contains(&name.as_str()));
    fields
}

fn hex(value: &impl Encode) -> String {
    HEXLOWER.encode(&value.to_bytes())
}

/// Whether the outcome with this code of the API is final, so that no further attachment of the
/// body can change the outcome.
pub fn is_settled(outcome: &str) -> bool {
    !weft_delivery::parse_outcome(outcome).is_void()
}
