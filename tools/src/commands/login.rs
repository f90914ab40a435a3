//! `weft login`: gives another user or machine access to a site, with a role.

use serde_json::json;
use weft_sdk::{Client, Settings};
use weft_text::format::date;

use crate::{failure::Failure, output::Output, print::list::List, target::open_client};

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
        let saved = Client::of_gateway(Settings::default())?.internal().log_in(code).await?;
        if !saved.is_active {
            output.note("note: WEFT_CONTEXT selects another context in this terminal");
        }
        let value = json!({ "context": saved.context, "url": saved.url, "role": saved.role });
        return output.show(&value, || {
            let context = &saved.context;
            format!("logged in at {} as {}; the context {context} is in use", saved.url, saved.role)
        });
    }
    let client = open_client(Settings::default(), output)?;
    let role = args.role.as_deref();
    if let Some(name) = args.browser {
        warn_of_replacement(&client, name.as_deref(), output).await?;
        let issued = client.internal().new_login_code(name, args.host, role).await?;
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
        warn_of_replacement(&client, name.as_deref(), output).await?;
        let issued = client.internal().new_login_code(name, args.host, role).await?;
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
        let mut ended = client.internal().end_login(name, args.keep).await?;
        let mut replaced = Ok(());
        if args.replace_tokens {
            replaced = client.internal().replace_tokens(&mut ended).await;
        }
        // No failure may hide a token that is in force already.
        output.show(&ended, || ended.summary(&format!("the login {name}")))?;
        ended.notes().iter().for_each(|note| output.note(note));
        return Ok(replaced?);
    }
    let logins = client.internal().logins().await?;
    if logins.is_empty() {
        output.note("note: no logins; `weft credentials` lists codes, links and tokens too");
    }
    let mut list = List::new(["LOGIN", "SINCE", "ROLE"], output);
    for login in &logins {
        list.add(login, || [login.name.clone(), date(login.created), login.role.to_string()])?;
    }
    list.finish()
}

/// Says so before the code exists, because nothing changes until somebody uses it.
async fn warn_of_replacement(
    client: &Client,
    name: Option<&str>,
    output: Output,
) -> Result<(), Failure> {
    if let Some(name) = name
        && client.internal().logins().await?.iter().any(|it| it.name == name)
    {
        output.note(&format!(
            "warning: once this code is used, the present login {name} ends with the logins, links \
             and tokens that it has created; to keep it, make a code with another name"
        ));
    }
    Ok(())
}
