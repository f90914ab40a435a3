//! Sealed bodies: validates a body that the device signed itself. The gateway cannot change it.
//!
//! The checks here need no node: the network, the payload and, for a registration, the signature.
//! [`crate::signed`] has the others.

use weft_core::{
    codec::Decode as _,
    keys::{HostVerifier, Verify as _},
    tx::{NetworkId, Payload, SealedBody},
};

use super::{Decoded, FormatError};

pub(super) fn decode(payload: &[u8], network: Option<NetworkId>) -> Result<Decoded, FormatError> {
    let sealed = SealedBody::from_bytes(payload);
    check(sealed.map_err(|error| FormatError::Sealed { cause: error.to_string() })?, network)
}

/// Validates the content of a sealed body.
pub(super) fn check(
    sealed: SealedBody,
    network: Option<NetworkId>,
) -> Result<Decoded, FormatError> {
    let wrong = |cause: String| FormatError::Sealed { cause };
    let body = &sealed.body;
    if network.is_some_and(|network| network != body.network) {
        return Err(wrong(format!("it belongs to network {}, not to this one", body.network)));
    }
    if !body.payload.has_readings() && !matches!(body.payload, Payload::Transfer(_)) {
        return Err(wrong(
            "only readings and transfers are accepted; send it to a node".to_owned(),
        ));
    }
    let id = body.id();
    if let Some(key) = &sealed.seal.key {
        HostVerifier
            .verify(key, id.as_bytes(), &sealed.seal.signature)
            .map_err(|error| wrong(error.to_string()))?;
    }
    Ok(Decoded::Sealed(Box::new(sealed), id))
}

#[cfg(test)]
mod tests {
    use weft_core::{
        address::Address,
        codec::Encode as _,
        keys::{DeviceKey, Scheme, Sign as _},
        tx::ContentType,
        units::Sequence,
    };
    use weft_device::Builder;

    use super::*;

    fn sealed(sequence: u64) -> SealedBody {
        let key = DeviceKey::from_seed(Scheme::MlDsa44, &[7; 32]).unwrap();
        let builder = Builder::new(NetworkId([1; 4]), Address::of(key.public_key().id()));
        let draft = builder.reading(Sequence(sequence), "a/b", ContentType::TEXT, b"21.4");
        draft.unwrap().seal(&key).unwrap()
    }

    #[test]
    fn valid_bodies_are_accepted_unchanged_and_only_on_their_network() {
        for sequence in [0, 5] {
            let sealed = sealed(sequence);
            let id = sealed.body.id();
            for network in [None, Some(NetworkId([1; 4]))] {
                let expected = Decoded::Sealed(Box::new(sealed.clone()), id);
                assert_eq!(decode(&sealed.to_bytes(), network), Ok(expected));
            }
            let foreign = decode(&sealed.to_bytes(), Some(NetworkId([2; 4]))).unwrap_err();
            assert!(foreign.to_string().contains("network"), "{foreign}");
        }
    }

    #[test]
    fn a_registration_with_an_invalid_signature_is_refused() {
        let mut bytes = sealed(0).to_bytes();
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        assert!(decode(&bytes, None).is_err());
        assert!(decode(&bytes[..last], None).is_err());
    }
}
