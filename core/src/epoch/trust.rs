//! Trust anchor of a verifier: the committee of one epoch, and the committee file that stores it.
//!
//! ```text
//! data, format 1: genesis id 32 | label | is test network 1 | start time 8 | config
//! data, format 2: the same, then for each recovery: its epoch 4 | last commit 40 | config before
//! ```
//!
//! Invariant: the readable lines of an accepted file agree with its data, so people can compare
//! two files by one id. A file of format 2 omits the id of the config, which covers too little.

use alloc::{format, string::String, vec::Vec};
use core::{fmt, str::FromStr};

use super::{EpochProof, EpochProofError, Handover, NetworkConfig};
use crate::{
    address::NetworkKind,
    checkpoint::Vote,
    codec::{Decode, DecodeError, Encode, Reader, encode_text},
    commit::Certificate,
    digest::{GenesisId, Hasher},
    genesis::{Genesis, LABEL_BYTES_MAX},
    keys::Verify,
    proof::Proven,
    time::Time,
    tx::NetworkId,
};

const FORMAT_LINE: &str = "format = \"weft-committee 1\"";
/// First line of a file with replaced committees.
const RECOVERED_FORMAT_LINE: &str = "format = \"weft-committee 2\"";

/// A trusted committee. `Display` writes the committee file, and `FromStr` reads the file.
///
/// The encoding is for devices, which verify only recent state. It omits [`Self::replaced`].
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
    /// The trusted committees that recoveries have replaced, oldest first.
    pub replaced: Vec<ReplacedCommittee>,
}

/// A committee that proves the commits up to a recovery, and no later ones.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplacedCommittee {
    /// The config that was trusted before the recovery.
    pub config: NetworkConfig,
    /// The last commit before the recovery.
    pub last: Vote,
    /// The epoch that the recovery has started.
    pub recovery_epoch: u32,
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
        let from = self.config.number;
        let to = handover.config.number;
        if to > from {
            let verdict = handover.verify(&self.config.committee, self.network(), verify);
            verdict.map_err(|cause| EpochProofError::Handover { from, to, cause })?;
            self.assume(handover);
        }
        Ok(())
    }

    /// Trusts the config of `handover` without a check, as a recovery file requires.
    pub fn assume(&mut self, handover: &Handover) {
        self.config = handover.config.clone();
        self.since = handover.last.time;
    }

    /// Trusts the config of a recovery file. The committee that was trusted so far still proves
    /// the commits up to the recovery.
    pub fn recover(&mut self, handover: &Handover) {
        let config = self.config.clone();
        let last = handover.last.vote();
        let recovery_epoch = handover.config.number;
        self.replaced.push(ReplacedCommittee { config, last, recovery_epoch });
        self.assume(handover);
    }

    /// The trusted config from which signatures must lead to `certificate`.
    pub fn config_for(&self, certificate: &Certificate) -> Result<&NetworkConfig, EpochProofError> {
        let Certificate { vote, .. } = certificate;
        match self.replaced.iter().find(|one| certificate.epoch() < one.recovery_epoch) {
            None => Ok(&self.config),
            Some(one) if vote.index < one.last.index || *vote == one.last => Ok(&one.config),
            Some(one) => {
                Err(EpochProofError::Replaced { commit: vote.index, last: one.last.index })
            }
        }
    }

    /// Verifies a proof. Returns its statements, and the config under which its certificate is
    /// valid.
    pub fn verify_proof<'a>(
        &'a self,
        proof: &'a EpochProof,
        verify: &dyn Verify,
    ) -> Result<(Proven, &'a NetworkConfig), EpochProofError> {
        proof.verify(self.config_for(&proof.proof.certificate)?, self.network(), verify, None)
    }

    /// The data of the committee file.
    fn file_data(&self) -> Vec<u8> {
        let mut data = self.to_bytes();
        for ReplacedCommittee { config, last, recovery_epoch } in &self.replaced {
            data.extend_from_slice(&recovery_epoch.to_le_bytes());
            last.encode(&mut data);
            config.encode(&mut data);
        }
        data
    }

    fn from_file_data(data: &[u8]) -> Result<Self, DecodeError> {
        let reader = &mut Reader::new(data);
        let mut trust = Self::decode(reader)?;
        while reader.remaining() > 0 {
            let recovery_epoch = reader.u32()?;
            let last = Vote::decode(reader)?;
            let config = NetworkConfig::decode(reader)?;
            trust.replaced.push(ReplacedCommittee { config, last, recovery_epoch });
        }
        Ok(trust)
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
            replaced: Vec::new(),
        }
    }
}

impl fmt::Display for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# Committee of a Weft network, for `weft verify --committee`. Not secret.")?;
        let format = if self.replaced.is_empty() { FORMAT_LINE } else { RECOVERED_FORMAT_LINE };
        writeln!(f, "{format}\ngenesis = \"{}\"", self.genesis)?;
        writeln!(f, "epoch = {}\nsince = {}", self.config.number, self.since.as_millis())?;
        let data = self.file_data();
        if self.replaced.is_empty() {
            writeln!(f, "config = \"{}\"", self.config.id(self.network()))?;
        } else {
            let commits = Vec::from_iter(self.replaced.iter().map(|one| one.last.index.0));
            write!(f, "recovered_after = {commits:?}\nid = \"")?;
            write_hex(f, &Hasher::personal(b"weft.tru").chain(&data).finish())?;
        }
        f.write_str("validators = [\n")?;
        self.config.committee.nodes().iter().try_for_each(|node| writeln!(f, "  \"{node}\","))?;
        f.write_str("]\ndata = \"")?;
        write_hex(f, &data)
    }
}

/// Writes the digits of a quoted value, and ends its line.
fn write_hex(f: &mut fmt::Formatter<'_>, bytes: &[u8]) -> fmt::Result {
    bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}"))?;
    f.write_str("\"\n")
}

impl FromStr for Trust {
    type Err = TrustFileError;

    fn from_str(text: &str) -> Result<Self, TrustFileError> {
        if !matches!(content_lines(text).next(), Some(FORMAT_LINE | RECOVERED_FORMAT_LINE)) {
            return Err(TrustFileError::OtherFormat);
        }
        let trust = data(text).and_then(|bytes| Self::from_file_data(&bytes).ok());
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
            replaced: Vec::new(),
        })
    }
}
