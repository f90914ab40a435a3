//! Generator of the portable client: translates the tiny client from a WebAssembly object to C99.
//!
//! `weft-portable OBJECT HEADER..` prints one C file that defines the functions of the headers.
//!
//! The input is not linked, so its relocations show which numbers are addresses. Those become
//! addresses of C constants and functions, and each stack frame becomes a local array. The output
//! has no linear memory and no state, and takes pointers and callbacks of its caller as they are.
//!
//! Invariant: an instruction, import or relocation without a translation is an error.
//!
//! Left out on purpose: floats, mutable statics, and the traps of WebAssembly. The checks that Rust
//! has compiled into the client remain.

mod constant;
mod expression;
mod function;
mod header;
mod object;

use std::io::Write as _;
use std::process::ExitCode;
use std::{env, fs, io};

use crate::object::Object;

/// Each error ends the program, and only its text is used.
type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("weft-portable: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<()> {
    let read = |path| fs::read(&path).map_err(|error| format!("cannot read {path}: {error}"));
    let mut paths = env::args().skip(1);
    let object = read(paths.next().ok_or("usage: weft-portable OBJECT HEADER..")?)?;
    let headers = paths.map(|path| Ok(String::from_utf8(read(path)?)?));
    let source = translate(&object, &headers.collect::<Result<String>>()?)
        .map_err(|error| format!("{error}; change the tiny client, or extend client/portable"))?;
    Ok(io::stdout().write_all(source.as_bytes())?)
}

fn translate(object: &[u8], headers: &str) -> Result<String> {
    let object = Object::parse(object)?;
    let mut declarations = String::new();
    let mut definitions = String::new();
    for (index, segment) in object.segments.iter().enumerate() {
        let constant = constant::translate(&object, index, segment)?;
        declarations += &constant.declaration;
        definitions += &constant.definition;
    }
    for function in &object.functions {
        let Some(body) = &function.body else {
            continue;
        };
        let head = function::head(function);
        let body = function::translate(&object, function, body)
            .map_err(|error| format!("cannot translate {}: {error}", function.name))?;
        declarations += &format!("{head};\n");
        definitions += &format!("\n{head} {{\n{body}}}\n");
    }
    let exports = header::define_exports(&object, headers)?;
    Ok([include_str!("prelude.c"), &declarations, &definitions, &exports].join("\n"))
}
