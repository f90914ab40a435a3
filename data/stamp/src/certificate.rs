//! Certificate: the name, the validity and the key usage of the signer of a token (RFC 5280).
//!
//! `rustls-webpki` checks chains, but shows none of these fields.

use std::ops::RangeInclusive;

use crate::{
    StampError,
    der::{BMP_STRING, BOOLEAN, Der, INTEGER, OCTETS, OID, SEQUENCE, SET, context},
};

/// The key usage `id-kp-timeStamping`.
pub(crate) const TIME_STAMPING: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x03\x08";

const EXTENDED_KEY_USAGE: &[u8] = b"\x55\x1d\x25";
const COMMON_NAME: &[u8] = b"\x55\x04\x03";
const ORGANIZATION: &[u8] = b"\x55\x04\x0a";

/// Length at which a name is cut, in bytes.
const NAME_BYTES_MAX: usize = 160;

#[derive(Clone, Debug)]
pub(crate) struct Certificate<'a> {
    pub(crate) der: &'a [u8],
    /// The common name and the organization of the subject. The signer can choose any text.
    pub(crate) name: String,
    /// In seconds since the Unix epoch.
    pub(crate) validity_secs: RangeInclusive<u64>,
    pub(crate) may_stamp: bool,
}

impl<'a> Certificate<'a> {
    pub(crate) fn parse(der: &'a [u8]) -> Result<Self, StampError> {
        let mut fields = Der::only(der, SEQUENCE)?.enter(SEQUENCE)?;
        let _version = fields.optional(context(0))?;
        let _serial = fields.take(INTEGER)?;
        let _algorithm = fields.take(SEQUENCE)?;
        let _issuer = fields.take(SEQUENCE)?;
        let mut validity = fields.enter(SEQUENCE)?;
        let validity_secs = validity.time()? / 1_000..=validity.time()? / 1_000;
        let name = name(fields.enter(SEQUENCE)?)?;
        let _key = fields.take(SEQUENCE)?;
        let may_stamp = match fields.optional(context(3))? {
            Some(extensions) => may_stamp(Der::only(extensions.content, SEQUENCE)?)?,
            None => false,
        };
        Ok(Self { der, name, validity_secs, may_stamp })
    }
}

/// RFC 3161 permits no second usage. A key that also serves TLS could be led to sign other data.
fn may_stamp(extensions: Der<'_>) -> Result<bool, StampError> {
    let Some(mut extension) = extensions.find(EXTENDED_KEY_USAGE)? else { return Ok(false) };
    let _is_critical = extension.optional(BOOLEAN)?;
    let mut usages = Der::only(extension.take(OCTETS)?, SEQUENCE)?;
    Ok(usages.take(OID)? == TIME_STAMPING && usages.is_empty())
}

fn name(subject: Der<'_>) -> Result<String, StampError> {
    let mut name = match (part(subject, COMMON_NAME)?, part(subject, ORGANIZATION)?) {
        (Some(common), Some(organization)) if !common.contains(&organization) => {
            format!("{common}, {organization}")
        }
        (common, organization) => common.or(organization).unwrap_or_else(|| "no name".to_owned()),
    };
    name.truncate(name.floor_char_boundary(NAME_BYTES_MAX));
    Ok(name)
}

fn part(mut subject: Der<'_>, oid: &[u8]) -> Result<Option<String>, StampError> {
    while !subject.is_empty() {
        let Some(mut found) = subject.enter(SET)?.find(oid)? else { continue };
        let text = found.any()?;
        if text.tag != BMP_STRING {
            return Ok(Some(String::from_utf8_lossy(text.content).into_owned()));
        }
        let units = text.content.as_chunks().0.iter().map(|unit| u16::from_be_bytes(*unit));
        return Ok(Some(String::from_utf16_lossy(&Vec::from_iter(units))));
    }
    Ok(None)
}
