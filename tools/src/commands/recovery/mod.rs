//! `weft recovery`: the guardians of an account, and the replacement of its lost key.
//!
//! The ledger has one outcome for all refused steps. So each command checks the policy first, and
//! names the cause.

mod policy;
mod steps;

use std::path::PathBuf;

use weft_core::{
    address::Address, digest::KeyId, epoch::PROTOCOL_RECOVERY, recovery::RecoveryPolicy,
};
use weft_sdk::devices::Ledger;

use crate::{devices::SignerArgs, failure::Failure, output::Output};

/// Name of the feature in the error about an earlier protocol.
const FEATURE: &str = "recovery policies";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Name the guardians of your account; the same terms again cancel an end of the policy
    Set(policy::SetArgs),
    /// Show guardians, approvals and the pending key of an account
    Show {
        /// Address or label of the account [default: the account of the key]
        account: Option<String>,
        #[command(flatten)]
        signer: SignerArgs,
    },
    /// End the policy of your account after its delay
    End(SignerArgs),
    /// As a guardian, approve a new key for an account
    Approve {
        /// Address or label of the account
        account: String,
        /// Id of the new key, as `weft key show` prints it; confirm the id with the account holder
        new_key: KeyId,
        /// Do not ask before a step that ends the policy earlier
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        signer: SignerArgs,
    },
    /// As a guardian, withdraw your approval
    Withdraw {
        /// Address or label of the account
        account: String,
        /// Do not ask before a step that ends the policy earlier
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        signer: SignerArgs,
    },
    /// Cancel all approvals for your account
    Object(SignerArgs),
    /// Make the approved key the key of an account, after the delay; any account can post this
    Activate {
        /// Address or label of the account
        account: String,
        /// Key file with the new key. Later commands need FILE and FILE.account
        #[arg(long, value_name = "FILE")]
        to: PathBuf,
        #[command(flatten)]
        signer: SignerArgs,
    },
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let open = async |signer: &SignerArgs| {
        let session = signer.open(None, output).await?;
        session.ledger.require(FEATURE, PROTOCOL_RECOVERY)?;
        Ok::<_, Failure>(session)
    };
    match args.action {
        Action::Set(args) => policy::set(&args, open(&args.signer).await?, output).await,
        Action::Show { account, signer } => {
            let ledger = signer.read(None, output).await?;
            ledger.require(FEATURE, PROTOCOL_RECOVERY)?;
            let named = account.map(|text| ledger.address(&text));
            let account = named.transpose()?.map_or_else(|| signer.address(), Ok)?;
            policy::show(&recovery_policy(&ledger, &account).await?, &ledger, output)
        }
        Action::End(signer) => policy::end(open(&signer).await?, output).await,
        Action::Approve { account, new_key, yes, signer } => {
            steps::approve(&account, Some(new_key), yes, open(&signer).await?, output).await
        }
        Action::Withdraw { account, yes, signer } => {
            steps::approve(&account, None, yes, open(&signer).await?, output).await
        }
        Action::Object(signer) => steps::object(open(&signer).await?, output).await,
        Action::Activate { account, to, signer } => {
            steps::activate(&account, &to, open(&signer).await?, output).await
        }
    }
}

async fn recovery_policy(ledger: &Ledger, account: &Address) -> Result<RecoveryPolicy, Failure> {
    Ok(ledger.node.recovery_policy(&account.text(ledger.kind)).await?)
}
