//! GS1 keys in their three spellings: element string, Digital Link and EPC URN.

use super::{Id, IdError, RESOLVER, decode, encode};

/// Start of an EPC pattern.
pub(super) const PATTERN: &str = "urn:epc:idpat:";

pub(super) const GTIN: Key = Key::new("01", "GTIN", "sgtin", 14, 1);
pub(super) const KEYS: [Key; 6] = [
    GTIN,
    Key::new("00", "SSCC", "sscc", 18, 1),
    Key::new("414", "GLN", "sgln", 13, 0),
    Key::new("417", "GLN", "pgln", 13, 0),
    Key::new("8003", "GRAI", "grai", 14, 1),
    Key::new("8004", "GIAI", "giai", 0, 0),
];

/// Names that the first version of Digital Link allows for application identifiers.
const SHORT_NAMES: [(&str, &str); 9] = [
    ("gtin", "01"),
    ("lot", "10"),
    ("ser", "21"),
    ("cpv", "22"),
    ("sscc", "00"),
    ("gln", "414"),
    ("glnx", "254"),
    ("grai", "8003"),
    ("giai", "8004"),
];

/// Kind of GS1 key.
pub(super) struct Key {
    /// Application identifier.
    pub(super) ai: &'static str,
    name: &'static str,
    /// Name in EPC URNs.
    pub(super) scheme: &'static str,
    /// Number of digits up to and including the check digit.
    digits: usize,
    /// Number of digits before the company prefix.
    pub(super) leading: usize,
}

impl Key {
    const fn new(
        ai: &'static str,
        name: &'static str,
        scheme: &'static str,
        digits: usize,
        leading: usize,
    ) -> Self {
        Self { ai, name, scheme, digits, leading }
    }

    /// Checks `value`, and keeps the qualifiers that identify. An expiry date is dropped.
    pub(super) fn identify(&self, value: &str, qualifiers: &[(&str, &str)]) -> Result<Id, IdError> {
        let value = match (self.ai, value.len()) {
            ("01", 8 | 12 | 13) if is_number(value) => &format!("{value:0>14}"),
            _ => value,
        };
        self.check(value)?;
        let find = |ai: &str| qualifiers.iter().find(|one| one.0 == ai && !one.1.is_empty());
        let (qualifier, lot) = match self.ai {
            "01" => (["21", "235", "10"].into_iter().find_map(find), find("10")),
            "414" => (find("254").filter(|(_, extension)| *extension != "0"), None),
            _ => (None, None),
        };
        let qualifier = qualifier.map(|(ai, code)| format!("/{ai}/{}", encode(code)));
        let key = format!("/{}/{}{}", self.ai, encode(value), qualifier.unwrap_or_default());
        Ok(Id { key: key.into(), lot: lot.map(|&(_, code)| code.into()) })
    }

    fn check(&self, value: &str) -> Result<(), IdError> {
        let Self { name, digits, .. } = *self;
        if value.is_empty() {
            return Err(IdError::Form(format!("({})", self.ai)));
        }
        let Some(checked) = digits.checked_sub(1) else { return Ok(()) };
        // A GRAI continues with its serial.
        let has_length = value.len() == digits || self.ai == "8003";
        let Some(number) = value.get(..digits).filter(|one| has_length && is_number(one)) else {
            return Err(IdError::Digits { name, value: value.to_owned(), digits });
        };
        let (body, actual) = number.split_at(checked);
        let expected = check_digit(body);
        if actual.parse() != Ok(expected) {
            return Err(IdError::CheckDigit { name, value: number.to_owned(), expected });
        }
        Ok(())
    }
}

/// Parses `(01)…(10)…`, with the elements in any order and the spaces of a printed label.
pub(super) fn from_element_string(text: &str) -> Result<Id, IdError> {
    let mut elements = Vec::new();
    let mut rest = text;
    for (start, _) in text.rmatch_indices('(') {
        let (before, element) = rest.split_at(start);
        if let Some((ai, value)) = element.strip_prefix('(').and_then(|one| one.split_once(')'))
            && is_ai(ai)
        {
            elements.push((ai, value.trim()));
            rest = before;
        }
    }
    let id = from_elements(elements).filter(|_| rest.is_empty());
    id.unwrap_or_else(|| Err(IdError::Form(text.to_owned())))
}

/// The identifier of application identifiers with their values. `None` if they have no key.
pub(super) fn from_elements(mut elements: Vec<(&str, &str)>) -> Option<Result<Id, IdError>> {
    // The label of a pallet also names the product on the pallet, so the lowest number decides.
    elements.sort_unstable();
    let (key, value) = elements.iter().find_map(|(ai, value)| Some((key_of(ai)?, *value)))?;
    Some(match key.ai {
        "8003" | "8004" => key.identify(value, &[]),
        _ => key.identify(&value.replace(' ', ""), &elements),
    })
}

/// Parses a Digital Link. `None` for another URI.
pub(super) fn from_link(uri: &str) -> Option<Result<Id, IdError>> {
    let (scheme, rest) = uri.split('#').next()?.split_once("://")?;
    ["http", "https"].iter().find(|known| known.eq_ignore_ascii_case(scheme))?;
    let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
    let mut segments = path.split_once('/')?.1.trim_end_matches('/').rsplit('/');
    let mut qualifiers = Vec::new();
    let (key, value) = loop {
        let value = decode(segments.next()?);
        let name = segments.next()?;
        let ai = SHORT_NAMES.iter().find(|short| short.0 == name).map_or(name, |short| short.1);
        match key_of(ai) {
            Some(key) => break (key, value),
            None if is_ai(ai) => qualifiers.push((ai, value)),
            None => return None,
        }
    };
    let attributes = query.split('&').filter_map(|pair| pair.split_once('='));
    qualifiers.extend(attributes.map(|(ai, value)| (ai, decode(value))));
    let qualifiers: Vec<_> = qualifiers.iter().map(|(ai, value)| (*ai, value.as_ref())).collect();
    // A path such as `/2026/01/20260115` only resembles a Digital Link.
    match key.identify(&value, &qualifiers) {
        Ok(id) => Some(Ok(id)),
        Err(error @ IdError::CheckDigit { .. }) if value.len() > 8 => Some(Err(error)),
        Err(error) => (uri.starts_with(RESOLVER) && !is_number(&value)).then_some(Err(error)),
    }
}

/// Parses an EPC URN. `None` for another URI, and for a URN with a wrong number of digits.
pub(super) fn from_urn(uri: &str) -> Option<Id> {
    let (level, rest) = uri.strip_prefix("urn:epc:")?.split_once(':')?;
    let (scheme, rest) = rest.split_once(':')?;
    let (company, rest) = rest.split_once('.')?;
    let (reference, code) = rest.split_once('.').unwrap_or((rest, ""));
    let code = decode(code);
    let complete = |body: String| format!("{body}{}", check_digit(&body));
    // The URN has the first digit of a GTIN or SSCC after the company prefix.
    let rotated = |digits: usize| {
        let (first, rest) = reference.split_at_checked(1)?;
        Some(complete(format!("{first}{company}{rest}"))).filter(|key| key.len() == digits)
    };
    let plain = || Some(complete(format!("{company}{reference}"))).filter(|key| key.len() == 13);
    let (ai, value, qualifier) = match (level, scheme, code.as_ref()) {
        ("idpat", "sgtin", "*") => ("01", rotated(14)?, ""),
        ("id" | "idpat", "sgtin", _) => ("01", rotated(14)?, "21"),
        ("class", "lgtin", _) => ("01", rotated(14)?, "10"),
        ("id", "sscc", "") => ("00", rotated(18)?, ""),
        ("id", "sgln", _) => ("414", plain()?, "254"),
        ("id", "pgln", "") => ("417", plain()?, ""),
        ("id", "grai", _) => ("8003", format!("0{}{code}", plain()?), ""),
        ("id", "giai", _) => ("8004", format!("{company}{}", decode(rest)), ""),
        _ => return None,
    };
    key_of(ai)?.identify(&value, &[(qualifier, &code)]).ok()
}

fn key_of(ai: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.ai == ai)
}

fn is_ai(text: &str) -> bool {
    (2..=4).contains(&text.len()) && is_number(text)
}

fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn check_digit(body: &str) -> u32 {
    let digits = body.chars().rev().filter_map(|digit| digit.to_digit(10));
    let weighted = digits.zip([3, 1].into_iter().cycle());
    (10 - weighted.fold(0, |sum, (digit, weight)| (sum + digit * weight) % 10)) % 10
}
