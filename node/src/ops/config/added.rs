//! Added settings: the keys for which the released, exhaustive structs have no field.
//!
//! A new setting of the node is one field below [`AddedConfig`], in a section of [`Config`] or in a
//! new one. The type of the field checks its value. All items are internal, so they can grow.

use std::ops::{Deref, DerefMut};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{DeserializeOwned, Error as _},
    ser::Error as _,
};
use toml::{Table, Value};
use weft_client::host::Currency;
use weft_core::{
    address::{Address, AddressError, NetworkKind},
    digest::NodeId,
    machine::WindowBudget,
    time::Span,
};

use super::Config;

/// All settings of a node.
pub type NodeSettings = Extended<Config, AddedConfig>;

/// The settings of a node that [`Config`] lacks.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AddedConfig {
    /// Files.
    pub node: AddedNodeConfig,
    /// Connections to other nodes.
    pub p2p: AddedP2pConfig,
    /// HTTP API.
    pub api: AddedApiConfig,
    /// Texts about the base unit, which anybody can read at `GET /v1/market/currency`.
    pub currency: CurrencyConfig,
}

/// Keys of `[currency]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CurrencyConfig {
    /// Name of the base unit as it follows an amount, such as `credits`, in at most 32 bytes.
    /// Default empty.
    #[serde(deserialize_with = "currency_name")]
    pub name: String,
    /// The way to get base units, such as an address to write to, in at most 256 bytes. Default
    /// empty.
    #[serde(deserialize_with = "currency_advice")]
    pub how_to_get: String,
    /// Value of one base unit in real money, such as `0.0001 EUR`. Offers then also show real
    /// prices. Default empty.
    #[serde(deserialize_with = "currency_value")]
    pub value: String,
    /// Name of the shop that sells base units as prepaid credit. Default empty, and at a
    /// site its name.
    #[serde(deserialize_with = "shop_text")]
    pub seller: String,
    /// The way to reach that shop, such as a mail address. Default empty.
    #[serde(deserialize_with = "shop_text")]
    pub contact: String,
    /// URL of a page that sells base units. The address of the buyer replaces `{address}`, or else
    /// becomes the parameter `address`. Default empty.
    #[serde(deserialize_with = "top_up_link")]
    pub top_up: String,
}

impl CurrencyConfig {
    /// The texts as the API states them.
    pub fn stated(&self) -> Currency {
        let mut currency = Currency::new(&self.name, &self.how_to_get);
        currency.value = Some(self.value.clone());
        currency.seller = Some(self.seller.clone());
        currency.contact = Some(self.contact.clone());
        currency.top_up = Some(self.top_up.clone());
        currency.checked()
    }
}

/// Reads a text that is empty, or that `field` keeps through [`Currency::checked`].
fn stated_text<'de, D: Deserializer<'de>>(
    from: D,
    field: fn(&mut Currency) -> &mut Option<String>,
    expected: &str,
) -> Result<String, D::Error> {
    let text = String::deserialize(from)?;
    let mut currency = Currency::default();
    *field(&mut currency) = Some(text.clone());
    if text.is_empty() || field(&mut currency.checked()).is_some() {
        return Ok(text);
    }
    Err(D::Error::custom(format!("expected {expected}")))
}

fn currency_name<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let limit = Currency::NAME_BYTES_MAX;
    let expected = format!("one line of at most {limit} bytes, with no digit first");
    stated_text(from, |it| &mut it.name, &expected)
}

fn currency_advice<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let expected = format!("one line of at most {} bytes", Currency::HOW_TO_GET_BYTES_MAX);
    stated_text(from, |it| &mut it.how_to_get, &expected)
}

fn currency_value<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    stated_text(from, |it| &mut it.value, "a number with a point and a code, such as 0.0001 EUR")
}

fn shop_text<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let expected = format!("one line of at most {} bytes", Currency::TEXT_BYTES_MAX);
    stated_text(from, |it| &mut it.contact, &expected)
}

fn top_up_link<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let expected = "a short URL without spaces, such as https://pay.example.org/?for={address}";
    stated_text(from, |it| &mut it.top_up, expected)
}

/// Further keys of `[api]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AddedApiConfig {
    /// Whether a buyer needs no reader token for the sealed batches of a listed offer, and for
    /// their proofs. Default false; true at a site.
    pub open_offers: bool,
}

/// Further keys of `[p2p]`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AddedP2pConfig {
    /// Whether only the nodes of `p2p.peers` become peers, and so get the ledger. A site also
    /// admits its members. Default false; true at a site.
    pub listed_only: bool,
    /// Memory for wider receive windows on long links, in equal shares for the validators and the
    /// nodes of `p2p.peers`. Sending to them may take twice as much. With 0, a link carries 320 KiB
    /// of transactions per round trip. Default 64 MiB.
    pub window_budget_bytes: u64,
    /// The other sites of the network, if this node is part of a site. No file or flag sets this.
    #[serde(skip)]
    pub site: Option<SitePeers>,
}

impl Default for AddedP2pConfig {
    fn default() -> Self {
        Self { listed_only: false, window_budget_bytes: WindowBudget::DEFAULT_BYTES, site: None }
    }
}

/// The nodes that the validator of a site asks for their chains before it signs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SitePeers {
    /// All other members of the network. The site admits and dials them itself.
    pub members: Vec<NodeId>,
    /// The members with a direct link to this site. After a restore, the validator waits for them.
    pub links: Vec<NodeId>,
    /// Whether the validator waits for nobody. The commits that only members have are then lost.
    pub accepts_rollback: bool,
}

/// Further keys of `[node]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AddedNodeConfig {
    /// Whether all accounts count as funded near the disk limit, so that the readings of anybody
    /// can displace old ones. Default false.
    pub exempt_all: bool,
    /// Addresses that count as funded near the disk limit, in addition to those in the file
    /// `exempt-accounts` of the data directory. Default none.
    pub exempt_accounts: Vec<AccountAddress>,
    /// Time for which the process of a site has waited for this start. No file or flag sets this.
    #[serde(skip)]
    pub outage: Span,
}

/// Address of an account, as text with a valid checksum.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct AccountAddress {
    text: String,
    pub(crate) address: Address,
}

impl TryFrom<String> for AccountAddress {
    type Error = AddressError;

    fn try_from(text: String) -> Result<Self, AddressError> {
        // Settings are read before the genesis, which has the kind of the network.
        let parse = |kind| Address::parse(&text, kind);
        let address = parse(NetworkKind::Test).or_else(|_| parse(NetworkKind::Public))?;
        Ok(Self { text, address })
    }
}

impl Serialize for AccountAddress {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

/// Released and added settings, which are read and written as one set of sections.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Extended<R, A> {
    /// The released struct, whose fields this type also offers as its own.
    pub released: R,
    /// The further keys. Each needs a default that TOML can express, which excludes `None`.
    pub added: A,
}

impl<R, A: Default> From<R> for Extended<R, A> {
    fn from(released: R) -> Self {
        Self { released, added: A::default() }
    }
}

impl<R, A> Deref for Extended<R, A> {
    type Target = R;

    fn deref(&self) -> &R {
        &self.released
    }
}

impl<R, A> DerefMut for Extended<R, A> {
    fn deref_mut(&mut self) -> &mut R {
        &mut self.released
    }
}

impl<R: Serialize, A: Serialize> Serialize for Extended<R, A> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut all = Table::try_from(&self.released).map_err(S::Error::custom)?;
        for (name, added) in Table::try_from(&self.added).map_err(S::Error::custom)? {
            match (all.get_mut(&name), added) {
                (Some(Value::Table(section)), Value::Table(keys)) => section.extend(keys),
                (_, section) => drop(all.insert(name, section)),
            }
        }
        all.serialize(serializer)
    }
}

impl<'de, R, A> Deserialize<'de> for Extended<R, A>
where
    R: DeserializeOwned,
    A: Default + Serialize + DeserializeOwned,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut rest = Table::deserialize(deserializer)?;
        let mut added = Table::try_from(A::default()).map_err(D::Error::custom)?;
        // The released struct refuses unknown keys and sections, so it gets only the rest.
        for (name, defaults) in &mut added {
            let Some(Value::Table(section)) = rest.get_mut(name) else { continue };
            for (key, value) in defaults.as_table_mut().into_iter().flatten() {
                if let Some(given) = section.remove(key) {
                    *value = given;
                }
            }
            if section.is_empty() {
                rest.remove(name);
            }
        }
        let invalid = |error: toml::de::Error| D::Error::custom(error.message());
        let released = rest.try_into().map_err(invalid)?;
        Ok(Self { released, added: added.try_into().map_err(invalid)? })
    }
}

#[cfg(test)]
mod tests {
    use weft_core::digest::KeyId;

    use super::*;
    use crate::ops::config::{Setting, StoreConfig, load};

    #[test]
    fn each_layer_sets_an_added_key_beside_released_ones() {
        let accounts = [1, 2, 3].map(|byte| Address::of(KeyId([byte; 32])));
        let [first, second, third] = accounts.map(|account| account.text(NetworkKind::Test));
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("node.toml");
        let text = format!("[node]\narchive = true\nexempt_accounts = ['{first}']");
        std::fs::write(&file, text).unwrap();
        let variable = ("WEFT_NODE__EXEMPT_ACCOUNTS".to_owned(), second);
        let flag = Setting::new("node.exempt_accounts", third);
        let loaded = [
            NodeSettings::load(Some(&file), [], &[]),
            NodeSettings::load(Some(&file), [variable.clone()], &[]),
            NodeSettings::load(Some(&file), [variable], &[flag]),
        ];
        for (settings, account) in loaded.map(Result::unwrap).into_iter().zip(accounts) {
            assert!(settings.node.archive);
            assert_eq!(settings.added.node.exempt_accounts[0].address, account);
            assert_eq!(toml::from_str(&settings.to_toml()), Ok(settings));
        }
        assert!(Config::load(Some(&file), [], &[]).is_err(), "no setting is dropped silently");
    }

    #[test]
    fn errors_are_those_of_the_released_settings_and_name_added_keys() {
        let error = |key: &str, value: &str| {
            NodeSettings::load(None, [], &[Setting::new(key, value)]).unwrap_err().to_string()
        };
        for (key, value) in
            [("api.listen", "x"), ("node.retention", "1"), ("p2p.peers_max", "0"), ("a.b", "1")]
        {
            let released = Config::load(None, [], &[Setting::new(key, value)]).unwrap_err();
            let expected = released.to_string().replace("are api, ", "are api, currency, ");
            assert_eq!(error(key, value), expected);
        }
        assert!(error("node.exempt", "").contains("exempt_accounts"));
        assert!(error("node.exempt_accounts", "x").starts_with("setting node.exempt_accounts in"));
    }

    #[test]
    fn released_settings_keep_their_values_and_origins() {
        let environment = [("WEFT_LOG__FILTER", "debug"), ("WEFT_GATEWAY_MQTT__LISTEN", "x")];
        let environment = environment.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let given = [Setting::new("node.retention", "2m")];
        let released = Config::explain(None, environment.clone(), &given).unwrap();
        let (in_force, settings) = NodeSettings::explain(None, environment, &given).unwrap();
        let listed = released.settings();
        assert_eq!(listed.iter().filter(|setting| setting.origin.is_some()).count(), 2);
        assert!(listed.iter().all(|setting| in_force.contains(setting)));
        assert_eq!(settings, NodeSettings::from(released.config));
    }

    #[test]
    fn a_whole_section_can_be_added() {
        #[derive(Default, Serialize, Deserialize)]
        struct Added {
            index: StoreConfig,
        }
        let given = [Setting::new("index.cache_bytes", "7")];
        let settings: Extended<Config, Added> = load(None, "WEFT_", [], &given).unwrap();
        assert_eq!(settings.added.index.cache_bytes, 7);
        assert_eq!(settings.released, Config::default());
    }
}
