//! Section `[currency]`: the texts that a node states about the base unit.
//!
//! A text that [`Currency::checked`] would drop is refused when the settings are read.

use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use weft_api::Currency;

/// Keys of `[currency]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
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
