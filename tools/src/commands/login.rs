//! `weft login`: gives another user or machine the owner's access to a site.

use serde_json::json;
use weft_sdk::{Client, Settings};
use weft_text::format::date;

use crate::{failure::Failure, output::Output, print::list::List, target::open_client};

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("action").required(true))]
pub(crate) struct Args {
    /// Code of `weft login --new`; saves and selects a context for all commands of the owner
    #[arg(group = "action")]
    code: Option<String>,
    /// Print a code that works once, within 15 minutes. NAME tells the login from others
    #[arg(long, group = "action", value_name = "NAME", num_args = 0..=1)]
    #[arg(default_missing_value = "")]
    new: Option<String>,
    /// Print links to the console that log one browser in, within 15 minutes
    #[arg(long, group = "action", value_name = "NAME", num_args = 0..=1)]
    #[arg(default_missing_value = "")]
    browser: Option<String>,
    /// With --new or --browser: name or IP address at which the other machine reaches the site
    #[arg(long, value_name = "NAME", conflicts_with_all = ["code", "list", "end"])]
    host: Option<String>,
    /// List the logins of the site
    #[arg(long, group = "action")]
    list: bool,
    /// End a login at once
    #[arg(long, group = "action", value_name = "NAME")]
    end: Option<String>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    if let Some(code) = &args.code {
        let saved = Client::of_gateway(Settings::default())?.internal().log_in(code).await?;
        if !saved.is_active {
            output.note("note: WEFT_CONTEXT selects another context in this terminal");
        }
        let text =
            || format!("logged in at {}; the context {} is in use", saved.url, saved.context);
        return output.show(&json!({ "context": saved.context, "url": saved.url }), text);
    }
    let client = open_client(Settings::default(), output)?;
    if let Some(name) = args.browser {
        let issued = client.internal().new_login_code(name, args.host).await?;
        output.show(&issued, || issued.links.join("\n"))?;
        output.note(&format!(
            "note: the first link is for the machine of the site, and the second for others; one \
             browser gets full access to the site and its money, as {}; open it before {}",
            issued.name,
            date(issued.until)
        ));
        return Ok(());
    }
    if let Some(name) = args.new {
        let issued = client.internal().new_login_code(name, args.host).await?;
        output.show(&issued, || issued.code.clone())?;
        output.note(&format!(
            "note: `weft login CODE` with this code gives full access to the site and its money, \
             as {}; it works once, until {}",
            issued.name,
            date(issued.until)
        ));
        return Ok(());
    }
    if let Some(name) = &args.end {
        let ended = client.internal().end_login(name).await?;
        return output.show(&ended, || format!("ended the login {name}"));
    }
    let logins = client.internal().logins().await?;
    if logins.is_empty() {
        output.note("note: no logins; only users who can read the folder of the site have access");
    }
    let mut list = List::new(["LOGIN", "SINCE"], output);
    for login in &logins {
        list.add(login, || [login.name.clone(), date(login.created)])?;
    }
    list.finish()
}
