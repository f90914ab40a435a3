//! Trust anchor of a verifier: the committee of one epoch, and the committee file that stores it.
//!
//! ```text
//! data: genesis id 32 | label | is test network 1 | start time 8 | config
//! ```
//!
//! Invariant: the readable lines of an accepted file agree with its data, so people can compare
//! two files by the id of the config.

use alloc::{format, string::String, vec::Vec};
use core::{fmt, str::FromStr};

use super::{EpochProofError, Handover, NetworkConfig};
use crate::{
    address::NetworkKind,
    codec::{Decode, DecodeError, Encode, Reader, encode_text},
    digest::GenesisId,
    genesis::{Genesis, LABEL_BYTES_MAX},
    keys::Verify,
    time::Time,
    tx::NetworkId,
};

const FORMAT_LINE: &str = "format = \"weft-committee 1\"";

/// A trusted committee. `Display` writes the committee file, and `FromStr` reads the file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Trust {
    /// The id of the genesis.
    pub genesis: GenesisId,
    /// The name of the network.
    pub label: String,
    /// Public or test.
    pub kind: NetworkKind,
    /// The trusted config.
    pub config: NetworkConfig,
    /// Ledger time at which the epoch of the config began.
    pub since: Time,
}

/// Error in a committee file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TrustFileError {
    /// The text is another kind of file, such as a genesis file.
    #[error("no committee file: the line {FORMAT_LINE} is missing; use `weft committee save`")]
    OtherFormat,
    /// The data does not decode, or differs from the readable lines.
    #[error("the committee file is damaged or edited; write it again with `weft committee save`")]
    Damaged,
}

impl Trust {
    /// The network number in bodies and checkpoints.
    pub const fn network(&self) -> NetworkId {
        let [a, b, c, d, ..] = self.genesis.0;
        NetworkId([a, b, c, d])
    }

    /// Verifies that the trusted committee signed `handover`, then trusts its config. Ignores a
    /// handover to the trusted epoch or an earlier one.
    pub fn advance(
        &mut self,
        handover: &Handover,
        verify: &dyn Verify,
    ) -> Result<(), EpochProofError> {
        let (from, to) = (self.config.number, handover.config.number);
        if to > from {
            let verdict = handover.verify(&self.config.committee, self.network(), verify);
            verdict.map_err(|cause| EpochProofError::Handover { from, to, cause })?;
            self.assume(handover);
        }
        Ok(())
    }

    /// Trusts the config of `handover` without a check, as a recovery file requires.
    pub fn assume(&mut self, handover: &Handover) {
        (self.config, self.since) = (handover.config.clone(), handover.last.time);
    }
}

impl From<&Genesis> for Trust {
    fn from(genesis: &Genesis) -> Self {
        Self {
            genesis: genesis.id(),
            label: genesis.label.clone(),
            kind: genesis.kind,
            config: NetworkConfig::genesis(genesis),
            since: genesis.created,
        }
    }
}

impl fmt::Display for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# Committee of a Weft network, for `weft verify --committee`. Not secret.")?;
        writeln!(f, "{FORMAT_LINE}\ngenesis = \"{}\"", self.genesis)?;
        writeln!(f, "epoch = {}\nsince = {}", self.config.number, self.since.as_millis())?;
        writeln!(f, "config = \"{}\"\nvalidators = [", self.config.id(self.network()))?;
        self.config.committee.nodes().iter().try_for_each(|node| writeln!(f, "  \"{node}\","))?;
        f.write_str("]\ndata = \"")?;
        self.to_bytes().iter().try_for_each(|byte| write!(f, "{byte:02x}"))?;
        f.write_str("\"\n")
    }
}

impl FromStr for Trust {
    type Err = TrustFileError;

    fn from_str(text: &str) -> Result<Self, TrustFileError> {
        if content_lines(text).next() != Some(FORMAT_LINE) {
            return Err(TrustFileError::OtherFormat);
        }
        let trust = data(text).and_then(|bytes| Self::from_bytes(&bytes).ok());
        let agrees = |trust: &Self| content_lines(&format!("{trust}")).eq(content_lines(text));
        trust.filter(agrees).ok_or(TrustFileError::Damaged)
    }
}

fn content_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn data(text: &str) -> Option<Vec<u8>> {
    let digits = content_lines(text).last()?.strip_prefix("data = \"")?.strip_suffix('"')?;
    let byte = |pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
    digits.as_bytes().chunks(2).map(byte).collect()
}

impl Encode for Trust {
    fn encode(&self, out: &mut Vec<u8>) {
        self.genesis.encode(out);
        encode_text(&self.label, out);
        out.push(u8::from(self.kind == NetworkKind::Test));
        out.extend_from_slice(&self.since.as_millis().to_le_bytes());
        self.config.encode(out);
    }
}

impl Decode for Trust {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            genesis: GenesisId::decode(reader)?,
            label: reader.text("label", LABEL_BYTES_MAX)?.into(),
            kind: if reader.flag()? { NetworkKind::Test } else { NetworkKind::Public },
            since: Time::from_millis(reader.u64()?),
            config: NetworkConfig::decode(reader)?,
        })
    }
}
