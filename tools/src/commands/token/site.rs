//! `weft token` at a site, whose API manages the tokens from any machine with a login.

use std::path::Path;

use serde_json::json;
use weft_node::tokens::Scope;
use weft_sdk::{Client, Settings, site::finder};
use weft_site_api::{
    SiteClient,
    api::{IssuedToken, ListedToken},
};

use super::{
    Action, COLUMNS, DEV_FOLDER, NO_TOKENS, NewToken, NodeSelection, expiry, read_text, row,
    show_removed, until_text,
};
use crate::{failure::Failure, output::Output, print::list::List, target::open_client};

/// The client of the user's site, unless the command is meant for the folders of nodes.
pub(super) fn select(nodes: &NodeSelection, output: Output) -> Option<Client> {
    if !nodes.is_empty() {
        return None;
    }
    let client = open_client(Settings::default(), output).ok()?;
    let is_for_site = client.internal().site().is_some()
        || (!Path::new(DEV_FOLDER).exists() && finder::unusable_site().is_some());
    is_for_site.then_some(client)
}

pub(super) async fn run(action: &Action, client: &Client, output: Output) -> Result<(), Failure> {
    let site = client.internal().require_site()?;
    match action {
        Action::New(new) => create(new, &site, output).await,
        Action::List(_) => list(&site, output).await,
        Action::Remove { name, .. } => {
            site.delete::<()>(&["tokens", &name.to_string()], &[]).await?;
            show_removed(name, 1, output)
        }
    }
}

async fn create(new: &NewToken, site: &SiteClient, output: Output) -> Result<(), Failure> {
    let name = new.name.to_string();
    let until = new.until.as_deref().map(expiry).transpose()?;
    let scope = Scope { read: new.read.clone(), all: new.all, until };
    let status = site.status().await?;
    let request =
        ListedToken { name: name.clone(), all: new.read.is_empty(), read: new.read.clone(), until };
    let IssuedToken { token } = site.post(&["tokens"], &request).await?;
    let value = json!({ "name": name, "token": token, "read": scope.read, "all": scope.all,
        "until": until, "files": [], "hosts": status.hosts, "ports": status.ports });
    output.show(&value, || {
        let host = &status.sensor_host;
        let public = status.public_url.iter().map(|url| format!("\npublic  {url}, for HTTP"));
        let ports = status.ports;
        format!(
            "token   {token}  (shown only once)\n\
             reads   {}, also private readings, as soon as they arrive\n\
             until   {}\n\
             MQTT    {host}, port {} or {} with TLS; the token is the password\n\
             HTTP    {host}, port {} or {} with TLS: /query as InfluxDB 1, and /v1/series{}",
            read_text(&scope),
            until_text(&scope),
            ports.mqtt,
            ports.mqtts,
            ports.http,
            ports.https,
            String::from_iter(public),
        )
    })
}

async fn list(site: &SiteClient, output: Output) -> Result<(), Failure> {
    let tokens: Vec<ListedToken> = site.get(&["tokens"]).await?;
    if tokens.is_empty() {
        output.note(NO_TOKENS);
    }
    let mut list = List::new(COLUMNS, output);
    for token in tokens {
        let scope = Scope { read: token.read, all: token.all, until: token.until };
        let (value, cells) = row(&token.name, &scope, 1, 1);
        list.add(&value, || cells)?;
    }
    list.finish()
}
