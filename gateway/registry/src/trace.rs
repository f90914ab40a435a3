//! Trace settings: the file `trace.toml` beside the registry has partners and sources of companies.
//!
//! Invariant: the entries of a company apply to one owner of its device. The next owner inherits
//! neither partners nor sources.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::{Path, PathBuf},
};

use aws_lc_rs::rand;
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use weft_core::{
    address::Address,
    digest::{BodyId, NodeId},
    tx::StreamName,
};

use crate::{Claim, DeviceName, RegistryError, parse_address, registry::load_secret};

/// Maximum partners of a company, and maximum sources. A file with more is invalid.
const ENTRIES_MAX: usize = 1_000;

/// Content of `trace.toml`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TraceSettings {
    /// Reader token for a node that withholds proofs.
    pub reader_token: Option<String>,
    /// Companies by the name of their device.
    pub companies: BTreeMap<DeviceName, CompanySettings>,
}

/// Partners and sources of one company.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CompanySettings {
    /// The device and its owner, as in `claimed.toml`.
    pub device: Claim,
    /// Partners by name. Only this gateway knows the names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub partners: BTreeMap<DeviceName, Partner>,
    /// Sources by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sources: BTreeMap<DeviceName, Source>,
}

/// Reader of selected events of a company.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Partner {
    /// Stream of the shared events: `DEVICE/epcis/` and 8 hexadecimal digits.
    pub stream: String,
    /// Id of the partner's Grant, as a note. The ledger decides about access.
    pub grant: Option<String>,
}

/// Event stream of another company, which a company follows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Source {
    /// Endpoint of the other company's gateway, as `ID@HOST:PORT`.
    pub gateway: String,
    /// Address of the other company's device.
    pub device: String,
    /// Name of the stream.
    pub stream: String,
    /// Id of the Grant; `None` if `account` owns the device.
    pub grant: Option<String>,
    /// Address of the account that reads.
    pub account: String,
    /// File or URI of the account's key. A relative path begins at the folder of the registry.
    pub key: PathBuf,
}

/// The parsed fields of a [`Source`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceTarget {
    /// Node id of the gateway.
    pub endpoint: NodeId,
    /// `HOST:PORT`.
    pub host: String,
    /// Device of the other company.
    pub device: Address,
    /// Name of the stream.
    pub stream: StreamName,
    /// Id of the Grant.
    pub grant: Option<BodyId>,
    /// The account that reads.
    pub account: Address,
    /// File or URI of its key.
    pub key: PathBuf,
}

/// Kind of a stream with EPCIS events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventStream {
    /// `DEVICE/epcis`: all events of a company.
    Company,
    /// `DEVICE/epcis/HEX`: the copies for one partner.
    Partner,
}

impl TraceSettings {
    /// Returns the path of the file beside `registry`.
    pub fn path(registry: &Path) -> PathBuf {
        registry.with_file_name("trace.toml")
    }

    /// Reads the file beside `registry`. A file that never existed has no entries.
    pub fn load(registry: &Path) -> Result<Self, RegistryError> {
        let settings: Self = load_secret(registry, Self::path(registry))?.unwrap_or_default();
        settings.check(registry).map(|()| settings)
    }

    /// Returns the entries of the company `name`, if they belong to the owner in `claim`.
    pub fn company(&self, name: &DeviceName, claim: &Claim) -> Option<&CompanySettings> {
        self.companies.get(name).filter(|company| company.device == *claim)
    }

    /// Returns the entries of the company `name` for a change. Drops those of another owner.
    pub fn company_mut(&mut self, name: &DeviceName, claim: &Claim) -> &mut CompanySettings {
        self.companies.retain(|other, company| other != name || company.device == *claim);
        self.companies.entry(name.clone()).or_insert_with(|| CompanySettings {
            device: claim.clone(),
            partners: BTreeMap::new(),
            sources: BTreeMap::new(),
        })
    }

    pub(crate) fn check(&self, registry: &Path) -> Result<(), RegistryError> {
        self.companies.iter().try_for_each(|(name, company)| {
            company.check(name).map_err(|cause| RegistryError::Syntax {
                path: Self::path(registry),
                cause: format!("company {name}: {cause}"),
            })
        })
    }
}

/// Omits the reader token.
impl fmt::Debug for TraceSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TraceSettings").field("companies", &self.companies).finish_non_exhaustive()
    }
}

impl CompanySettings {
    pub(crate) fn check(&self, company: &DeviceName) -> Result<(), String> {
        if self.partners.len().max(self.sources.len()) > ENTRIES_MAX {
            return Err(format!("more than {ENTRIES_MAX} partners or sources; remove some"));
        }
        let mut shared = BTreeSet::new();
        for (name, Partner { stream, .. }) in &self.partners {
            if EventStream::parse(stream) != Some((company.as_str(), EventStream::Partner)) {
                return Err(format!(
                    "partner {name}: invalid stream {stream:?}; write {company}/epcis/ and 8 \
                     hexadecimal digits"
                ));
            }
            if !shared.insert(stream) {
                return Err(format!("partner {name}: another partner has {stream}; change one"));
            }
        }
        let mut followed = BTreeMap::new();
        for (name, source) in &self.sources {
            let target = source.target().map_err(|cause| format!("source {name}: {cause}"))?;
            if parse_address(&self.device.address).is_ok_and(|own| own == target.device) {
                return Err(format!("source {name} is this company; follow another company"));
            }
            if let Some(other) = followed.insert((target.device, &source.stream), name) {
                return Err(format!("sources {other} and {name} have one stream; keep one name"));
            }
        }
        Ok(())
    }
}

impl Partner {
    /// Creates a partner of `company` with a new stream. `None` if the system has no random source.
    pub fn generate(company: &DeviceName) -> Option<Self> {
        let mut digits = [0; 4];
        rand::fill(&mut digits).ok()?;
        Some(Self { stream: format!("{company}/epcis/{}", HEXLOWER.encode(&digits)), grant: None })
    }
}

impl Source {
    /// Creates a source. The texts are checked when the file is stored.
    pub const fn new(
        gateway: String,
        device: String,
        stream: String,
        grant: Option<String>,
        account: String,
        key: PathBuf,
    ) -> Self {
        Self { gateway, device, stream, grant, account, key }
    }

    /// Parses the fields. The error names the invalid one.
    pub fn target(&self) -> Result<SourceTarget, String> {
        let invalid = |field, text: &str, form| format!("invalid {field} {text:?}; write {form}");
        let address =
            |field, text| parse_address(text).map_err(|_| invalid(field, text, "an address"));
        let gateway = self.gateway.split_once('@').and_then(|(id, host)| {
            host.rsplit_once(':')?.1.parse::<u16>().ok()?;
            Some((id.parse().ok()?, host.to_owned()))
        });
        let (endpoint, host) =
            gateway.ok_or_else(|| invalid("gateway", &self.gateway, "ID@HOST:PORT"))?;
        let stream = EventStream::parse(&self.stream).and(StreamName::parse(&self.stream).ok());
        let grant = |id: &str| id.parse().map_err(|_| invalid("grant", id, "all 64 digits"));
        Ok(SourceTarget {
            endpoint,
            host,
            device: address("device", &self.device)?,
            stream: stream.ok_or_else(|| invalid("stream", &self.stream, "DEVICE/epcis[/HEX]"))?,
            grant: self.grant.as_deref().map(grant).transpose()?,
            account: address("account", &self.account)?,
            key: self.key.clone(),
        })
    }
}

impl EventStream {
    /// Returns the name of the device and the kind of `stream`; `None` for other streams.
    pub fn parse(stream: &str) -> Option<(&str, Self)> {
        let (device, rest) = stream.split_once('/')?;
        if rest == "epcis" {
            return Some((device, Self::Company));
        }
        let digits = rest.strip_prefix("epcis/").filter(|digits| digits.len() == 8)?;
        digits.bytes().all(|digit| digit.is_ascii_hexdigit()).then_some((device, Self::Partner))
    }
}

#[cfg(test)]
mod tests {
    use weft_core::{address::NetworkKind, digest::KeyId};

    use super::*;
    use crate::Registrar;

    fn address(byte: u8) -> String {
        Address::of(KeyId([byte; 32])).text(NetworkKind::Test)
    }

    fn packer() -> (TraceSettings, DeviceName) {
        let (mut settings, name) = (TraceSettings::default(), "packer".parse().unwrap());
        let company = settings.company_mut(&name, &Claim::new(address(1), 1));
        company.partners.insert("shop".parse().unwrap(), Partner::generate(&name).unwrap());
        let (gateway, stream) = (format!("{}@localhost:4884", "07".repeat(32)), "farm/epcis");
        let farm = Source::new(gateway, address(2), stream.into(), None, address(3), "key".into());
        company.sources.insert("farm".parse().unwrap(), farm);
        (settings, name)
    }

    #[test]
    fn the_next_owner_inherits_no_entry() {
        let ((mut settings, name), buyer) = (packer(), Claim::new(address(1), 2));
        assert_eq!(settings.company(&name, &buyer), None);
        let company = settings.company_mut(&name, &buyer);
        assert!(company.partners.is_empty() && company.sources.is_empty());
    }

    #[test]
    fn mistakes_in_the_file_are_named_without_the_token() {
        let dir = tempfile::tempdir().unwrap();
        let registry = dir.path().join("devices.toml");
        let settings = TraceSettings { reader_token: Some("secret".into()), ..packer().0 };
        Registrar::open(&registry).unwrap().store_trace(&settings).unwrap();
        assert_eq!(TraceSettings::load(&registry).unwrap(), settings);
        let text = weft_durable::read_text(TraceSettings::path(&registry)).unwrap();
        for (right, wrong, cause) in [
            ("packer/epcis/", "other/epcis/", "partner shop: invalid stream"),
            ("farm/epcis", "farm/temp", "source farm: invalid stream"),
            (":4884", "", "ID@HOST:PORT"),
            (&address(2), &address(1), "is this company"),
            ("secret\"", "secret", "line 4"),
        ] {
            std::fs::write(TraceSettings::path(&registry), text.replace(right, wrong)).unwrap();
            let error = TraceSettings::load(&registry).unwrap_err().to_string();
            assert!(error.contains(cause) && !error.contains("secret"), "{error}");
        }
    }
}
