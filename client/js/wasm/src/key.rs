//! Keys from the content of key files, and the addresses of their accounts.

use weft_core::{
    address::{Address, NetworkKind},
    keys::{DeviceKey, Sign as _},
    tx::NetworkId,
};
use weft_device::Builder;

use crate::{
    Answer,
    json::{Argument, hex, object},
    key_file,
};

/// Opens `key` for the account `address` on `network`.
pub(crate) fn open(signer: Argument<'_>) -> Answer<(DeviceKey, Builder)> {
    let (scheme, seed) = key_file::parse(signer.field("key").text()?.as_bytes())?;
    let key = DeviceKey::from_seed(scheme, &seed)?;
    let network = NetworkId(signer.field("network").bytes()?.as_slice().try_into()?);
    let builder = Builder::new(network, parse_address(signer.field("address").text()?)?);
    let builder = builder.signed_by(key.public_key().id());
    Ok((key, builder))
}

/// Returns the address of the key `id`, or of the `account` that has rotated to the key.
pub(crate) fn address(request: Argument<'_>) -> Answer {
    let address = match request.field("account").optional() {
        Some(account) => parse_address(account.text()?)?,
        None => Address::of(request.field("id").decode()?),
    };
    Ok(address.text(network_kind(request.field("prefix").text()?)?).into())
}

/// Returns the id of a key, its public key, and its file as text.
pub(crate) fn describe(file: &[u8]) -> Answer {
    let (scheme, seed) = key_file::parse(file).map_err(|cause| format!("not a key: {cause}"))?;
    let key = DeviceKey::from_seed(scheme, &seed)?;
    let public = key.public_key();
    let text = key_file::to_text(scheme, seed);
    Ok(object(vec![("id", hex(&public.id())), ("publicKey", hex(public)), ("text", text.into())]))
}

pub(crate) fn network_kind(prefix: &str) -> Answer<NetworkKind> {
    let kind =
        [NetworkKind::Public, NetworkKind::Test].into_iter().find(|it| it.prefix() == prefix);
    Ok(kind.ok_or_else(|| format!("unknown prefix of addresses {prefix:?}; update the client"))?)
}

/// The own account has the same key on networks of both kinds.
pub(crate) fn parse_address(text: &str) -> Answer<Address> {
    let parse = |kind| Address::parse(text, kind);
    Ok(parse(NetworkKind::Public).or_else(|_| parse(NetworkKind::Test))?)
}
