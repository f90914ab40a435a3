//! `weft stamp`: sets up the hourly time stamps of a site, shows their state, and saves one.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::Subcommand;
use data_encoding::BASE64;
use jiff::tz::TimeZone;
use serde_json::json;
use weft_api::{machine_time, time_text};
use weft_site_api::{
    SiteClient,
    stamps::{ExportedStamp, NewAuthority, StampStatus},
};
use weft_text::format::quote;

use crate::{failure::Failure, output::Output, site::open_site};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Get a stamp from this authority now, and then each hour
    Use {
        /// Address of a service for RFC 3161, such as `https://tsa.example.com/tsr`
        url: String,
        /// Refuse answers that are not signed under this root certificate, in PEM [default: the
        /// present one]
        #[arg(long, value_name = "FILE")]
        certificate: Option<PathBuf>,
    },
    /// Get a stamp at once, such as before a report that ends today
    Now,
    /// Request no further stamps; the stored ones stay
    Stop,
    /// Save a stamp as FILE, and the stamped data as FILE.data, for `openssl ts -verify`
    Save {
        /// New file for the token, in DER
        file: PathBuf,
        /// Save the first stamp from this time on, in UTC [default: the newest stamp]
        #[arg(long, value_name = "TIME")]
        since: Option<String>,
    },
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let site = open_site(output)?;
    let status: StampStatus = match args.action {
        None => site.get(&["stamps"]).await?,
        Some(Action::Use { url, certificate }) => {
            let certificates = certificate.as_deref().map(read_pem).transpose()?;
            site.post(&["stamp-authority"], &NewAuthority { url, certificates }).await?
        }
        Some(Action::Now) => site.post(&["stamps"], &json!({})).await?,
        Some(Action::Stop) => site.delete(&["stamp-authority"], &[]).await?,
        Some(Action::Save { file, since }) => return save(&site, &file, since, output).await,
    };
    output.show(&status, || {
        let authority = match &status.authority {
            Some(authority) => format!("{authority}, each hour"),
            None => "none; name one with `weft stamp use URL`".to_owned(),
        };
        let newest = status.newest.as_ref().map_or("none".to_owned(), |stamp| stamp.summary());
        format!("authority  {authority}\nnewest     {newest}")
    })?;
    status.warning.iter().for_each(|warning| output.note(&format!("warning: {warning}")));
    Ok(())
}

async fn save(
    site: &SiteClient,
    file: &Path,
    since: Option<String>,
    output: Output,
) -> Result<(), Failure> {
    let since = since.map(|text| time_text::parse_past(&text, machine_time(), &TimeZone::UTC));
    let since = since.transpose().map_err(|error| Failure::usage(error).during("--since"))?;
    let data_file = file.with_added_extension("data");
    if let Some(present) = [file, &data_file].into_iter().find(|path| path.exists()) {
        let cause = format!("{} exists", present.display());
        return Err(Failure::usage(cause).next("select another name"));
    }
    let query = since.map(|time| ("since", time.as_millis().to_string()));
    let exported: ExportedStamp = site.get_with(&["stamps", "token"], query.as_slice()).await?;
    for (path, text) in [(file, &exported.token), (&data_file, &exported.data)] {
        let bytes = BASE64.decode(text.as_bytes()).map_err(Failure::failed)?;
        fs::write(path, bytes).map_err(|error| {
            Failure::failed(format!("cannot write {}: {error}", path.display()))
                .next("select a writable folder")
        })?;
    }
    let stamp = &exported.stamp;
    output.show(&json!({ "stamp": stamp, "token": file, "data": data_file }), || {
        format!(
            "saved   {}\nverify  openssl ts -verify -token_in -in {} -data {} -attime {} \
             -CAfile ROOT.pem",
            stamp.summary(),
            quote(file.display()),
            quote(data_file.display()),
            stamp.time / 1_000
        )
    })
}

fn read_pem(path: &Path) -> Result<String, Failure> {
    weft_durable::read_text(path).map_err(|error| {
        Failure::usage(format!("cannot read {}: {error}", path.display()))
            .next("give the root certificate of the authority in PEM")
    })
}
