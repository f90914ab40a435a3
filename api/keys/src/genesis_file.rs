//! Genesis files: the TOML form of a genesis, to be read and passed on by people.
//!
//! ```text
//! label = "harbour-dev"
//! kind = "test"
//! created_ms = 1700000000000
//! id = "the id of all this"
//!
//! [params]
//! work_bits = 12
//! schemes = ["ml-dsa-44", "ml-dsa-65"]
//! dust = 1000
//! snapshot_every = 256
//!
//! [[validators]]
//! scheme = "ml-dsa-44"
//! key = "all its bytes in hexadecimal digits"
//! weight = 1
//!
//! [[accounts]]
//! address = "tweft1.."
//! amount = 1000000
//!
//! #:protocol 7
//! ```
//! Invariant: a file that loads defines the network that its `id` names. An edited copy is
//! therefore detected at the first start, not when all peers refuse to connect.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::{Deserialize, Serialize};
use weft_core::{
    address::{Address, NetworkKind},
    committee::{Committee, Validator},
    digest::GenesisId,
    epoch::PROTOCOL_GENESIS,
    genesis::{Genesis, LABEL_BYTES_MAX},
    keys::{PublicKey, Scheme},
    params::Params,
    time::Time,
    units::Amount,
};

use crate::key_file::create_new;

/// Maximum size of a genesis file, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Begins the line with the start protocol. It is a comment: older programs refuse unknown keys.
const PROTOCOL_LINE: &str = "#:protocol ";

/// Reason why a genesis file cannot be used. The operator can fix it.
#[derive(Debug, thiserror::Error)]
pub enum GenesisFileError {
    /// The file cannot be read.
    #[error("cannot read the genesis {path}: {cause}")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        cause: io::Error,
    },
    /// The file cannot be created.
    #[error("cannot create the genesis {path}: {cause}")]
    Unwritable {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        cause: io::Error,
    },
    /// The content is not a genesis.
    #[error("{path} is not a valid genesis: {cause}")]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The reason.
        cause: String,
    },
    /// The file was edited after its creation.
    #[error("{path} defines network {actual}, but its id is {expected}; use an unchanged copy")]
    Changed {
        /// The file.
        path: PathBuf,
        /// The id in the file.
        expected: GenesisId,
        /// The id of the content.
        actual: GenesisId,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    label: String,
    kind: NetworkKind,
    created_ms: u64,
    id: String,
    params: ParamFields,
    validators: Vec<ValidatorFields>,
    #[serde(default)]
    accounts: Vec<AccountFields>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ParamFields {
    work_bits: u8,
    schemes: Vec<String>,
    dust: u64,
    snapshot_every: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ValidatorFields {
    scheme: String,
    key: String,
    weight: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct AccountFields {
    address: String,
    amount: u64,
}

/// Reads a genesis file.
pub fn load(path: &Path) -> Result<Genesis, GenesisFileError> {
    load_with_protocol(path).map(|(genesis, _)| genesis)
}

/// Reads a genesis file with its start protocol, to which the validators upgrade epoch 0.
pub fn load_with_protocol(path: &Path) -> Result<(Genesis, u16), GenesisFileError> {
    let unreadable = |cause| GenesisFileError::Unreadable { path: path.into(), cause };
    let malformed = |cause: String| GenesisFileError::Malformed { path: path.into(), cause };
    let length = fs::metadata(path).map_err(unreadable)?.len();
    if length > FILE_BYTES_MAX {
        return Err(malformed(format!("at most {FILE_BYTES_MAX} bytes, actual {length}")));
    }
    let text = weft_durable::read_text(path).map_err(unreadable)?;
    let fields: Fields = toml::from_str(&text).map_err(|error| malformed(error.to_string()))?;
    let expected: GenesisId =
        fields.id.parse().map_err(|error| malformed(format!("id: {error}")))?;
    let genesis = fields.into_genesis().map_err(malformed)?;
    let actual = genesis.id();
    if actual == expected {
        let line = text.lines().find_map(|line| line.trim().strip_prefix(PROTOCOL_LINE));
        let protocol = line.map_or(Ok(PROTOCOL_GENESIS), |number| number.trim().parse());
        return Ok((genesis, protocol.map_err(|error| malformed(format!("protocol: {error}")))?));
    }
    Err(GenesisFileError::Changed { path: path.into(), expected, actual })
}

/// Creates a genesis file with a start protocol. Never overwrites a file.
pub fn store(genesis: &Genesis, protocol: u16, path: &Path) -> Result<(), GenesisFileError> {
    let mut text = to_toml(genesis);
    if protocol > PROTOCOL_GENESIS {
        text +=
            &format!("\n# The validators upgrade a new network to:\n{PROTOCOL_LINE}{protocol}\n");
    }
    create_new(path, text.as_bytes(), 0o644)
        .map_err(|cause| GenesisFileError::Unwritable { path: path.into(), cause })
}

/// Encodes a genesis as the text of its file.
pub fn to_toml(genesis: &Genesis) -> String {
    let schemes = genesis.params.schemes.iter().map(|scheme| scheme.name().to_owned()).collect();
    let accounts = genesis.accounts.iter().map(|(address, amount)| AccountFields {
        address: address.text(genesis.kind),
        amount: amount.0,
    });
    let fields = Fields {
        label: genesis.label.clone(),
        kind: genesis.kind,
        created_ms: genesis.created.as_millis(),
        id: genesis.id().to_string(),
        params: ParamFields {
            work_bits: genesis.params.work_bits,
            schemes,
            dust: genesis.params.dust.0,
            snapshot_every: genesis.params.snapshot_every,
        },
        validators: genesis.committee.validators().iter().map(validator_fields).collect(),
        accounts: accounts.collect(),
    };
    toml::to_string(&fields).expect("texts and numbers below 2^63 are TOML")
}

fn validator_fields(validator: &Validator) -> ValidatorFields {
    ValidatorFields {
        scheme: validator.key.scheme().name().to_owned(),
        key: HEXLOWER.encode(validator.key.as_bytes()),
        weight: validator.weight,
    }
}

impl ValidatorFields {
    fn into_validator(self) -> Result<Validator, String> {
        let scheme: Scheme = self.scheme.parse().map_err(|error| format!("validator: {error}"))?;
        let bytes = HEXLOWER_PERMISSIVE.decode(self.key.as_bytes());
        let bytes = bytes.map_err(|error| format!("validator: hexadecimal key: {error}"))?;
        let key = PublicKey::new(scheme, bytes.into()).map_err(|error| error.to_string())?;
        Ok(Validator { key, weight: self.weight })
    }
}

impl Fields {
    fn into_genesis(self) -> Result<Genesis, String> {
        if self.label.len() > LABEL_BYTES_MAX {
            let actual = self.label.len();
            return Err(format!("label: at most {LABEL_BYTES_MAX} bytes, actual {actual}"));
        }
        let schemes = self.params.schemes.iter().map(|name| name.parse::<Scheme>());
        let schemes = schemes.collect::<Result<_, _>>().map_err(|error| error.to_string())?;
        let dust = Amount(self.params.dust);
        let ParamFields { work_bits, snapshot_every, .. } = self.params;
        let params = Params { work_bits, schemes, dust, snapshot_every };
        let validators = self.validators.into_iter().map(ValidatorFields::into_validator);
        let committee = Committee::new(validators.collect::<Result<_, _>>()?)
            .map_err(|error| error.to_string())?;
        let account = |fields: AccountFields| {
            let address = Address::parse(&fields.address, self.kind);
            let address = address.map_err(|error| format!("{}: {error}", fields.address))?;
            Ok::<_, String>((address, Amount(fields.amount)))
        };
        let accounts = self.accounts.into_iter().map(account).collect::<Result<_, _>>()?;
        let created = Time::from_millis(self.created_ms);
        let genesis =
            Genesis { label: self.label, kind: self.kind, created, params, committee, accounts };
        genesis.check().map_err(|error| error.to_string())?;
        Ok(genesis)
    }
}

#[cfg(test)]
mod tests {
    use weft_core::digest::KeyId;

    use super::*;

    fn genesis() -> Genesis {
        Genesis {
            created: Time::from_millis(1_700_000_000_000),
            accounts: vec![(Address::of(KeyId([6; 32])), Amount(7))],
            ..Genesis::without_finality("harbour", Params::dev())
        }
    }

    #[test]
    fn reads_what_it_wrote() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("genesis.toml");
        store(&genesis(), PROTOCOL_GENESIS, &path).unwrap();
        assert_eq!(load(&path).unwrap(), genesis());
        assert!(store(&genesis(), PROTOCOL_GENESIS, &path).is_err(), "never overwrites");
    }

    #[test]
    fn refuses_a_changed_or_impossible_file() {
        let dir = tempfile::tempdir().unwrap();
        let text = to_toml(&genesis());
        for (name, from, to, part) in [
            ("bits", "work_bits = 12", "work_bits = 13", "defines network"),
            ("label", "harbour", "Harbour", "defines network"),
            ("limit", "work_bits = 12", "work_bits = 17", "at most 16"),
            ("scheme", "ml-dsa-65", "rsa", "unknown signature scheme"),
            ("order", "[\"ml-dsa-44\", \"ml-dsa-65\"]", "[]", "at least one"),
            ("key", "work_bits", "bits", "unknown field"),
            ("weight", "weight = 1", "weight = 0", "above zero"),
            ("digits", "key = \"00", "key = \"0x", "hexadecimal"),
            ("amount", "amount = 7", "amount = 8", "defines network"),
        ] {
            assert!(text.contains(from), "{text}");
            let path = dir.path().join(name);
            fs::write(&path, text.replace(from, to)).unwrap();
            let error = load(&path).unwrap_err().to_string();
            assert!(error.contains(part), "{name}: {error}");
        }
    }
}
