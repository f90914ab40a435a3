//! `weft device new --company`: saves the EPCIS address and the token of a device as a context.

use std::path::Path;

use weft_client::host::NodeClient;
use weft_gateway::device::{DeviceName, Token};
use weft_sdk::{
    addresses::remembered_kind,
    files::contexts::{self, Context, Contexts, VARIABLE},
};

use super::pairing::{DEFAULT_GATEWAY, gateway_failure};
use crate::{devices::SignerArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct CompanyArgs {
    /// The device is a company for `weft trace`: implies --claim, --private and --batch, and saves
    /// its address and token as the context NAME
    #[arg(long)]
    company: bool,
    /// With --company: HTTP address of the gateway
    #[arg(long, value_name = "URL", default_value = DEFAULT_GATEWAY, requires = "company")]
    gateway: String,
}

impl CompanyArgs {
    /// The context of the company, without its token; `None` for another device.
    pub(super) fn context(
        &self,
        registry: &Path,
        name: &DeviceName,
        signer: &SignerArgs,
    ) -> Result<Option<Context>, Failure> {
        if !self.company {
            return Ok(None);
        }
        let gateway = NodeClient::new(&self.gateway)
            .map_err(|error| gateway_failure(&self.gateway, error))?;
        let (company, node) =
            (Some(format!("{}/epcis/{name}", gateway.url())), signer.target.job()?);
        if Contexts::load()?.contexts.get(name.as_str()).is_some_and(|old| old.company != company) {
            return Err(Failure::usage(format!("the context {name} already exists"))
                .next(format!("select another name, or run `weft context remove {name}`")));
        }
        let (key, devices) = (signer.key.clone(), Some(registry.to_owned()));
        let context = Context {
            node: Some(node.url),
            key,
            devices,
            ca: node.ca,
            company,
            company_token: None,
            advertise: contexts::active()?.advertise.clone(),
            network: remembered_kind(&signer.target.settings()),
        };
        Ok(context.absolute().map(Some)?)
    }
}

/// Saves and selects the context of a company.
pub(super) fn save(
    name: &DeviceName,
    context: Context,
    token: &Token,
    output: Output,
) -> Result<(), Failure> {
    let context = Context { company_token: Some(token.as_str().to_owned()), ..context };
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
