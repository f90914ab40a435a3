//! Files of `weft peer`: the credentials of a device, and a delegation token with its parent.
//!
//! ```text
//! credentials:  "weft.crd" | 1 | address 32 | committee | handovers | proof | proofs of Grants
//! token:        "weft.tok" | 1 | token | proof of the parent
//! ```
//!
//! Neither file is secret. The credentials contain the trusted committee, so only the device may
//! write them.

use std::{fs::File, io::Read as _, path::Path};

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    device::{Device, Grant},
    epoch::{Handover, Trust},
    keys::HostVerifier,
    object::{Object, ObjectKey},
    state_proof::StateProof,
    time::{Span, Time},
};
use weft_device::peer::{Credentials, DelegationToken, Verifier};

use crate::failure::{Exit, Failure};

const CREDENTIALS_HEADER: [u8; 9] = *b"weft.crd\x01";
const TOKEN_HEADER: [u8; 9] = *b"weft.tok\x01";
/// Bytes of a file that are read: all proofs and handovers with 100 validators take 260 MB.
const FILE_BYTES_MAX: u64 = 512 << 20;
/// Maximum number of proofs of Grants in the credentials. `refresh` reports further Grants.
pub(crate) const GRANTS_MAX: usize = 1_024;

pub(crate) struct CredentialsFile {
    pub(crate) address: Address,
    /// The committee before the first handover.
    pub(crate) trust: Trust,
    /// The last handovers, for peers that missed them.
    pub(crate) handovers: Vec<Handover>,
    /// The proof of the own Device, or of an account that is no Device.
    pub(crate) device: StateProof,
    pub(crate) grants: Vec<StateProof>,
}

pub(crate) struct TokenFile {
    pub(crate) token: DelegationToken,
    /// The proof that the giver had, so that the receiver needs no node at first.
    pub(crate) parent: StateProof,
}

impl CredentialsFile {
    /// Reads the credentials of `address`.
    pub(crate) fn load(file: &Path, address: &Address) -> Result<Self, Failure> {
        let loaded: Self = load(file, "a file of credentials").map_err(|failure| {
            failure.next("select the file with --credentials, or write it with `weft peer refresh`")
        })?;
        if loaded.address != *address {
            let owner = loaded.address.text(loaded.trust.kind);
            let cause = format!("{} belongs to another device: {owner}", file.display());
            return Err(Failure::usage(cause).next("select matching --key and --credentials"));
        }
        Ok(loaded)
    }

    /// A verifier at the newest committee and the time of the own proof, with its timer at zero.
    pub(crate) fn verifier(&self) -> Result<Verifier, Failure> {
        let invalid = |cause: String| {
            Failure::new(Exit::NotProven, format!("invalid credentials: {cause}"))
                .next("run `weft peer refresh --committee FILE`")
        };
        let mut verifier = Verifier::new(self.trust.clone(), &HostVerifier, Span::default());
        for handover in &self.handovers {
            let advanced = verifier.advance(handover, Span::default());
            advanced.map_err(|error| invalid(error.to_string()))?;
        }
        let proven = verifier.verify(&self.device, Span::default());
        proven.map_err(|error| invalid(error.to_string()))?;
        Ok(verifier)
    }

    /// The credentials without Grants and tokens.
    pub(crate) fn credentials(&self) -> Credentials {
        let mut credentials = Credentials::default();
        credentials.handovers.clone_from(&self.handovers);
        credentials.device = Some(self.device.clone());
        credentials
    }

    /// The own Device, unless the account is none, and the time of its proof.
    pub(crate) fn own_state(&self) -> Result<(Option<Device>, Time), Failure> {
        let invalid = |cause: String| Failure::new(Exit::NotProven, cause);
        let state = self.verifier()?.verify(&self.device, Span::default());
        let state = state.map_err(|error| invalid(error.to_string()))?;
        let device = state.device(&self.address).cloned();
        if device.is_none() && state.object(&ObjectKey::account(&self.address)).is_none() {
            return Err(invalid("it shows another device".to_owned()));
        }
        Ok((device, state.time))
    }

    /// Each Grant of the file with its proof.
    pub(crate) fn proved_grants(&self) -> Result<Vec<(&Grant, &StateProof)>, Failure> {
        let mut verifier = self.verifier()?;
        let verify = |proof| Some((verifier.verify(proof, Span::default()).ok()?, proof));
        let grants = self.grants.iter().filter_map(verify).flat_map(|(state, proof)| {
            state.objects().filter_map(move |object| match object {
                Object::Grant(grant) => Some((&**grant, proof)),
                _ => None,
            })
        });
        Ok(grants.collect())
    }
}

impl TokenFile {
    pub(crate) fn load(file: &Path) -> Result<Self, Failure> {
        load(file, "a delegation token")
            .map_err(|failure| failure.next("select a file of `weft peer delegate`"))
    }
}

fn load<T: Decode>(file: &Path, kind: &str) -> Result<T, Failure> {
    let name = file.display();
    let mut bytes = Vec::new();
    let read = File::open(file).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?;
    T::from_bytes(&bytes).map_err(|error| Failure::usage(format!("{name} is not {kind}: {error}")))
}

fn expect_header(reader: &mut Reader<'_>, header: [u8; 9]) -> Result<(), DecodeError> {
    let rule = "starts with its magic and version 1";
    let is_expected = reader.array() == Ok(header);
    is_expected.then_some(()).ok_or(DecodeError::NotCanonical { field: "file", rule })
}

impl Encode for CredentialsFile {
    fn encode(&self, out: &mut Vec<u8>) {
        CREDENTIALS_HEADER.encode(out);
        self.address.encode(out);
        self.trust.encode(out);
        encode_list(&self.handovers, out);
        self.device.encode(out);
        encode_list(&self.grants, out);
    }
}

impl Decode for CredentialsFile {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        expect_header(reader, CREDENTIALS_HEADER)?;
        Ok(Self {
            address: Address::decode(reader)?,
            trust: Trust::decode(reader)?,
            handovers: reader.list("handovers", Credentials::HANDOVERS_MAX)?,
            device: StateProof::decode(reader)?,
            grants: reader.list("proofs of grants", GRANTS_MAX)?,
        })
    }
}

impl Encode for TokenFile {
    fn encode(&self, out: &mut Vec<u8>) {
        TOKEN_HEADER.encode(out);
        self.token.encode(out);
        self.parent.encode(out);
    }
}

impl Decode for TokenFile {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        expect_header(reader, TOKEN_HEADER)?;
        Ok(Self { token: DelegationToken::decode(reader)?, parent: StateProof::decode(reader)? })
    }
}
