//! `weft network`: shows and changes protocol version, parameters and governors.

mod setting;

use weft_client::host::network::NetworkInfo;
use weft_core::epoch::{ConfigChange, PROTOCOL_NEWEST};
use weft_sdk::network::fetch_started;

use self::setting::NetworkSetting;
use crate::{
    failure::{Exit, Failure},
    governance::{GovernorSession, ProposalArgs, ProposalResult, obstacles::too_old, overview},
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
        None => overview::show(&node, overview::parameters, output).await,
        Some(Action::Proposals) => overview::show_proposals(&node, output).await,
        Some(Action::Upgrade(proposal)) => {
            let info = fetch_started(&node).await?;
            let supported = info.validators.iter().filter_map(|one| one.newest_protocol).max();
            if info.config.protocol == PROTOCOL_NEWEST && supported <= Some(PROTOCOL_NEWEST) {
                return ProposalResult::show_needless(&info, output);
            }
            proposal.run(node, output, async |session| upgrade(&session.info)).await
        }
        Some(Action::Set { setting, proposal }) => {
            let change = async |session: &GovernorSession| {
                setting.change(&session.base().params, session.info.config.decoded(), session.kind)
            };
            proposal.run(node, output, change).await
        }
    }
}

/// The change to the newest protocol that a quorum supports.
fn upgrade(info: &NetworkInfo) -> Result<ConfigChange, Failure> {
    let has_quorum = |protocol: &u16| {
        let able = info.validators.iter().filter(|one| one.newest_protocol >= Some(*protocol));
        able.map(|one| one.weight).sum::<u64>() >= info.config.quorum
    };
    let in_force = info.config.protocol;
    match info.validators.iter().filter_map(|one| one.newest_protocol).filter(has_quorum).max() {
        Some(newest) if newest > in_force => Ok(ConfigChange::Protocol(newest)),
        _ => {
            let cause = format!("protocol {in_force} is in force, and no quorum has a newer one");
            let causes = [vec![cause], too_old(info, in_force.saturating_add(1))].concat();
            Err(Failure::new(Exit::Refused, causes.join("; "))
                .next("install a newer weft on the validators, and restart them one by one"))
        }
    }
}
