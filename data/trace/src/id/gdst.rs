//! URNs of the seafood standard GDST, which name goods as `PREFIX.ITEM.CODE` without a GS1 key.

const PRODUCT: &str = ":product:class:";
const LOT: &str = ":product:lot:class:";
const SERIAL: &str = ":product:serial:obj:";

/// A lot or a serial, in its parts.
pub(super) struct GdstName<'a> {
    /// The URN before the kind of the goods.
    issuer: &'a str,
    /// `PREFIX.ITEM`.
    item: &'a str,
    pub(super) code: &'a str,
}

impl<'a> GdstName<'a> {
    pub(super) fn of_lot(uri: &'a str) -> Option<Self> {
        Self::parse(uri, LOT)
    }

    pub(super) fn of_serial(uri: &'a str) -> Option<Self> {
        Self::parse(uri, SERIAL)
    }

    /// The URN of the product.
    pub(super) fn product(&self) -> String {
        format!("{}{PRODUCT}{}", self.issuer, self.item)
    }

    /// The URN of a lot of the same product.
    pub(super) fn lot(&self, code: &str) -> String {
        format!("{}{LOT}{}.{code}", self.issuer, self.item)
    }

    fn parse(uri: &'a str, kind: &str) -> Option<Self> {
        let (issuer, name) = Some(uri).filter(|uri| uri.starts_with("urn:"))?.split_once(kind)?;
        let code = name.splitn(3, '.').nth(2).filter(|code| !code.is_empty())?;
        Some(Self { issuer, item: name.strip_suffix(code)?.strip_suffix('.')?, code })
    }
}
