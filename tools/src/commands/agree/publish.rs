//! `weft agree publish`: stores a compiled module on the ledger, or extends its expiry.

use std::{
    fs::File,
    io::Read as _,
    path::{Path, PathBuf},
};

use weft_core::{agreement::LONG_CODE_BYTES_MAX, time::Time, units::Amount};
use weft_sdk::{
    agreements::{propose::publish, rules::Rules},
    devices::parse_expiry,
    text::{grouped, minute},
};

use super::session::connect;
use crate::{devices::SignerArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// File of `weft agree build`
    file: PathBuf,
    /// Time until which your bond keeps the module; each agreement extends that time
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = parse_expiry)]
    until: Time,
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let code = read_code(&args.file)?;
    let id = Rules::compile(&code).map_err(|failure| failure.during(args.file.display()))?.id;
    let mut session = signer.sign_at(connect(signer, output).await?).await?;
    let applied = publish(code, args.until, &mut session).await?;
    let mut text = format!("module {id}");
    let mut fields = vec![("module", id.to_string())];
    // Another account holds the bond if it needs the module longer.
    if let Some(stored) = session.ledger.node.module(&id).await? {
        let is_own = stored.holder == session.account.address();
        let bond = if is_own { stored.bond } else { Amount::ZERO };
        text += &format!(" until {}, your bond {}", minute(stored.expiry), grouped(bond));
        fields.push(("bond", bond.to_string()));
    }
    output.applied(&applied, "published", &text, &fields)
}

/// Reads a compiled module.
pub(super) fn read_code(file: &Path) -> Result<Vec<u8>, Failure> {
    let name = file.display();
    let limit = LONG_CODE_BYTES_MAX as u64 + 1;
    let mut code = Vec::new();
    let cause = match File::open(file).and_then(|file| file.take(limit).read_to_end(&mut code)) {
        Ok(..=LONG_CODE_BYTES_MAX) => return Ok(code),
        Ok(_) => format!("{name} has more than {LONG_CODE_BYTES_MAX} bytes"),
        Err(error) => format!("cannot read {name}: {error}"),
    };
    Err(Failure::usage(cause).next("select the file that `weft agree build` wrote"))
}
