//! `weft device new --company`: saves the EPCIS address and the token of a device as a context.

use weft_client::host::NodeClient;
use weft_gateway::device::DeviceName;
use weft_sdk::{
    addresses::remembered_kind,
    devices::registry::RegistryAccess,
    files::contexts::{self, Context, Contexts, VARIABLE},
};

use super::pairing::{gateway_failure, gateway_url};
use crate::{devices::SignerArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct CompanyArgs {
    /// The device is a company for `weft trace`: implies --claim, --private and --batch, and saves
    /// its address and token as the context NAME
    #[arg(long)]
    company: bool,
    /// With --company: HTTP address of the gateway [default: that of the registry's running
    /// gateway, or `http://127.0.0.1:4880`]
    #[arg(long, value_name = "URL", requires = "company")]
    gateway: Option<String>,
}

impl CompanyArgs {
    /// The context of the company, without its token; `None` for another device.
    pub(super) fn context(
        &self,
        registry: &RegistryAccess,
        name: &DeviceName,
        signer: &SignerArgs,
    ) -> Result<Option<Context>, Failure> {
        if !self.company {
            return Ok(None);
        }
        let url = gateway_url(self.gateway.as_deref(), registry);
        let gateway = NodeClient::new(&url).map_err(|error| gateway_failure(&url, error))?;
        let company = Some(format!("{}/epcis/{name}", gateway.url()));
        let node = signer.target.job()?;
        if Contexts::load()?.contexts.get(name.as_str()).is_some_and(|old| old.company != company) {
            return Err(Failure::usage(format!("the context {name} already exists"))
                .next(format!("select another name, or run `weft context remove {name}`")));
        }
        let key = signer.key.clone();
        let devices = Some(registry.location().to_owned());
        let context = Context {
            node: Some(node.url),
            key,
            devices,
            ca: node.ca,
            company,
            company_token: None,
            advertise: contexts::active()?.advertise.clone(),
            network: remembered_kind(&signer.target.settings()),
            operator_token: registry.remote_token().map(str::to_owned),
        };
        Ok(context.absolute().map(Some)?)
    }
}

/// Saves and selects the context of a company.
pub(super) fn save(
    name: &DeviceName,
    context: Context,
    token: &str,
    output: Output,
) -> Result<(), Failure> {
    let context = Context { company_token: Some(token.to_owned()), ..context };
    let is_active = Contexts::update(|all| {
        all.contexts.insert(name.to_string(), context);
        all.selected = Some(name.to_string());
        Ok(all.active_name() == all.selected)
    })?;
    output.note(&if is_active {
        format!("the context {name} is in use from now on")
    } else {
        format!("saved the context {name}; {VARIABLE} selects another one in this terminal")
    });
    Ok(())
}
