//! `weft network set`: translates a parameter or the governors into a config change.

use clap::value_parser;
use weft_core::{
    address::{Address, NetworkKind},
    epoch::{
        ConfigChange, Governors, NetworkConfig, NodePolicy, PROTOCOL_DEVICES, PROTOCOL_ROUND_TIME,
    },
    keys::Scheme,
    params::{Params, RoundTime, WORK_BITS_MAX},
    units::Amount,
};
use weft_sdk::{Error, addresses, files::labels, network::UPGRADE_STEP};

use crate::failure::{Exit, Failure};

#[derive(Debug, clap::Subcommand)]
#[command(rename_all = "snake_case")]
pub(super) enum NetworkSetting {
    /// Set the proof of work for a small transaction
    WorkBits {
        /// Trailing zero bits, at most 16; each bit doubles the work
        #[arg(value_parser = value_parser!(u8).range(..=i64::from(WORK_BITS_MAX)))]
        bits: u8,
    },
    /// Set the allowed signature schemes; accounts with another scheme cannot post any more
    Schemes {
        /// Names such as ml-dsa-44 and ml-dsa-65
        #[arg(required = true, value_delimiter = ',')]
        schemes: Vec<Scheme>,
    },
    /// Set the minimum amount that opens an account or a channel
    Dust {
        /// Amount in base units
        amount: u64,
    },
    /// Set the interval of snapshots
    SnapshotEvery {
        /// Number of commits of 50 ms; a multiple of 16
        commits: u32,
    },
    /// Set the pause of a round while transactions wait
    RoundMs {
        /// 5 to 50 ms, or the word `auto` for the default of the committee's size
        millis: String,
    },
    /// Set the accounts that approve proposals
    Governors {
        /// Up to 16 addresses or labels, or the word `validators`
        #[arg(required = true, value_delimiter = ',')]
        accounts: Vec<String>,
        /// Approvals that a proposal needs [default: more than half of the accounts]
        #[arg(long, value_name = "COUNT")]
        required: Option<u8>,
    },
    /// Admit only the members of an organisation and their devices
    Members {
        /// Address or label of the organisation, or the word `all` for every account
        organisation: String,
    },
    /// Select the nodes that may connect
    Nodes {
        /// `members` admits validators, configured peers and nodes with a membership
        #[arg(value_parser = ["all", "members"])]
        policy: String,
    },
}

impl NetworkSetting {
    /// The change that applies this setting and keeps all other `params`. `in_force` is the
    /// current config.
    pub(super) fn change(
        self,
        params: &Params,
        in_force: &NetworkConfig,
        kind: NetworkKind,
    ) -> Result<ConfigChange, Failure> {
        let mut params = params.clone();
        match self {
            Self::WorkBits { bits } => params.work_bits = bits,
            Self::Schemes { mut schemes } => {
                schemes.sort_unstable();
                schemes.dedup();
                params.schemes = schemes;
            }
            Self::Dust { amount } => params.dust = Amount(amount),
            Self::SnapshotEvery { commits } => {
                params.snapshot_every = commits;
                params.check().map_err(|error| {
                    Failure::usage(format!("invalid value {commits}: {error}"))
                        .next("propose an allowed value, such as 256")
                })?;
            }
            Self::RoundMs { millis } => {
                return round_time(&millis, in_force).map(ConfigChange::RoundTime);
            }
            Self::Governors { accounts, required } => {
                return governors(&accounts, required, kind).map(ConfigChange::Governors);
            }
            Self::Members { organisation } => {
                return members(&organisation, in_force, kind).map(ConfigChange::Members);
            }
            Self::Nodes { policy } => {
                require_devices("nodes", in_force)?;
                let policy = if policy == "all" { NodePolicy::All } else { NodePolicy::Members };
                return Ok(ConfigChange::Nodes(policy));
            }
        }
        Ok(ConfigChange::Params(params))
    }
}

fn round_time(text: &str, in_force: &NetworkConfig) -> Result<Option<RoundTime>, Failure> {
    let digits = text.strip_suffix("ms").unwrap_or(text).trim();
    let time = digits.parse().ok().and_then(RoundTime::from_millis);
    if time.is_none() && !text.eq_ignore_ascii_case("auto") {
        let cause = format!("invalid round_ms {text:?}: allowed is 5 to 50");
        return Err(Failure::usage(cause).next("propose a whole number of ms, or `auto`"));
    }
    if in_force.protocol < PROTOCOL_ROUND_TIME {
        let cause = format!("round_ms needs protocol 3, but {} is in force", in_force.protocol);
        return Err(Failure::new(Exit::Refused, cause).next(UPGRADE_STEP));
    }
    Ok(time)
}

fn require_devices(field: &str, in_force: &NetworkConfig) -> Result<(), Failure> {
    if in_force.protocol >= PROTOCOL_DEVICES {
        return Ok(());
    }
    let cause = format!("{field} needs protocol 4, but {} is in force", in_force.protocol);
    Err(Failure::usage(cause).next(UPGRADE_STEP))
}

fn members(
    text: &str,
    in_force: &NetworkConfig,
    kind: NetworkKind,
) -> Result<Option<Address>, Failure> {
    require_devices("members", in_force)?;
    if text == "all" {
        return Ok(None);
    }
    Ok(Some(addresses::parse(&labels::resolve(text)?, kind, |error| {
        Error::usage(format!("invalid organisation {text:?}: {error}"))
            .next("write an address, a label, or `all`")
    })?))
}

fn governors(
    names: &[String],
    required: Option<u8>,
    kind: NetworkKind,
) -> Result<Governors, Failure> {
    if names == ["validators"] {
        return required.map_or(Ok(Governors::Validators), |count| {
            let cause = format!("--required is {count}, but validators always decide by quorum");
            Err(Failure::usage(cause).next("omit --required, or list accounts"))
        });
    }
    let mut accounts = Vec::new();
    for name in names {
        let invalid = |cause: String| {
            Error::usage(format!("invalid governor {name:?}: {cause}"))
                .next("list each address or label once, or write `validators`")
        };
        let account =
            addresses::parse(&labels::resolve(name)?, kind, |error| invalid(error.to_string()))?;
        if accounts.contains(&account) {
            return Err(invalid("the account is listed twice".to_owned()).into());
        }
        accounts.push(account);
    }
    accounts.sort_unstable();
    let majority = u8::try_from(accounts.len() / 2 + 1).unwrap_or(u8::MAX);
    Ok(Governors::Accounts { required: required.unwrap_or(majority), accounts })
}
