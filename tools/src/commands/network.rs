//! `weft network`: shows and changes protocol version, parameters and governors.

use clap::value_parser;
use weft_api::network::NetworkInfo;
use weft_core::{
    address::{Address, NetworkKind},
    epoch::{ConfigChange, Governors, NetworkConfig, NodePolicy, PROTOCOL_NEWEST},
    keys::Scheme,
    params::{RoundTime, WORK_BITS_MAX},
    units::Amount,
};
use weft_sdk::{
    Error, addresses,
    network::{UPGRADE_STEP, fetch_started},
};
use weft_site::governance::{NetworkView, Sites, obstacles::too_old};
use weft_text::labels;

use crate::{
    failure::{Exit, Failure},
    governance::{ProposalArgs, ProposalResult, overview},
    output::Output,
    target::Target,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the proposals that lack approvals; `weft committee approve` approves one
    Proposals,
    /// Propose the newest protocol version that a quorum of the validators supports
    Upgrade(ProposalArgs),
    /// Propose another value of a parameter, or other governors
    Set {
        #[command(subcommand)]
        setting: NetworkSetting,
        #[command(flatten)]
        proposal: ProposalArgs,
    },
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let node = args.target.client()?;
    match args.action {
        None => overview::show_parameters(node, output).await,
        Some(Action::Proposals) => overview::show_proposals(node, output).await,
        Some(Action::Upgrade(proposal)) => {
            let info = fetch_started(&node).await?;
            let supported = info.validators.iter().filter_map(|one| one.newest_protocol).max();
            if info.config.protocol == PROTOCOL_NEWEST && supported <= Some(PROTOCOL_NEWEST) {
                return ProposalResult::show_needless(&info, output);
            }
            proposal.run(node, output, async |view| upgrade(&view.info, &view.sites)).await
        }
        Some(Action::Set { setting, proposal }) => {
            let change = async |view: &NetworkView| {
                setting.change(view.base(), view.info.config.decoded(), view.kind)
            };
            proposal.run(node, output, change).await
        }
    }
}

/// The change to the newest protocol that a quorum supports.
fn upgrade(info: &NetworkInfo, sites: &Sites) -> Result<ConfigChange, Failure> {
    let has_quorum = |protocol: &u16| {
        let able = info.validators.iter().filter(|one| one.newest_protocol >= Some(*protocol));
        able.map(|one| one.weight).sum::<u64>() >= info.config.quorum
    };
    let in_force = info.config.protocol;
    match info.validators.iter().filter_map(|one| one.newest_protocol).filter(has_quorum).max() {
        Some(newest) if newest > in_force => Ok(ConfigChange::Protocol(newest)),
        _ => {
            let cause = format!("protocol {in_force} is in force, and no quorum has a newer one");
            let causes = [vec![cause], too_old(info, in_force.saturating_add(1), sites)].concat();
            Err(Failure::new(Exit::Refused, causes.join("; "))
                .next("install a newer weft on the validators, and restart them one by one"))
        }
    }
}

#[derive(Debug, clap::Subcommand)]
#[command(rename_all = "snake_case")]
enum NetworkSetting {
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
        /// Approvals that a proposal needs [default: more than half of the accounts, or the number
        /// that you set before]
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
    /// The change that applies this setting and keeps all others of `base`. `in_force` is the
    /// current config.
    fn change(
        self,
        base: &NetworkConfig,
        in_force: &NetworkConfig,
        kind: NetworkKind,
    ) -> Result<ConfigChange, Failure> {
        let mut params = base.params.clone();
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
                let governors = governors(&accounts, required, &base.governors, kind)?;
                return Ok(ConfigChange::Governors(governors));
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
    if !in_force.rules().round_time {
        let cause = format!("round_ms needs protocol 3, but {} is in force", in_force.protocol);
        return Err(Failure::new(Exit::Refused, cause).next(UPGRADE_STEP));
    }
    Ok(time)
}

fn require_devices(field: &str, in_force: &NetworkConfig) -> Result<(), Failure> {
    if in_force.rules().members {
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
    present: &Governors,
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
    let required = match required {
        Some(required) => required,
        None => kept_threshold(present, accounts.len())?,
    };
    Ok(Governors::Accounts { required, accounts })
}

/// The approvals that `count` governors need if the user names no number. A majority stays a
/// majority. Another number does not say what it should be for another count.
fn kept_threshold(present: &Governors, count: usize) -> Result<u8, Failure> {
    let majority = |count: usize| u8::try_from(count / 2 + 1).unwrap_or(u8::MAX);
    let Governors::Accounts { required, accounts } = present else { return Ok(majority(count)) };
    let before = accounts.len();
    if before == count {
        return Ok(*required);
    }
    if *required == majority(before) {
        return Ok(majority(count));
    }
    Err(Failure::usage(format!("a proposal needs {required} of {before} governors so far"))
        .next(format!("state how many of {count} it needs with --required")))
}

#[cfg(test)]
mod tests {
    use weft_core::digest::KeyId;

    use super::*;

    #[test]
    fn new_governors_keep_the_threshold_that_the_command_does_not_name() {
        let of = |required, count: u8| Governors::Accounts {
            required,
            accounts: Vec::from_iter((0..count).map(|byte| Address::of(KeyId([byte; 32])))),
        };
        assert_eq!(kept_threshold(&Governors::Validators, 4).unwrap(), 3);
        for required in 1..=5 {
            assert_eq!(kept_threshold(&of(required, 5), 5).unwrap(), required);
            let for_seven = kept_threshold(&of(required, 5), 7).ok();
            assert_eq!(for_seven, (required == 3).then_some(4));
        }
    }
}
