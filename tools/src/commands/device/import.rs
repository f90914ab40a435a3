//! `weft device import`: adds the devices of a CSV file to a site.
//!
//! Invariants: the whole list is checked before the first change. A token is in the token file
//! before the site learns it, so a repeat after any failure continues with the same tokens.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
};

use serde_json::json;
use weft_api::content::foreign;
use weft_core::units::Amount;
use weft_import::{
    device_list::{self, DeviceRow},
    options::{FormatOptions, LayoutOptions},
    table::Sheet,
    text::TextFile,
};
use weft_registry::{DeviceName, Token, check_shown_name};
use weft_sdk::{Client, Error, ErrorKind, NewDevice};
use weft_text::{
    files::{beside, replace_private_file},
    format::grouped,
};

use super::entry::{InputArgs, QuotaArgs};
use crate::{devices::site_list::DeviceImport, failure::Failure, output::Output};

/// Maximum size of a list and of a token file, in bytes: 100,000 devices with long names.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// Lines with a problem that an error lists.
const PROBLEMS_MAX: usize = 50;

const TOKEN_COLUMNS: [&str; 2] = ["name", "token"];

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// CSV file with the column `name`, and if you like `shown name`; one row per device
    list: PathBuf,
    /// File that gets the tokens, and that only you can read; a repeat continues with it [default:
    /// LIST-tokens.csv beside the list]
    #[arg(long, value_name = "FILE")]
    tokens: Option<PathBuf>,
    /// Check the list, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Put the readings on the ledger, where each node has them for good
    #[arg(long)]
    public: bool,
    /// Batch readings: post up to 256 readings of a stream, or those of ten seconds, as one
    /// transaction
    #[arg(long)]
    batch: bool,
    /// Extend the earlier sales, tokens and shares whose patterns match a device to it
    #[arg(long)]
    inherit: bool,
    #[command(flatten)]
    quota: QuotaArgs,
    #[command(flatten)]
    input: InputArgs,
    #[command(flatten)]
    layout: LayoutOptions,
}

/// A valid row of the list.
struct Item {
    name: DeviceName,
    token: Token,
    shown_name: Option<String>,
}

/// The tokens of all runs with one file, in their order. No run removes one.
struct TokenFile {
    path: PathBuf,
    rows: Vec<(DeviceName, Token)>,
    /// The number of rows on disk.
    stored: usize,
}

/// Keeps a second run from replacing the tokens of this one, until the drop.
struct TokenLock {
    path: PathBuf,
    _file: File,
}

/// The causes of the lines that cannot be added.
type Problems = BTreeMap<u64, String>;

pub(super) async fn run(client: &Client, args: Args, output: Output) -> Result<(), Failure> {
    let mut settings = NewDevice::default();
    settings.public = args.public;
    settings.batch = args.batch;
    settings.quota = args.quota.change().applied_to(settings.quota);
    settings.input = args.input.into_settings();
    let mut list = DeviceImport::new(client.internal().require_site()?, settings, output.notes());
    if args.inherit {
        list.require_owner().await?;
    }
    let rows = read_list(&args.list, &args.layout.to_options(), output)
        .map_err(|failure| failure.during(args.list.display()))?;
    let path = args.tokens.clone().unwrap_or_else(|| default_token_file(&args.list));
    // A rename would replace a link or a device.
    if path == Path::new("-") || path.symlink_metadata().is_ok_and(|found| !found.is_file()) {
        let cause = format!("{} is no regular file", path.display());
        return Err(Failure::usage(cause).next("select a new file with --tokens"));
    }
    let _lock = if args.dry_run { None } else { Some(TokenLock::take(&path)?) };
    let mut tokens = TokenFile::open(path)?;
    let mut problems = Problems::new();
    let (items, lines) = tokens.assign(&rows, &mut problems)?;
    let total = items.len();
    for Item { name, token, shown_name } in items {
        list.push(name, token, shown_name);
    }
    let check = list.check().await?;
    for problem in &check.problems {
        let line = lines.get(&problem.name).copied().unwrap_or_default();
        problems.insert(line, format!("{}: {}", problem.name, problem.cause));
    }
    refuse(&args.list, &problems)?;
    if let Some(limit) = check.limit {
        let cause = format!("nothing was changed: {limit}");
        return Err(Error::new(ErrorKind::Refused, cause).into());
    }
    let new = check.new;
    let present = total - new;
    let bonds = grouped(Amount(check.bonds.parse().unwrap_or_default()));
    if args.dry_run {
        let value = json!({ "new": new, "present": present, "bonds": check.bonds });
        return output.show(&value, || {
            format!("the list is valid: {new} new, whose bonds lock {bonds}; {present} present")
        });
    }
    tokens.store()?;
    let file = tokens.path.display().to_string();
    let add = async {
        let withheld = list.add().await?;
        if args.inherit { list.inherit().await } else { Ok(withheld) }
    };
    let withheld = add.await.map_err(|failure| {
        let step = failure.next_step().map(|step| format!("{step}; then ")).unwrap_or_default();
        failure.next(format!("{step}repeat the command, which continues with the tokens in {file}"))
    })?;
    let value = json!({ "added": new, "present": present, "bonds": check.bonds, "tokens": file });
    let privacy = if args.public { "public" } else { "private" };
    output.show(&value, || {
        let mut lines =
            vec![format!("added   {new}, {privacy}; this run has locked {bonds} as bonds")];
        if present > 0 {
            lines.push(format!("present {present}, from an earlier run; their settings stay"));
        }
        lines.push(format!("tokens  {file}  (the only copy; each name is also the MQTT user)"));
        lines.join("\n")
    })?;
    if !withheld.is_empty() {
        let rights = Vec::from_iter(withheld.iter().map(|it| foreign::line(it))).join(", and ");
        output.note(&match args.inherit {
            true => format!("note: the devices are now open to {rights}"),
            false => format!(
                "note: devices of the list are left out of {rights}; the owner can change that by \
                 repeating the command with --inherit"
            ),
        });
    }
    Ok(())
}

fn read_list(
    path: &Path,
    options: &FormatOptions,
    output: Output,
) -> Result<Vec<DeviceRow>, Failure> {
    let (file, note) = TextFile::open(open(path)?, options.encoding)?;
    note.iter().for_each(|note| output.note(&format!("{}: {note}", path.display())));
    let (rows, ignored) = device_list::read(&file, options)?;
    if rows.is_empty() {
        return Err(Failure::usage("the list has no device").next("write one row for each"));
    }
    if !ignored.is_empty() {
        output.note(&format!("note: these columns have no effect: {:?}", ignored.join(", ")));
    }
    Ok(rows)
}

fn open(path: &Path) -> Result<File, Failure> {
    let unreadable = |error: io::Error| Failure::usage(format!("cannot read it: {error}"));
    let found = fs::metadata(path).map_err(unreadable)?;
    if !found.is_file() || found.len() > FILE_BYTES_MAX {
        return Err(
            Failure::usage("it is no regular file of up to 64 MiB").next("select a CSV file")
        );
    }
    File::open(path).map_err(unreadable)
}

fn default_token_file(list: &Path) -> PathBuf {
    beside(&list.with_extension(""), "-tokens.csv")
}

fn refuse(list: &Path, problems: &Problems) -> Result<(), Failure> {
    if problems.is_empty() {
        return Ok(());
    }
    let lines = problems.iter().take(PROBLEMS_MAX);
    let mut listed =
        String::from_iter(lines.map(|(line, cause)| format!("\n  line {line}: {cause}")));
    if problems.len() > PROBLEMS_MAX {
        listed += &format!("\n  and {} more", problems.len() - PROBLEMS_MAX);
    }
    Err(Failure::usage(format!(
        "nothing was changed, because {} has errors:{listed}",
        list.display()
    ))
    .next("correct these lines, and repeat the command"))
}

impl TokenFile {
    fn open(path: PathBuf) -> Result<Self, Failure> {
        let mut rows = Vec::new();
        // A file that cannot be examined must not count as missing.
        if path.try_exists().unwrap_or(true) {
            rows = read_tokens(&path).map_err(|failure| {
                let cause = format!("{} is no token file of an earlier run", path.display());
                failure.during(cause).next("select a new file with --tokens")
            })?;
        }
        Ok(Self { path, stored: rows.len(), rows })
    }

    /// Gives each valid row its stored token, or a new one. Also returns the line of each name.
    fn assign(
        &mut self,
        rows: &[DeviceRow],
        problems: &mut Problems,
    ) -> Result<(Vec<Item>, BTreeMap<DeviceName, u64>), Failure> {
        let known = BTreeMap::from_iter(self.rows.iter().cloned());
        let listed = BTreeSet::from_iter(rows.iter().map(|row| row.name.as_str()));
        let mut lines = BTreeMap::new();
        let mut items = Vec::new();
        for row in rows {
            let (name, shown_name) = match check_row(row, &listed, &lines) {
                Ok(checked) => checked,
                Err(cause) => {
                    problems.insert(row.line, cause);
                    continue;
                }
            };
            let token = known.get(&name).cloned().or_else(Token::generate);
            let token = token.ok_or_else(|| Failure::failed("the system has no random source"))?;
            if !known.contains_key(&name) {
                self.rows.push((name.clone(), token.clone()));
            }
            lines.insert(name.clone(), row.line);
            items.push(Item { name, token, shown_name });
        }
        Ok((items, lines))
    }

    /// Names and tokens contain no separator and no quote.
    fn store(&self) -> Result<(), Failure> {
        if self.rows.len() == self.stored {
            return Ok(());
        }
        let rows = self.rows.iter().map(|(name, token)| format!("{name},{}\n", token.as_str()));
        let text = TOKEN_COLUMNS.join(",") + "\n" + &String::from_iter(rows);
        Ok(replace_private_file(&self.path, &text)?)
    }
}

/// Returns the name and the shown name. `earlier` has the lines of the names above the row.
fn check_row(
    row: &DeviceRow,
    listed: &BTreeSet<&str>,
    earlier: &BTreeMap<DeviceName, u64>,
) -> Result<(DeviceName, Option<String>), String> {
    let name: DeviceName = match row.name.as_str() {
        "" => return Err("the name is missing".to_owned()),
        dots @ ("." | "..") => return Err(format!("no URL can name the device {dots}")),
        text => text.parse().map_err(|error| format!("{text:?}: {error}"))?,
    };
    if let Some(line) = earlier.get(&name) {
        return Err(format!("{name} is also in line {line}"));
    }
    let is_listed = |other: &DeviceName| Ok(listed.contains(other.as_str()));
    let shown_name = check_shown_name(&name, &row.shown_name, is_listed);
    Ok((name, shown_name.map_err(|error| error.to_string())?))
}

/// The file has no further column, because a replacement would lose it.
fn read_tokens(path: &Path) -> Result<Vec<(DeviceName, Token)>, Failure> {
    let (file, _) = TextFile::open(open(path)?, None)?;
    let options = FormatOptions::default();
    let sheet = Sheet::read(&file, &options, |name| TOKEN_COLUMNS.contains(&name))?;
    if !sheet.names().eq(TOKEN_COLUMNS) {
        return Err(Failure::usage("its columns are not `name,token`"));
    }
    let mut names = BTreeSet::new();
    let mut tokens = BTreeSet::new();
    let mut rows = Vec::new();
    for (line, cells) in sheet.rows() {
        let invalid = |cause: &str| Failure::usage(format!("line {line} {cause}"));
        let [name, token, ..] = cells[..] else { return Err(invalid("is incomplete")) };
        if !names.insert(name) || !tokens.insert(token) {
            return Err(invalid("repeats a name or a token"));
        }
        let name = name.parse().map_err(|_| invalid("has an invalid name"))?;
        rows.push((
            name,
            token.to_owned().try_into().map_err(|_| invalid("has an invalid token"))?,
        ));
    }
    Ok(rows)
}

impl TokenLock {
    fn take(tokens: &Path) -> Result<Self, Failure> {
        let path = beside(tokens, ".lock");
        let unwritable = |error: io::Error| {
            Failure::usage(format!("cannot write {}: {error}", tokens.display()))
                .next("select a file in a writable folder with --tokens")
        };
        let file = File::options().create(true).append(true).open(&path).map_err(unwritable)?;
        match file.try_lock() {
            Ok(()) => Ok(Self { path, _file: file }),
            Err(TryLockError::Error(error)) => Err(unwritable(error)),
            Err(TryLockError::WouldBlock) => {
                let cause = format!("another import uses {}", tokens.display());
                Err(Failure::failed(cause).next("wait for its end"))
            }
        }
    }
}

impl Drop for TokenLock {
    fn drop(&mut self) {
        // A file that stays does no harm.
        let _ = fs::remove_file(&self.path);
    }
}
