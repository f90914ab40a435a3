//! Currency: the name and the value that a node states for the base unit, and who sells it.

use std::fmt::Display;

use serde::{Deserialize, Serialize};

use super::content::foreign;

/// The part of a top-up link that stands for the address of the buyer.
const ADDRESS_MARK: &str = "{address}";

/// Maximum digits of the value of a unit. Its product with an amount then fits 128 bits.
const VALUE_DIGITS_MAX: usize = 18;

/// The base unit, as the operator of a node describes it. The ledger does not confirm these texts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Currency {
    /// Name of the base unit as it follows an amount, such as `credits`. At most 32 bytes.
    pub name: Option<String>,
    /// The way to get base units, as plain text of at most 256 bytes.
    pub how_to_get: Option<String>,
    /// Value of one base unit in real money, such as `0.0001 EUR`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// Name of the shop that sells base units as prepaid credit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seller: Option<String>,
    /// Address of that shop's account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The way to reach that shop, such as a mail address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contact: Option<String>,
    /// URL of a page that sells base units. `{address}` stands for the address of the buyer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub top_up: Option<String>,
}

/// The statements of a shop about one offer. The ledger does not confirm them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ShopFacts {
    /// Name of the seller, for the offers of the shop's own account.
    pub seller: Option<String>,
    /// The way to reach that seller.
    pub contact: Option<String>,
    /// The price in real money, such as `0.0007 EUR`.
    pub price: Option<String>,
    /// The estimated price of a day in real money.
    pub price_per_day: Option<String>,
}

/// An exact decimal amount of real money.
struct Money<'a> {
    digits: u128,
    decimals: usize,
    code: &'a str,
}

impl Currency {
    /// Maximum length of the name, in bytes.
    pub const NAME_BYTES_MAX: usize = 32;

    /// Maximum length of `how_to_get`, in bytes.
    pub const HOW_TO_GET_BYTES_MAX: usize = 256;

    /// Maximum length of `seller`, `contact` and `top_up`, in bytes.
    pub const TEXT_BYTES_MAX: usize = 512;

    /// Leaves out each text that is empty, too long, or no plain line.
    pub fn new(name: &str, how_to_get: &str) -> Self {
        let name = Some(name.to_owned());
        Self { name, how_to_get: Some(how_to_get.to_owned()), ..Self::default() }.checked()
    }

    /// Applies the rules of [`Self::new`] to the texts of another machine. Also leaves out a value
    /// or a link that is none, and gives a link without `{address}` the parameter `address`.
    #[must_use]
    pub fn checked(self) -> Self {
        let line = |text: Option<String>, bytes_max| {
            text.filter(|text| {
                (1..=bytes_max).contains(&text.len()) && foreign::line(text) == **text
            })
        };
        // A name such as "000" would change the amount before it.
        let is_word = |name: &String| !name.trim_start().starts_with(char::is_numeric);
        Self {
            name: line(self.name, Self::NAME_BYTES_MAX).filter(is_word),
            how_to_get: line(self.how_to_get, Self::HOW_TO_GET_BYTES_MAX),
            value: self.value.and_then(|text| Some(Money::parse(&text)?.to_string())),
            seller: line(self.seller, Self::TEXT_BYTES_MAX),
            account: line(self.account, Self::TEXT_BYTES_MAX),
            contact: line(self.contact, Self::TEXT_BYTES_MAX),
            top_up: line(self.top_up.and_then(link_template), Self::TEXT_BYTES_MAX),
        }
    }

    /// `amount` base units in real money, without rounding. `None` if they have no stated value.
    pub fn in_money(&self, amount: u64) -> Option<String> {
        let unit = Money::parse(self.value.as_deref()?)?;
        Some(Money { digits: unit.digits * u128::from(amount), ..unit }.to_string())
    }

    /// The link with which the holder of `address` buys base units.
    pub fn top_up_link(&self, address: &str) -> Option<String> {
        Some(self.top_up.as_ref()?.replace(ADDRESS_MARK, address))
    }

    /// The way in which a customer of the shop gets credit for `address`. `None` without a shop.
    pub fn top_up_advice(&self, address: &str) -> Option<String> {
        if self.account.as_deref() == Some(address) {
            return None;
        }
        if let Some(link) = self.top_up_link(address) {
            return Some(format!("buy prepaid credit at {link}"));
        }
        let seller = self.seller.as_ref()?;
        let contact = self.contact.as_ref().map(|it| format!(" ({it:?})")).unwrap_or_default();
        Some(format!("ask the seller {seller:?}{contact} for prepaid credit on {address}"))
    }

    /// The statements about an offer of `seller`. `None` if there are none.
    pub fn facts(&self, seller: &str, price: u64, per_day: Option<u64>) -> Option<ShopFacts> {
        let mut facts = ShopFacts {
            price: self.in_money(price),
            price_per_day: per_day.and_then(|price| self.in_money(price)),
            ..ShopFacts::default()
        };
        // The offer of another account must not borrow the name of the shop.
        if self.account.as_deref() == Some(seller) {
            facts.seller.clone_from(&self.seller);
            facts.contact.clone_from(&self.contact);
        }
        (facts != ShopFacts::default()).then_some(facts)
    }

    /// An amount for people: `2 credits`, or `2` without a name.
    pub fn amount(&self, amount: impl Display) -> String {
        match &self.name {
            Some(name) => format!("{amount} {name}"),
            None => amount.to_string(),
        }
    }

    /// Adds the way to get base units to a text about a balance that is too low.
    pub fn with_advice(&self, text: impl Display) -> String {
        let name = self.name.as_deref().unwrap_or("base units");
        match &self.how_to_get {
            Some(how) => format!("{text}; how to get {name}, as the node states it: {how:?}"),
            None => text.to_string(),
        }
    }
}

impl<'a> Money<'a> {
    /// Reads a number above 0 and a code of up to 8 letters or signs, such as `0.0001 EUR`.
    fn parse(text: &'a str) -> Option<Self> {
        let text = text.trim();
        let (number, code) =
            text.split_at(text.find(|it: char| !it.is_ascii_digit() && it != '.')?);
        let code = code.trim_start();
        let is_code = code.chars().all(|it| it.is_alphabetic() || "$€£¥₹₩".contains(it));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if !is_code || code.chars().count() > 8 || whole.len() + fraction.len() > VALUE_DIGITS_MAX {
            return None;
        }
        let digits = format!("{whole}{fraction}").parse().ok().filter(|digits| *digits > 0)?;
        Some(Self { digits, decimals: fraction.len(), code })
    }
}

/// A fraction has at least two digits, and no further zeros at its end.
impl Display for Money<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let digits = format!("{:0width$}", self.digits, width = self.decimals + 1);
        let (whole, fraction) = digits.split_at(digits.len() - self.decimals);
        match fraction.trim_end_matches('0') {
            "" => write!(f, "{whole} {}", self.code),
            fraction => write!(f, "{whole}.{fraction:0<2} {}", self.code),
        }
    }
}

/// A page turns the result into a link, so it has no other scheme than those of the web.
fn link_template(url: String) -> Option<String> {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"))?;
    if rest.is_empty() || !url.bytes().all(|byte| byte.is_ascii_graphic()) {
        return None;
    }
    if url.contains(ADDRESS_MARK) {
        return Some(url);
    }
    let (page, fragment) = url.split_at(url.find('#').unwrap_or(url.len()));
    let separator = if page.contains('?') { '&' } else { '?' };
    Some(format!("{page}{separator}address={ADDRESS_MARK}{fragment}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn real_prices_are_exact() {
        for (value, amount, expected) in [
            ("0.0001 EUR", 7, Some("0.0007 EUR")),
            ("0.0001 EUR", 5_000, Some("0.50 EUR")),
            (" .10€", 30, Some("3 €")),
            ("2.5 JPY", 0, Some("0 JPY")),
            ("999999999999999999 X", u64::MAX, Some("18446744073709551596553255926290448385 X")),
            ("0.1", 1, None),
            ("0,1 EUR", 1, None),
            ("0.0 EUR", 1, None),
            ("1e3 EUR", 1, None),
            ("1.2.3 EUR", 1, None),
            ("EUR 1", 1, None),
        ] {
            let currency = Currency { value: Some(value.into()), ..Currency::default() }.checked();
            assert_eq!(currency.in_money(amount).as_deref(), expected, "{value}");
        }
    }

    #[test]
    fn each_link_is_of_the_web_and_carries_the_address() {
        for (stated, expected) in [
            ("https://pay.example/{address}/new", Some("https://pay.example/weft1a/new")),
            ("https://pay.example", Some("https://pay.example?address=weft1a")),
            ("http://pay.example/?p=1#top", Some("http://pay.example/?p=1&address=weft1a#top")),
            ("javascript:alert(1)", None),
            ("https://pay.example/\u{1b}[2J", None),
        ] {
            let currency = Currency { top_up: Some(stated.into()), ..Currency::default() };
            assert_eq!(currency.checked().checked().top_up_link("weft1a").as_deref(), expected);
        }
    }

    #[test]
    fn only_offers_of_the_shop_get_its_name() {
        let seller = Some("Acme".to_owned());
        let currency = Currency { seller, account: Some("own".into()), ..Currency::default() };
        assert_eq!(currency.facts("own", 1, None).unwrap().seller.as_deref(), Some("Acme"));
        assert_eq!(currency.facts("other", 1, None), None);
    }

    #[test]
    fn only_plain_short_texts_are_kept() {
        assert_eq!(Currency::new("€ cents", "").amount(2), "2 € cents");
        for name in ["", "a\nb", "\u{1b}[2J", "\u{202e}x", " 000", &"x".repeat(33)] {
            assert_eq!(Currency::new(name, &"x".repeat(257)), Currency::default(), "{name:?}");
        }
    }
}
