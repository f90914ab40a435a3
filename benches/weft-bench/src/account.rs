//! Funded account of a benchmark network, which signs any payload with consecutive sequences.

use weft_api::machine_time;
use weft_cli::{failure::Failure, network::Network};
use weft_core::{
    address::Address,
    digest::BodyId,
    keys::{HostKey, Sign as _},
    tx::{AgreementCall, CallInput, ContentType, Data, Payload, SealedBody, StreamName},
    units::Sequence,
};
use weft_device::Builder;
use weft_keys::key_file::Seed;

/// An account that has not posted before.
pub(crate) struct Account {
    key: HostKey,
    builder: Builder,
    next: u64,
}

impl Account {
    /// Loads the account with the key file `name`.
    pub(crate) fn load(network: &Network, name: &str) -> Result<Self, Failure> {
        let key = Seed::load(&network.dir().join(name))?.key()?;
        let builder = Builder::new(network.genesis.network(), Address::of(key.public_key().id()));
        Ok(Self { key, builder, next: 0 })
    }

    pub(crate) const fn address(&self) -> Address {
        self.builder.issuer()
    }

    /// Signs the next body, with the current time. The first body must be final before the second
    /// is sent, because nodes learn the key from it.
    pub(crate) fn sign(&mut self, payload: Payload) -> Result<SealedBody, Failure> {
        let draft = self.builder.payload(Sequence(self.next), payload);
        let sealed = draft.and_then(|draft| draft.time(machine_time()).seal(&self.key));
        self.next += 1;
        sealed.map_err(Failure::failed)
    }

    /// Signs a reading that names no agreement.
    pub(crate) fn reading(&mut self, text: &str) -> Result<SealedBody, Failure> {
        self.sign(Payload::Data(data("bench/plain", text)))
    }

    /// Signs a payload for an agreement.
    pub(crate) fn call(
        &mut self,
        agreement: BodyId,
        fuel: u32,
        input: CallInput,
    ) -> Result<SealedBody, Failure> {
        self.sign(Payload::AgreementCall(AgreementCall { agreement, fuel, input }.into()))
    }
}

/// A reading as text.
pub(crate) fn data(stream: &str, text: &str) -> Data {
    let stream = StreamName::parse(stream).expect("benchmarks use valid stream names");
    Data { stream, content_type: ContentType::TEXT, bytes: text.to_owned().into() }
}
