//! Lowers the output of a compiler to WebAssembly 1.0, and checks that the ledger accepts it.
//!
//! `cargo run -p weft-vm --features lower --example lower -- IN OUT`

use std::{env, fs};

use anyhow::{Context as _, Result, bail};
use weft_vm::{CODE_BYTES_MAX, STORED_BYTES_MAX, instrument, lower};

fn main() -> Result<()> {
    let arguments: Vec<_> = env::args_os().skip(1).collect();
    let [input, output] = arguments.as_slice() else { bail!("usage: lower IN OUT") };
    let compiled = fs::read(input).with_context(|| format!("cannot read {input:?}"))?;
    let code = lower(&compiled)?;
    let stored = instrument(&code)?;
    fs::write(output, &code).with_context(|| format!("cannot write {output:?}"))?;
    println!("code           {} of {CODE_BYTES_MAX} bytes", code.len());
    println!("with counters  {} of {STORED_BYTES_MAX} bytes", stored.len());
    Ok(())
}
