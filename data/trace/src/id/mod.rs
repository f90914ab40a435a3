//! Identifiers: one key for all spellings of a product, lot, serial, container or location.
//!
//! Invariant: parsing the text or the URI of an identifier gives an equal identifier.
//!
//! URNs of the seafood standard GDST name goods as `PREFIX.ITEM.CODE` without a GS1 key.
//!
//! Scanner text is an element string without parentheses, as a barcode of GS1 contains it.
//!
//! A pattern of the `MATCH_` filters matches each spelling of an identifier.

mod gs1;
mod similar;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::{Deserialize, Serialize};

pub(crate) use self::similar::{UNKNOWN_LOT, bare, folded};

const RESOLVER: &str = "https://id.gs1.org";
const LOCAL: &str = "urn:weft:";
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

const PRODUCT: &str = ":product:class:";
const LOT: &str = ":product:lot:class:";
const SERIAL: &str = ":product:serial:obj:";

/// Ends a value of variable length.
const SEPARATOR: char = '\u{1d}';

/// Identifier in normal form.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Id {
    /// The path of the Digital Link for a GS1 key, and else the URI. No URI begins with `/`.
    key: Arc<str>,
    /// Lot code. A serial is the same with and without its lot, so comparisons ignore this field.
    lot: Option<Arc<str>>,
}

/// Meaning of a code without a GS1 key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalKind {
    /// A lot, which can be in several containers at once.
    Lot,
    /// A single item, container, location or process.
    Thing,
}

/// Error in an identifier.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdError {
    /// The text has none of the known forms.
    #[error("{0:?} is no identifier; use an EPC URN, a Digital Link, (01)GTIN(10)LOT or a URI")]
    Form(String),
    /// A GS1 key has a wrong length, or other characters than digits.
    #[error("{name} {value:?} does not have {digits} digits; copy the whole number as text")]
    Digits {
        /// Name of the key, such as GTIN.
        name: &'static str,
        /// The given value.
        value: String,
        /// The full length of the key.
        digits: usize,
    },
    /// The last digit of a GS1 key contradicts the other digits.
    #[error("{name} {value} has a wrong check digit, expected {expected}; compare with the label")]
    CheckDigit {
        /// Name of the key, such as GTIN.
        name: &'static str,
        /// The given digits.
        value: String,
        /// The check digit of the other digits.
        expected: u32,
    },
}

impl Id {
    /// Parses an EPC URN, a Digital Link of any host, an element string or any other URI.
    pub fn parse(text: &str) -> Result<Self, IdError> {
        let text = text.trim();
        if text.starts_with('(') {
            return gs1::from_element_string(text);
        }
        if !is_uri(text) {
            return Err(IdError::Form(text.to_owned()));
        }
        gs1::from_urn(text).map(Ok).or_else(|| gs1::from_link(text)).unwrap_or_else(|| {
            let lot = local_parts(text).filter(|(kind, _)| *kind == "lot");
            let lot = lot.map(|(_, code)| code).or_else(|| Some(GdstName::of_lot(text)?.code));
            Ok(Self { key: text.into(), lot: lot.map(|code| decode(code).into()) })
        })
    }

    /// A product, or one of its lots or serials. The GTIN has 8, 12, 13 or 14 digits.
    pub fn product(gtin: &str, lot: Option<&str>, serial: Option<&str>) -> Result<Self, IdError> {
        let qualifiers = [("10", lot.unwrap_or_default()), ("21", serial.unwrap_or_default())];
        gs1::GTIN.identify(gtin, &qualifiers)
    }

    /// A code that is unique only within the company with this address.
    pub fn local(company_address: &str, kind: LocalKind, code: &str) -> Self {
        let (name, lot) = match kind {
            LocalKind::Lot => ("lot", Some(code.into())),
            LocalKind::Thing => ("id", None),
        };
        Self { key: format!("{LOCAL}{company_address}:{name}:{}", encode(code)).into(), lot }
    }

    /// A lot of a product that has an article number of the company instead of a GTIN.
    pub fn local_lot(company_address: &str, article: &str, lot: &str) -> Self {
        let key = format!("{LOCAL}{company_address}:lot:{}:{}", encode(article), encode(lot));
        Self { key: key.into(), lot: Some(lot.into()) }
    }

    /// The spelling for events: a Digital Link for a GS1 key.
    pub fn uri(&self) -> String {
        match (self.lot_of_serial(), self.element("21")) {
            (Some(lot), Some(serial)) => format!("{RESOLVER}{}/21/{serial}", lot.key),
            _ if self.is_gs1() => format!("{RESOLVER}{}", self.key),
            _ => self.key.to_string(),
        }
    }

    /// Whether this is a lot or a product, which events name with a quantity.
    pub fn is_class(&self) -> bool {
        self.is_product() || (self.lot.is_some() && self.element("21").is_none())
    }

    /// The lot code, if the spelling had one.
    pub fn lot(&self) -> Option<&str> {
        self.lot.as_deref()
    }

    /// A short text for people: the code of a lot or of a local identifier, else the whole text.
    pub fn label(&self) -> String {
        let code = self.code().filter(|_| self.element("21").is_none());
        code.map_or_else(|| self.to_string(), Cow::into_owned)
    }

    pub(crate) fn key(&self) -> &str {
        &self.key
    }

    /// Whether this names all goods of a kind: a GTIN alone, or an EPC pattern.
    pub(crate) fn is_product(&self) -> bool {
        self.elements().map(|(ai, _)| ai).eq(["01"]) || self.key.starts_with(gs1::PATTERN)
    }

    /// The product of a lot or serial.
    pub(crate) fn article(&self) -> Option<Self> {
        if let Some(local) = self.key.strip_prefix(LOCAL) {
            let (address, codes) = local.split_once(":lot:")?;
            return Some(Self::local(address, LocalKind::Thing, &decode(codes.split_once(':')?.0)));
        }
        match GdstName::of_lot(&self.key).or_else(|| GdstName::of_serial(&self.key)) {
            Some(name) => Self::parse(&name.product()).ok(),
            None => Self::product(self.element("01")?, None, None).ok(),
        }
    }

    /// The lot that the spelling of a serial names.
    pub(crate) fn lot_of_serial(&self) -> Option<Self> {
        self.in_lot(self.lot()?)
    }

    /// The lot `code` of the product of a serial.
    pub(crate) fn in_lot(&self, code: &str) -> Option<Self> {
        if let Some(serial) = GdstName::of_serial(&self.key) {
            return Self::parse(&serial.lot(code)).ok().filter(Self::is_class);
        }
        self.element("21").filter(|_| !code.is_empty())?;
        Self::product(self.element("01")?, Some(code), None).ok()
    }

    /// The lot `code` of a GTIN that has neither lot nor serial.
    pub(crate) fn with_lot(&self, code: &str) -> Option<Self> {
        Self::product(self.element("01").filter(|_| self.is_product())?, Some(code), None).ok()
    }

    /// The serial, lot or local code, which people type without the rest.
    pub(crate) fn code(&self) -> Option<Cow<'_, str>> {
        let local = || local_parts(&self.key).map(|(_, code)| code);
        let code = self.element("21").or_else(|| self.element("10")).or_else(local);
        code.map(decode).or_else(|| self.lot().map(Cow::Borrowed))
    }

    /// Each GS1 key that a bare number can be.
    pub(crate) fn of_number(number: &str) -> impl Iterator<Item = Self> {
        gs1::KEYS.iter().flat_map(move |key| {
            // A scanner sends the application identifier without parentheses.
            let values = [Some(number), number.strip_prefix(key.ai)];
            values.into_iter().filter_map(|value| key.identify(value?, &[]).ok())
        })
    }

    pub(crate) fn is_gs1(&self) -> bool {
        self.key.starts_with('/')
    }

    /// The identifier in the text of a scanner, which can begin with a symbology such as `]C1`.
    pub(crate) fn of_scan(text: &str) -> Option<Self> {
        let data = text.strip_prefix(']').map_or(Some(text), |rest| rest.get(2..))?;
        let mut elements = Vec::new();
        for mut rest in data.split(SEPARATOR) {
            while !rest.is_empty() {
                let length = fixed_length(rest.get(..2)?.parse().ok()?).unwrap_or(rest.len());
                let (element, next) = rest.split_at_checked(length)?;
                // Only the application identifiers with two digits name goods.
                elements.push(element.split_at(2));
                rest = next;
            }
        }
        elements.retain(|(ai, _)| ["00", "01", "10", "21"].contains(ai));
        gs1::from_elements(elements)?.ok()
    }

    /// Application identifiers with their percent-encoded values.
    fn elements(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut segments = self.key.strip_prefix('/').unwrap_or_default().split('/');
        std::iter::from_fn(move || segments.next().zip(segments.next()))
    }

    fn element(&self, ai: &str) -> Option<&str> {
        self.elements().find(|element| element.0 == ai).map(|(_, value)| value)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let elements = || self.elements().map(|(ai, value)| (ai, decode(value)));
        if !self.is_gs1() {
            f.write_str(&self.key)
        } else if elements().any(|(_, value)| value.contains('(') || value.trim() != value) {
            // An element string has no escapes.
            write!(f, "{RESOLVER}{}", self.key)
        } else {
            elements().try_for_each(|(ai, value)| write!(f, "({ai}){value}"))
        }
    }
}

impl TryFrom<String> for Id {
    type Error = IdError;

    fn try_from(text: String) -> Result<Self, IdError> {
        Self::parse(&text)
    }
}

impl From<Id> for String {
    fn from(id: Id) -> Self {
        id.to_string()
    }
}

impl PartialEq for Id {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
    }
}

impl Eq for Id {}

impl PartialOrd for Id {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Id {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key.cmp(&other.key)
    }
}

impl Hash for Id {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.key.hash(state);
    }
}

/// Whether the text has a scheme and no control characters.
pub(crate) fn is_uri(text: &str) -> bool {
    let Some((scheme, rest)) = text.split_once(':') else { return false };
    scheme.starts_with(|one: char| one.is_ascii_alphabetic())
        && scheme.chars().all(|one| one.is_ascii_alphanumeric() || "+-.".contains(one))
        && !rest.contains(char::is_control)
}

pub(crate) fn decode(value: &str) -> Cow<'_, str> {
    percent_decode_str(value).decode_utf8().unwrap_or(value.into())
}

#[derive(Clone, Debug)]
pub(crate) enum Pattern {
    Exact(Id),
    /// All identifiers whose normal form begins with this text.
    Prefix(String),
    /// All GS1 keys of one kind that have `digits` after their `leading` digits.
    Company {
        ai: &'static str,
        leading: usize,
        digits: String,
    },
}

impl Pattern {
    /// Parses an identifier, an EPC pattern, or an identifier that ends with `*`.
    pub(crate) fn parse(text: &str) -> Result<Self, IdError> {
        let id = Id::parse(text)?;
        let epc = id.key.strip_prefix(gs1::PATTERN).and_then(|rest| rest.split_once(':'));
        let Some((scheme, fields)) = epc else {
            let is_prefix = id.is_product() || text.ends_with('*');
            let start = id.key.trim_end_matches('*').trim_end_matches("%2A").to_owned();
            return Ok(if is_prefix { Self::Prefix(start) } else { Self::Exact(id) });
        };
        let Some((fixed, _)) = fields.split_once('*') else {
            return Id::parse(&format!("urn:epc:id:{scheme}:{fields}")).map(Self::Exact);
        };
        Ok(match gs1::KEYS.iter().find(|key| key.scheme == scheme) {
            Some(&gs1::Key { ai, leading, .. }) => {
                Self::Company { ai, leading, digits: fixed.replace('.', "") }
            }
            None => Self::Prefix(format!("urn:epc:id:{scheme}:{fixed}")),
        })
    }

    pub(crate) fn matches(&self, id: &Id) -> bool {
        match self {
            Self::Exact(exact) => exact == id,
            Self::Prefix(start) => id.key.starts_with(start),
            Self::Company { ai, leading, digits } => {
                let value = id.element(ai).and_then(|value| value.get(*leading..));
                value.is_some_and(|value| value.starts_with(digits))
            }
        }
    }
}

/// A lot or a serial, in its parts.
struct GdstName<'a> {
    /// The URN before the kind of the goods.
    issuer: &'a str,
    /// `PREFIX.ITEM`.
    item: &'a str,
    code: &'a str,
}

impl<'a> GdstName<'a> {
    fn of_lot(uri: &'a str) -> Option<Self> {
        Self::parse(uri, LOT)
    }

    fn of_serial(uri: &'a str) -> Option<Self> {
        Self::parse(uri, SERIAL)
    }

    /// The URN of the product.
    fn product(&self) -> String {
        format!("{}{PRODUCT}{}", self.issuer, self.item)
    }

    /// The URN of a lot of the same product.
    fn lot(&self, code: &str) -> String {
        format!("{}{LOT}{}.{code}", self.issuer, self.item)
    }

    fn parse(uri: &'a str, kind: &str) -> Option<Self> {
        let (issuer, name) = Some(uri).filter(|uri| uri.starts_with("urn:"))?.split_once(kind)?;
        let code = name.splitn(3, '.').nth(2).filter(|code| !code.is_empty())?;
        Some(Self { issuer, item: name.strip_suffix(code)?.strip_suffix('.')?, code })
    }
}

fn encode(value: &str) -> impl fmt::Display {
    utf8_percent_encode(value, RESERVED)
}

/// Kind and encoded code of a local identifier.
fn local_parts(uri: &str) -> Option<(&str, &str)> {
    let mut parts = uri.strip_prefix(LOCAL)?.split(':');
    parts.nth(1).zip(parts.next_back())
}

/// The length of an element that needs no separator, by its first two digits.
const fn fixed_length(start: u8) -> Option<usize> {
    match start {
        0 => Some(20),
        1..=3 | 41 => Some(16),
        11..=19 => Some(8),
        20 => Some(4),
        31..=36 => Some(10),
        _ => None,
    }
}
