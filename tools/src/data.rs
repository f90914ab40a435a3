//! Jobs for the program `weft-data`, which contains the libraries for tables, SQL and connectors.

use std::{
    io::{self, Read as _, Write as _},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
};

use serde_json::Value;
use weft_core::{digest::BodyId, tx::StreamName};
use weft_job::{
    CREDENTIALS_FILE, Job, Remote, SealedStream, Source, Task, VERSION, parse_credentials,
};
use weft_node::config::FixedPeer;
use weft_readings::{private::resolve_endpoint, trusted};
use weft_sdk::{
    account::{address_of, default_key_file},
    devices::{
        Resolver,
        names::{default_registry, gateway_account},
    },
    files::committee_file,
    ids::IdKind,
};
use weft_sealed::access::{FLEET_DEVICE, FLEET_STREAM};
use weft_text::{files::load_file, ids::ShortId};

use crate::{
    failure::{Exit, Failure},
    output::Output,
    program,
    target::Target,
};

const PROGRAM: &str = "weft-data";

/// Maximum length of a job that waits in a pipe, in bytes: the smallest buffer of Linux and macOS.
const JOB_BYTES_MAX: usize = 16_384;

/// Replaces this process by `weft-data`. Returns only on failure.
pub(crate) fn run(task: Task, output: Output) -> Result<(), Failure> {
    let line = encode(task, output.is_json())?;
    if line.len() > JOB_BYTES_MAX {
        let cause = format!("the arguments are too long: {} bytes", line.len());
        return Err(Failure::usage(cause).next(format!("use at most {JOB_BYTES_MAX} bytes")));
    }
    let (reader, mut writer) = io::pipe().map_err(not_started)?;
    let mut write = move || writer.write_all(&line);
    if cfg!(windows) {
        // A pipe of Windows holds only 4 KiB. `weft-data` reports an incomplete job.
        thread::spawn(write);
    } else {
        write().map_err(not_started)?;
        drop(write);
    }
    let mut command = Command::new(program::find(PROGRAM));
    Err(not_started(program::replace(command.stdin(reader))))
}

/// Child process of `weft-data` with pipes. Killed when dropped.
pub(crate) struct DataProcess(pub(crate) Child);

impl DataProcess {
    pub(crate) fn start(task: Task) -> Result<Self, Failure> {
        let mut command = Command::new(program::find(PROGRAM));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = Self(command.spawn().map_err(not_started)?);
        let line = encode(task, true)?;
        process.0.stdin.iter_mut().try_for_each(|it| it.write_all(&line)).map_err(not_started)?;
        Ok(process)
    }

    /// Closes the input, waits for the end, and returns the notes or the error of the process.
    pub(crate) fn finish(&mut self) -> Result<Vec<String>, Failure> {
        drop(self.0.stdin.take());
        let mut errors = String::new();
        let read =
            self.0.stderr.iter_mut().try_for_each(|it| it.read_to_string(&mut errors).map(drop));
        let status = read.and_then(|()| self.0.wait()).map_err(not_started)?;
        if status.success() {
            let lines = errors.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            return Ok(lines.filter_map(|it| Some(it.get("note")?.as_str()?.to_owned())).collect());
        }
        let last = errors.lines().last().unwrap_or_default();
        let report: Value = serde_json::from_str(last).unwrap_or_default();
        let field = |name: &str| report.get("error")?.get(name)?.as_str();
        let exit = match status.code() {
            Some(2) => Exit::Usage,
            Some(5) => Exit::NotFound,
            _ => Exit::Failed,
        };
        let failure = match field("cause") {
            Some(cause) => Failure::new(exit, cause),
            None => Failure::failed(format!("{PROGRAM} ended with {status}: {}", errors.trim())),
        };
        Err(field("next").into_iter().fold(failure, Failure::next))
    }
}

impl Drop for DataProcess {
    fn drop(&mut self) {
        // An error means that the process has ended.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn encode(task: Task, json: bool) -> Result<Vec<u8>, Failure> {
    let job = Job { version: VERSION.to_owned(), json, task };
    let mut line = serde_json::to_vec(&job).map_err(Failure::usage)?;
    line.push(b'\n');
    Ok(line)
}

fn not_started(error: io::Error) -> Failure {
    if error.kind() != io::ErrorKind::NotFound {
        return Failure::failed(format!("cannot run {PROGRAM}: {error}"));
    }
    let cause = format!("this command needs the program {PROGRAM}, beside weft or in PATH");
    Failure::usage(cause).next(
        "run `cargo install --locked --path tools/data --features sql` in Weft's source folder",
    )
}

/// The epoch of the committee in `file`, or else of the saved one. A job on tables has no node.
pub(crate) fn trusted_epoch(file: Option<PathBuf>) -> Result<u32, Failure> {
    let Some(file) = file.or_else(committee_file::saved) else { return Ok(0) };
    Ok(trusted::load(&file)?.config.number)
}

/// Arguments for a store or a target.
#[derive(Debug, clap::Args)]
pub(crate) struct RemoteArgs {
    /// Allow connections without TLS to a store or target on another machine
    #[arg(long)]
    allow_http: bool,
    /// File of mode 0600 with lines such as AWS_SECRET_ACCESS_KEY=.. or WEFT_TARGET_PASSWORD=..
    /// [default: the variables of the environment]
    #[arg(long, value_name = "FILE")]
    credentials: Option<PathBuf>,
}

/// Arguments that select the ledger or a sealed stream.
#[derive(Debug, clap::Args)]
pub(crate) struct SourceArgs {
    /// End after the data that is final now [default: run until stopped]
    #[arg(long)]
    once: bool,
    /// Continue if the node or the gateway has deleted data that is still needed
    #[arg(long)]
    accept_gap: bool,
    /// At a site, also take its private readings; erasures at the site do not reach this copy
    #[arg(long, conflicts_with = "gateway")]
    with_private: bool,
    /// Read the fleet chunks of this gateway, in place of the ledger; the gateway prints the value
    /// at its start
    #[arg(long, value_name = "ID@HOST:PORT")]
    gateway: Option<FixedPeer>,
    /// Key file of the gateway, or of the account that has the grant [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    pub(crate) key: Option<PathBuf>,
    /// Id of a grant to read; for fleet chunks, one of the gateway for all devices
    #[arg(long, value_name = "ID", requires = "gateway")]
    grant: Option<ShortId>,
    /// Read this private stream of the gateway, in place of its fleet chunks
    #[arg(long, value_name = "STREAM", value_parser = StreamName::parse)]
    #[arg(requires_all = ["gateway", "device"])]
    private: Option<StreamName>,
    /// Name, label or address of the device of the private stream
    #[arg(long, value_name = "ADDRESS", requires = "private")]
    device: Option<String>,
}

impl RemoteArgs {
    pub(crate) fn remote(&self, url: &str, target: &Target) -> Result<Remote, Failure> {
        let authority = url.split_once("://").and_then(|(_, rest)| rest.split('/').next());
        let user = authority.and_then(|authority| authority.rsplit_once('@'));
        if user.is_some_and(|(user, _)| user.contains(':')) {
            let next = "set WEFT_TARGET_PASSWORD or AWS_SECRET_ACCESS_KEY, or use --credentials";
            let cause = "the URL contains a password, which other users of this machine can read";
            return Err(Failure::usage(cause).next(next));
        }
        let credentials = self.credentials.as_deref().map(load_credentials).transpose()?;
        Ok(Remote {
            url: url.to_owned(),
            allow_http: self.allow_http,
            ca: target.job()?.ca,
            credentials: credentials.unwrap_or_default(),
        })
    }
}

impl SourceArgs {
    /// The accounts of the gateway and the user, whose sensors a short name means first. A job
    /// needs neither.
    pub(crate) fn callers(&self) -> Vec<[u8; 32]> {
        let user = address_of(self.key.as_deref()).ok();
        let callers = gateway_account(&default_registry()).into_iter().chain(user);
        callers.map(|address| address.first_key().0).collect()
    }

    pub(crate) async fn source(&self, target: &Target) -> Result<Source, Failure> {
        let sealed = match &self.gateway {
            Some(gateway) => Some(self.sealed(gateway, target).await?),
            None => None,
        };
        Ok(Source {
            node: target.job()?,
            sealed,
            accept_gap: self.accept_gap,
            once: self.once,
            with_private: self.with_private,
            committee: committee_file::saved(),
        })
    }

    /// Whether one of the arguments is given.
    pub(crate) const fn is_used(&self) -> bool {
        self.once || self.accept_gap || self.with_private || self.gateway.is_some()
    }

    async fn sealed(&self, gateway: &FixedPeer, target: &Target) -> Result<SealedStream, Failure> {
        let node = target.client()?;
        let grant: Option<BodyId> = IdKind::Grant.resolve_some(self.grant.as_ref(), &node).await?;
        let device = match &self.device {
            Some(text) => {
                Resolver::connect(&node, self.key.as_deref()).await?.account(text).await?
            }
            None => FLEET_DEVICE,
        };
        let key = self.key.clone().map_or_else(default_key_file, Ok)?;
        let account = address_of(Some(&key))?;
        let endpoint = resolve_endpoint(gateway).await?;
        Ok(SealedStream {
            endpoint: endpoint.id.0,
            address: endpoint.address,
            stream: self.private.as_ref().map_or(FLEET_STREAM, StreamName::as_str).to_owned(),
            device: device.first_key().0,
            grant: grant.map(|grant| grant.0),
            account: account.first_key().0,
            key,
        })
    }
}

fn load_credentials(file: &Path) -> Result<Vec<(String, String)>, Failure> {
    #[cfg(unix)]
    if file.metadata().is_ok_and(|it| std::os::unix::fs::MetadataExt::mode(&it) & 0o077 != 0) {
        let file = file.display();
        return Err(Failure::usage(format!("other users can read the credentials in {file}"))
            .next(format!("chmod 600 {file}")));
    }
    let mut variables = load_file(file, "a file of credentials", parse_credentials)?;
    // A pipe can be read only once.
    let path = file.to_str().filter(|_| file.is_file());
    variables.extend(path.map(|path| (CREDENTIALS_FILE.to_owned(), path.to_owned())));
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spellings_of_credentials_give_the_same_variables() {
        let expected = vec![("AWS_SECRET_ACCESS_KEY".to_owned(), "a=b".to_owned())];
        for text in [
            "AWS_SECRET_ACCESS_KEY=a=b",
            "\u{feff}# key\r\nexport AWS_SECRET_ACCESS_KEY=\"a=b\"\r\n",
            "[default]\naws_secret_access_key = a=b\n\n",
        ] {
            assert_eq!(parse_credentials(text), Ok(expected.clone()), "{text}");
        }
        assert_eq!(parse_credentials("secret"), Err("line 1 is not NAME=VALUE".to_owned()));
        assert!(parse_credentials("[a]\nx=1\n[b]\nx=2").is_err());
    }
}
