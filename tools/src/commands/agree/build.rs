//! `weft agree build` and `publish`: create and compile a module, and store it on the ledger.
//!
//! Invariant: a new project contains the SDK, so that it builds without a registry.

use std::{
    fs::{self, File},
    io::Read as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use serde::Deserialize;
use serde_json::json;
use weft_core::{agreement::LONG_CODE_BYTES_MAX, time::Time};
use weft_sdk::agreements::rules::Rules;
use weft_text::{
    files::replace_file,
    format::{grouped, minute},
    parse::parse_expiry,
};

use crate::{devices::SignerArgs, failure::Failure, output::Output};

/// Targets in the order of preference, with their flags. The first has WebAssembly 1.0 only.
const TARGETS: [(&str, &str); 2] =
    [("wasm32v1-none", ""), ("wasm32-unknown-unknown", "-C target-cpu=mvp")];

/// `lower` replaces the bulk instructions with less code than the `memcpy` of the compiler has.
/// The default stack of 1 MiB exceeds the memory of a module.
const FLAGS: &str = "-C target-feature=+bulk-memory -C link-arg=-zstack-size=16384";

const MANIFEST: &str = r#"version = "0.1.0"
edition = "2024"

[lib]
crate-type = ["cdylib"]

[dependencies]
weft-module = { path = "sdk" }

[profile.release]
codegen-units = 1
lto = true
opt-level = "s"
panic = "abort"
strip = true

[workspace]
"#;

const SDK_MANIFEST: &str = concat!(
    "[package]\nname = \"weft-module\"\nedition = \"2024\"\nlicense = \"Apache-2.0\"\n",
    "version = \"",
    env!("CARGO_PKG_VERSION"),
    "\"\n",
);

macro_rules! sdk_files {
    ($($name:literal)*) => {
        [$((
            concat!("sdk/src/", $name, ".rs"),
            include_str!(concat!("../../../../modules/sdk/src/", $name, ".rs")),
        )),*]
    };
}

const SDK: &[(&str, &str)] = &sdk_files!(
    "answer" "call" "cursor" "entry" "export" "lib" "number/cbor" "number/json" "number/mod"
    "reading" "record" "text" "trace" "trial/input" "trial/mod"
);

const EXAMPLE: &str = include_str!("../../../../modules/sdk/examples/frost.rs");

#[derive(Debug, clap::Args)]
pub(super) struct BuildArgs {
    /// Folder of the project to compile; the module is written there as NAME.wasm
    #[arg(default_value = ".")]
    dir: PathBuf,
    /// Create a project with an example in the new folder NAME instead
    #[arg(long, value_name = "NAME", conflicts_with = "dir", value_parser = parse_name)]
    new: Option<String>,
}

/// A line of `cargo build --message-format json`.
#[derive(Deserialize)]
struct Artifact {
    filenames: Vec<PathBuf>,
}

pub(super) fn run(args: &BuildArgs, output: Output) -> Result<(), Failure> {
    let Some(name) = &args.new else { return build(&args.dir, output) };
    create(name)?;
    output.show(&json!({ "dir": name }), || {
        format!("created    {name}/src/lib.rs; in {name}, run `cargo test` and `weft agree build`")
    })
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    let is_plain = text.starts_with(|first: char| first.is_ascii_lowercase())
        && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'));
    let name = (is_plain && text.replace('_', "-") != "weft-module").then(|| text.to_owned());
    name.ok_or("expected a lower-case letter, then such letters, digits, - or _; not weft-module")
}

fn create(name: &str) -> Result<(), Failure> {
    fs::create_dir(name).map_err(|error| {
        Failure::usage(format!("cannot create {name}: {error}")).next("select a new name")
    })?;
    let manifest = format!("[package]\nname = \"{name}\"\n{MANIFEST}");
    let own = [
        ("Cargo.toml", manifest.as_str()),
        (".gitignore", "/target\n/weft-dev\n*.key\n"),
        ("src/lib.rs", EXAMPLE),
        ("sdk/Cargo.toml", SDK_MANIFEST),
    ];
    for (file, text) in own.iter().chain(SDK) {
        let file = Path::new(name).join(file);
        let written = file.parent().map_or(Ok(()), fs::create_dir_all);
        written.and_then(|()| fs::write(&file, text)).map_err(|error| {
            Failure::failed(format!("cannot write {}: {error}", file.display()))
        })?;
    }
    Ok(())
}

fn build(dir: &Path, output: Output) -> Result<(), Failure> {
    if !dir.join("Cargo.toml").is_file() {
        return Err(Failure::usage(format!("{} has no Cargo.toml", dir.display()))
            .next("name the folder of the project, or create one with --new NAME"));
    }
    let (target, cpu) = select_target(dir)?;
    let compiled = compile(dir, target, &format!("{cpu} {FLAGS}"))?;
    let code = weft_durable::read_file(&compiled)
        .map_err(|error| Failure::failed(format!("cannot read {}: {error}", compiled.display())))?;
    let code = weft_vm::lower(&code).map_err(Failure::usage)?;
    let id = Rules::compile(&code)?.id;
    let bytes = code.len();
    let file = dir.join(compiled.file_name().unwrap_or_default());
    replace_file(&file, &code)?;
    let file = file.display().to_string();
    let value = json!({ "file": file, "module": id.to_string(), "bytes": bytes, "target": target });
    output.show(&value, || format!("built      {file}, {bytes} bytes, module {id}"))
}

/// The first target that the toolchain of the project has.
fn select_target(dir: &Path) -> Result<(&'static str, &'static str), Failure> {
    for (target, cpu) in TARGETS {
        let mut rustc = Command::new("rustc");
        let rustc = rustc.args(["--print", "target-libdir", "--target", target]).current_dir(dir);
        let printed = rustc.output().map_err(|error| missing_tool("rustc", &error))?.stdout;
        if Path::new(String::from_utf8_lossy(&printed).trim()).is_dir() {
            return Ok((target, cpu));
        }
    }
    Err(Failure::failed("Rust has no target for WebAssembly on this machine")
        .next("run `rustup target add wasm32v1-none`"))
}

/// Runs cargo, which prints its messages itself. Returns the compiled file.
fn compile(dir: &Path, target: &str, flags: &str) -> Result<PathBuf, Failure> {
    let ended = Command::new("cargo")
        .args(["build", "--release", "--lib", "--target", target])
        .arg("--message-format=json-render-diagnostics")
        .env("RUSTFLAGS", flags)
        .env_remove("CARGO_ENCODED_RUSTFLAGS")
        .current_dir(dir)
        .stderr(Stdio::inherit())
        .output()
        .map_err(|error| missing_tool("cargo", &error))?;
    if !ended.status.success() {
        return Err(Failure::usage("the module does not compile").next("correct the errors above"));
    }
    let lines = ended.stdout.split(|byte| *byte == b'\n');
    let artifacts = lines.filter_map(|line| serde_json::from_slice::<Artifact>(line).ok());
    let mut files = artifacts.flat_map(|artifact| artifact.filenames);
    files.rfind(|file| file.extension().is_some_and(|ending| ending == "wasm")).ok_or_else(|| {
        Failure::usage("the project gives no WebAssembly file")
            .next("set crate-type = [\"cdylib\"] in the section [lib] of Cargo.toml")
    })
}

fn missing_tool(name: &str, error: &std::io::Error) -> Failure {
    Failure::failed(format!("cannot run {name}: {error}")).next("install Rust: https://rustup.rs")
}

#[derive(Debug, clap::Args)]
pub(super) struct PublishArgs {
    /// File of `weft agree build`
    file: PathBuf,
    /// Time until which your bond keeps the module; each agreement extends that time
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = parse_expiry)]
    until: Time,
}

pub(super) async fn publish(
    args: &PublishArgs,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let code = read_code(&args.file)?;
    let id = Rules::compile(&code).map_err(|failure| failure.during(args.file.display()))?.id;
    let published = signer.client(output)?.internal().publish_module(code, args.until).await?;
    let mut text = format!("module {id}");
    let mut fields = vec![("module", id.to_string())];
    if let Some((expiry, bond)) = published.stored {
        text += &format!(" until {}, your bond {}", minute(expiry), grouped(bond));
        fields.push(("bond", bond.to_string()));
    }
    output.applied(&published.applied, "published", &text, &fields)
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
