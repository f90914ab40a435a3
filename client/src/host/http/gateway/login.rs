//! Gateway login: a device proves its key by a handshake, and gets a token.

use reqwest::Method;
use weft_core::{
    address::Address,
    codec::Reader,
    digest::KeyId,
    epoch::Trust,
    keys::{HostVerifier, Sign},
    time::Span,
};

use super::GatewayClient;
use crate::{
    host::ClientError,
    peer::{Credentials, FRAME_BYTES_MAX, Identity, Initiator, PeerError, Target, Verifier},
};

/// Length of the id that a gateway gives to a handshake, in bytes.
const HANDSHAKE_ID_BYTES: usize = 16;

/// User name and password of a device for MQTT, HTTP and CoAP. Has no debug output, because the
/// token is a secret.
#[derive(Clone)]
#[non_exhaustive]
pub struct GatewayLogin {
    /// Name of the device at this gateway.
    pub name: String,
    /// The token, which replaces that of an earlier login.
    pub token: String,
    /// Lifetime of the token.
    pub validity: Span,
}

/// Reason why a login failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LoginError {
    /// A request failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The gateway refused the device, or did not prove its own key.
    #[error(transparent)]
    Handshake(#[from] PeerError),
}

impl GatewayClient {
    /// Logs in as the claimed `device` of the network of `trust`. `gateway` is the address of the
    /// gateway's first key. `seed` must come from a secure random source, and must never be used
    /// again.
    pub async fn login(
        &self,
        (trust, gateway): (Trust, Address),
        (device, key): (Address, &dyn Sign),
        seed: &[u8; 32],
    ) -> Result<GatewayLogin, LoginError> {
        self.login_at((trust, gateway), gateway.first_key(), (device, key), seed).await
    }

    /// As [`Self::login`], at a gateway whose account has rotated to `gateway_key`.
    pub async fn login_at(
        &self,
        (trust, gateway): (Trust, Address),
        gateway_key: KeyId,
        (device, key): (Address, &dyn Sign),
        seed: &[u8; 32],
    ) -> Result<GatewayLogin, LoginError> {
        // No proof and no long session depends on the timer.
        let uptime = Span::from_millis(0);
        let credentials = &Credentials::default();
        let mut verifier = Verifier::new(trust, &HostVerifier, uptime);
        let target = Target::Pinned(gateway, gateway_key);
        let (mut initiator, hello) = Initiator::new(target, None, &verifier, &[], seed);
        let answer = self.exchange(Method::POST, &["login"], &hello).await?;
        let (id, answer) =
            answer.split_at_checked(HANDSHAKE_ID_BYTES).ok_or(PeerError::Discarded)?;
        let own = Identity { address: device, key, credentials };
        let finish = initiator.handle_answer(answer, own, &mut verifier, uptime)?;
        let finish = [id, &finish].concat();
        let frames = self.exchange(Method::POST, &["login", "finish"], &finish).await?;
        Ok(read_result(&mut initiator, &frames, uptime)?)
    }
}

fn read_result(
    initiator: &mut Initiator,
    frames: &[u8],
    uptime: Span,
) -> Result<GatewayLogin, PeerError> {
    let mut frames = Reader::new(frames);
    let mut session = initiator.handle_result(frames.blob("result", FRAME_BYTES_MAX)?)?;
    let message = session.open(frames.rest(), uptime)?;
    let mut reader = Reader::new(&message);
    let limit = u8::MAX.into();
    let name = reader.text("name", limit)?.into();
    let token = reader.text("token", limit)?.into();
    Ok(GatewayLogin { name, token, validity: session.validity() })
}
