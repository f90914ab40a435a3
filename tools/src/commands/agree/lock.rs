//! Lock of a lease: warns the parties unless the tenant can send a command to it.

use weft_sdk::commands::CommandGateway;

use crate::{devices::SignerArgs, output::Output};

/// The template whose device is a lock.
const LEASE: &str = "rental-deposit";

#[derive(Debug, clap::Args)]
pub(super) struct LockArgs {
    /// For a lease: URL of the gateway of the lock, which lists the commands for tenants [default:
    /// the gateway on this machine]
    #[arg(long, global = true, value_name = "URL")]
    lock_gateway: Option<String>,
}

impl LockArgs {
    /// Prints the commands for tenants of each device of a lease, or a warning.
    pub(super) async fn check(
        &self,
        template: Option<&str>,
        devices: Vec<String>,
        signer: &SignerArgs,
        output: Output,
    ) {
        for lock in devices.iter().filter(|_| template == Some(LEASE)) {
            let url = self.lock_gateway.as_deref();
            let settings = signer.target.settings().complete();
            let gateway = settings.and_then(|it| CommandGateway::select(url, &it, output.notes()));
            let marked = match gateway {
                Ok(gateway) => gateway.client().tenant_commands(lock).await.ok(),
                Err(_) => None,
            };
            output.note(&match marked.as_deref() {
                Some([]) => "warning: no command of the lock is marked for tenants, so the tenant \
                    cannot open it; its owner runs `weft command define LOCK NAME --tenants`"
                    .to_owned(),
                Some(names) => format!("tenant     can send {}", names.join(", ").escape_debug()),
                None => "warning: no gateway shows a command of the lock for tenants; name its \
                    gateway with --lock-gateway URL, or check that the lock runs `weft peer listen \
                    --tenant NAME`"
                    .to_owned(),
            });
        }
    }
}
