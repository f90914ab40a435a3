//! `weft login`: gives another user or machine access to a site, with a role.

use std::{fs, path::Path};

use data_encoding::HEXLOWER;
use serde_json::json;
use weft_sdk::{
    Client, Error, Settings,
    account::default_key_file,
    files::contexts::{Context, Contexts},
};
use weft_site_api::{
    SiteClient,
    api::{CodeRequest, IssuedCode, ListedLogin, LoginRequest, NewLogin},
    code::SiteCode,
    credentials::{CredentialKind, EndedCredential, LoginRole},
};
use weft_text::{files::replace_file, format::date};

use crate::{
    failure::Failure, output::Output, print::list::List, site::parse_name, target::open_client,
};

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("action").required(true))]
pub(crate) struct Args {
    /// Code of `weft login --new`; saves and selects a context for all commands
    #[arg(group = "action")]
    code: Option<String>,
    /// Print a code that works once, within 15 minutes. A login with a NAME needs --role
    #[arg(long, group = "action", value_name = "NAME")]
    new: Option<Option<String>>,
    /// Print links to the console that log one browser in, within 15 minutes
    #[arg(long, group = "action", value_name = "NAME")]
    browser: Option<Option<String>>,
    /// With --new or --browser: viewer (readings, alarms, reports), operator (also commands,
    /// devices and alarm rules) or owner (also money, shares and logins) [default: owner, but
    /// only without a NAME]
    #[arg(long, conflicts_with_all = ["code", "list", "end"])]
    role: Option<String>,
    /// With --new or --browser: name or IP address at which the other machine reaches the site
    #[arg(long, value_name = "NAME", conflicts_with_all = ["code", "list", "end"])]
    host: Option<String>,
    /// List the logins of the site
    #[arg(long, group = "action")]
    list: bool,
    /// End a login at once, with the logins, codes, links and tokens that it has created
    #[arg(long, group = "action", value_name = "NAME")]
    end: Option<String>,
    /// With --end: keep what the login has created
    #[arg(long, conflicts_with_all = ["code", "list", "new", "browser"])]
    keep: bool,
    /// With --end: also replace the device tokens that the login has created, and print new ones
    #[arg(long, conflicts_with_all = ["code", "list", "new", "browser", "keep"])]
    replace_tokens: bool,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    if let Some(code) = &args.code {
        return log_in(code, output).await;
    }
    let client = open_client(Settings::default(), output)?;
    let site = client.internal().require_site()?;
    let role = args.role.as_deref();
    if let Some(name) = args.browser {
        let issued = new_code(&site, name, args.host, role, output).await?;
        output.show(&issued, || issued.links.join("\n"))?;
        output.note(&format!(
            "note: the first link is for the machine of the site, and the second for others; one \
             browser gets {}, as {}; open it before {}",
            issued.role.rights(),
            issued.name,
            date(issued.until)
        ));
        return Ok(());
    }
    if let Some(name) = args.new {
        let issued = new_code(&site, name, args.host, role, output).await?;
        output.show(&issued, || issued.code.clone())?;
        if let Some(note) = issued.port_note() {
            output.note(&note);
        }
        output.note(&format!(
            "note: `weft login CODE` with this code gives {}, as {}; it works once, \
             until {}",
            issued.role.rights(),
            issued.name,
            date(issued.until)
        ));
        return Ok(());
    }
    if let Some(name) = &args.end {
        let query = args.keep.then(|| ("keep", true.to_string()));
        let mut ended: EndedCredential =
            site.delete(&["logins", &parse_name(name)?], query.as_slice()).await?;
        let mut replaced = Ok(());
        if args.replace_tokens {
            replaced = replace_tokens(&client, &mut ended).await;
        }
        // No failure may hide a token that is in force already.
        output.show(&ended, || ended.summary(&format!("the login {name}")))?;
        ended.notes().iter().for_each(|note| output.note(note));
        return Ok(replaced?);
    }
    let logins: Vec<ListedLogin> = site.get(&["logins"]).await?;
    if logins.is_empty() {
        output.note("note: no logins; `weft credentials` lists codes, links and tokens too");
    }
    let mut list = List::new(["LOGIN", "SINCE", "ROLE"], output);
    for login in &logins {
        list.add(login, || [login.name.clone(), date(login.created), login.role.to_string()])?;
    }
    list.finish()
}

/// Uses a login code, and saves and selects the context of its site.
async fn log_in(code: &str, output: Output) -> Result<(), Failure> {
    let code: SiteCode = code.parse()?;
    if code.network.is_some() {
        return Err(Failure::usage("this is the ticket of a partner, and no login code")
            .next("start your own site with `weft up --join TICKET`"));
    }
    // Before the code is used up.
    let folder = default_key_file()?.with_file_name("authorities");
    fs::create_dir_all(&folder).map_err(|error| Error::failed(error).during(folder.display()))?;
    Contexts::load()?;

    let reached = code.reach().await?;
    let request = LoginRequest { secret: code.secret_text() };
    let login: NewLogin = reached.site.post(&["logins"], &request).await?;
    let id = HEXLOWER.encode(code.authority.split_at(8).0);
    let ca = folder.join(format!("{id}.pem"));
    replace_file(&ca, &reached.authority)?;
    let url = reached.site.url().to_owned();
    let network = reached.client.clone().with_token(&login.token).site_node().kind().await.ok();
    let context = Context { ca: Some(ca.clone()), network, ..Context::of_site(&url, &login.token) };
    let site = parse_name(&login.site)?;
    let (name, is_active) = Contexts::update(|all| {
        let name = free_name(all, site, &ca, &id);
        all.contexts.insert(name.clone(), context);
        all.selected = Some(name.clone());
        Ok((name, all.active_name() == all.selected))
    })?;
    if !is_active {
        output.note("note: WEFT_CONTEXT selects another context in this terminal");
    }
    let role = login.role;
    output.show(&json!({ "context": name, "url": url, "role": role }), || {
        format!("logged in at {url} as {role}; the context {name} is in use")
    })
}

/// The name of the site, unless a context of something else has that name.
fn free_name(all: &Contexts, site: String, ca: &Path, id: &str) -> String {
    let is_taken = all.contexts.get(&site).is_some_and(|old| old.ca.as_deref() != Some(ca));
    if is_taken { format!("{site}-{id:.4}") } else { site }
}

/// Without a `name`, the site chooses one.
async fn new_code(
    site: &SiteClient,
    name: Option<String>,
    host: Option<String>,
    role: Option<&str>,
    output: Output,
) -> Result<IssuedCode, Error> {
    // The warning precedes the code, because nothing changes until somebody uses it.
    if let Some(name) = &name
        && site.get::<Vec<ListedLogin>>(&["logins"]).await?.iter().any(|it| it.name == *name)
    {
        output.note(&format!(
            "warning: once this code is used, the present login {name} ends with the logins, links \
             and tokens that it has created; to keep it, make a code with another name"
        ));
    }
    let role = Some(select_role(name.is_some(), role)?);
    let name = name.unwrap_or_default();
    let request = CodeRequest { name, host, role, ..CodeRequest::default() };
    site.post(&["login-codes"], &request).await
}

/// A login without a name is for the owner's own browser or user. Any other can be for staff.
fn select_role(is_named: bool, role: Option<&str>) -> Result<LoginRole, Error> {
    match role {
        Some(role) => role.parse().map_err(Error::usage),
        None if is_named => {
            let roles = LoginRole::ALL.map(|role| format!("--role {role} ({})", role.rights()));
            Err(Error::usage("a login with a name needs a role")
                .next(format!("add {}", roles.join(" or "))))
        }
        None => Ok(LoginRole::Owner),
    }
}

/// Replaces the device tokens that an ended login has created. `ended` gets each new token,
/// also if another one fails.
async fn replace_tokens(client: &Client, ended: &mut EndedCredential) -> Result<(), Error> {
    let mut result = Ok(());
    for device in ended.kept.iter().filter(|it| it.kind == CredentialKind::Device) {
        match client.replace_device_token(&device.name).await {
            Ok(token) => ended.replaced.push(token),
            Err(error) => result = Err(error.during(format!("the token of {}", device.name))),
        }
    }
    result
}
