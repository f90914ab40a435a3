//! `weft peer connect`: authenticates to a device, and sends one command or read.

use std::path::PathBuf;

use serde_json::json;
use weft_api::commands::{Command, EXPIRY_MAX};
use weft_core::device::{Actions, Scope};
use weft_device::peer::{Policy, Request, Session};
use weft_text::{
    format::{span, text_or_hex},
    labels::labelled,
};

use super::{HandshakeArgs, mdns};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    peers::{
        files::TokenFile,
        frames::{Reply, RequestId},
        request::{self, Caller, parse_name},
        uri,
    },
    target::Target,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The other device: weft:ADDRESS@HOST:PORT, or weft:ADDRESS to ask a node for the endpoint in
    /// its stream `contact`
    peer: String,
    /// For weft:ADDRESS, search the local network instead of asking a node
    #[arg(long)]
    mdns: bool,
    /// Send the command with this name [default: only authenticate]
    #[arg(long, value_name = "NAME", value_parser = parse_name, group = "request")]
    command: Option<Scope>,
    /// Read the value with this name
    #[arg(long, value_name = "NAME", value_parser = parse_name, group = "request")]
    read: Option<Scope>,
    /// Data of the request, up to 64 KiB
    #[arg(long, value_name = "TEXT", requires = "request", allow_hyphen_values = true)]
    data: Option<String>,
    /// An own id of the command. A repeat with this id returns the first reply, and runs nothing
    #[arg(long, requires = "command")]
    id: Option<String>,
    /// Use this file of `weft peer delegate` instead of the own grants
    #[arg(long, value_name = "FILE", requires = "request")]
    delegation: Option<PathBuf>,
    #[command(flatten)]
    handshake: HandshakeArgs,
    #[command(flatten)]
    target: Target,
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let file = args.handshake.device.load()?;
    let local = args.handshake.local_peer(&file, Policy::default())?;
    let (request, input) = args.request()?;
    let (address, endpoints) = uri::parse(&args.peer, file.trust.kind)?;
    let peer = address.text(file.trust.kind);
    let sockets = match endpoints {
        Some(endpoints) => uri::resolve(endpoints).await?,
        None if args.mdns => mdns::search(&peer).await?,
        None => uri::contact(&args.target.client()?, &peer).await?,
    };
    let token = args.delegation.as_deref().map(TokenFile::load).transpose()?;
    let caller = Caller { local: &local, file: &file, token };

    let mut connection = caller.dial(&sockets, address, request).await?;
    let validity = connection.session().validity().as_millis();
    let reply = match connection.session().request() {
        Some(_) => request::exchange(&mut connection, &input).await.map(Some),
        None => Ok(None),
    };
    connection.close().await;
    let reply = reply?.map(|reply| output_of(reply, output)).transpose()?;
    let (text, hex) = reply.as_deref().map(text_or_hex).unwrap_or_default();
    let value = json!({ "peer": peer, "validity_ms": validity, "text": text, "data": hex });
    match reply {
        Some(bytes) if !output.is_json() => output.bytes(&bytes),
        _ => output
            .show(&value, || format!("verified   {}, for {}", labelled(&peer), span(validity))),
    }
}

impl Args {
    /// Returns the request, if there is one, and its input.
    fn request(&self) -> Result<(Option<Request>, Vec<u8>), Failure> {
        let data = self.data.as_deref().unwrap_or_default().as_bytes();
        let header = self.id.as_ref().map_or(0, |_| RequestId::BYTES_MAX);
        if header + data.len() > Session::MESSAGE_BYTES_MAX {
            let cause = format!("--data has {} bytes, above the limit of 64 KiB", data.len());
            return Err(Failure::usage(cause).next("send the data in several commands"));
        }
        if let (Some(name), Some(id)) = (&self.command, &self.id) {
            Command::default().with_id(id).check().map_err(Failure::usage)?;
            let expires_ms = EXPIRY_MAX.as_millis().try_into().unwrap_or(u32::MAX);
            let input = RequestId { id: id.clone(), expires_ms }.prepend(data);
            return Ok((Some(request::with_id(name)?), input));
        }
        let asked = [(Actions::COMMAND, self.command.clone()), (Actions::READ, self.read.clone())];
        let request =
            asked.into_iter().find_map(|(action, name)| Some(Request { action, name: name? }));
        Ok((request, data.to_vec()))
    }
}

/// Returns the output of the peer's program.
fn output_of(reply: Reply, output: Output) -> Result<Vec<u8>, Failure> {
    if reply.is_repeat {
        output.note("note: the peer knew the id; this is the reply to the first request");
    }
    match request::report(&reply).detail {
        None => Ok(reply.bytes),
        Some(cause) => {
            Err(Failure::new(Exit::Refused, cause).next("see the log of `weft peer listen`"))
        }
    }
}
