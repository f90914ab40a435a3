//! Build, header check and size of the tiny client for C.
//!
//! `client/c` has neither `std` nor an allocator, so a dependency that needs one breaks the build.
//! The headers must be those that cbindgen generates. All C examples are compiled with all
//! warnings. The one that measures runs here, with a seed and with an external signer. The tests of
//! `weft-gateway` run the examples that post. The feature `verify` is built too, and must pass the
//! shared vectors of offline verification.
//!
//! The code size is that of a firmware that links only the functions it calls. The target is a
//! microcontroller if its toolchain is installed, otherwise this machine; the output names the
//! target.
//!
//! Invariant: the figures are those of the shipped library, from this build.

use anyhow::{Context as _, Result, bail};

use crate::lints;
use crate::lock;
use crate::setup::CBINDGEN;
use crate::shell::{Command, Shell};
use crate::steps::Passed;

const MCU: &str = "thumbv7em-none-eabihf";
/// Builds the library for this machine.
pub(crate) const BUILD: &str =
    "cargo build --release --locked --manifest-path client/c/Cargo.toml --target-dir target/tiny";
const COMPILE: &str = "cc -std=c99 -Wall -Wextra -pedantic -Werror -Iclient/c/include";
const LIBRARY: &str = if cfg!(target_os = "macos") {
    "target/tiny/release/libweft_client.a -Wl,-dead_strip"
} else {
    "target/tiny/release/libweft_client.a -lpthread -Wl,--gc-sections"
};
/// Sources of the test of payments.
const PAYMENTS: &str = "client/c/tests/payments.c client/c/examples/sensor/ram_flash.c";
/// Inputs on which the portable client is compared. The step `devices` has 10,000.
const SIGNATURES: usize = 200;
/// Functions that a firmware calls to start, register and sign.
const SEALS: &str = "-u weft_device_init -u weft_device_register -u weft_device_seal";
/// Further functions if this library signs.
const SIGNS: &str = "-u weft_key_init -u weft_key_public_key -u weft_key_sign";
/// Further functions if the device does its own proof of work.
const WORKS: &str = "-u weft_work_init -u weft_work_step -u weft_work_attach";
/// Functions of the feature `verify`.
const VERIFIES: &str =
    "-u weft_access_check -u weft_committee_advance -u weft_update_init -u weft_update_part";

/// Lints, builds, compares, compiles and measures.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    check_headers(shell)?;
    lock::take_over(shell, "client/c")?;
    for features in ["", "--features verify"] {
        lints::lint(shell, &format!("{} {features}", BUILD.trim_start_matches("cargo build")))?;
    }
    let has_mcu = crate::wasm::has_target(shell, MCU)?;
    // First, because later steps use the library without the feature at the same path.
    let verified = check_verify(shell, has_mcu)?;
    shell.run(&Command::new(BUILD))?;
    for example in ["post", "attach", "journal", "stack"] {
        let source = format!("client/c/examples/{example}.c");
        let made = format!("target/tiny/{example}");
        shell.run(&Command::new(&format!("{COMPILE} {source} {LIBRARY} -o {made}")))?;
    }
    shell.run(&Command::new(&format!("{COMPILE} {PAYMENTS} {LIBRARY} -o target/tiny/payments")))?;
    shell.run(&Command::new("target/tiny/payments"))?;
    let measure = Command::new("target/tiny/stack");
    let (measured, figures) = shell.output(&measure)?;
    if !measured {
        bail!("{measure} failed: {figures}");
    }
    let (target, built, unchecked) = if has_mcu {
        shell.run(&Command::new(&format!("{BUILD} --target {MCU}")))?;
        (MCU, format!("target/tiny/{MCU}/release"), None)
    } else {
        let line = format!("not built: the tiny client for {MCU}; `rustup target add {MCU}` first");
        ("this machine", "target/tiny/release".to_owned(), Some(line))
    };
    let code = |calls: &[&str]| code_bytes(shell, &format!("{built}/libweft_client.a"), calls);
    let [elsewhere, by_key, works] =
        [code(&[SEALS])?, code(&[SEALS, SIGNS])?, code(&[SEALS, SIGNS, WORKS])?];
    let code = format!(
        "code for {target}: {by_key} bytes with a key, {elsewhere} with a signer elsewhere, {} \
         more for work",
        works.saturating_sub(by_key)
    );
    let figures = figures.trim();
    shell.say(&format!("{figures}\n{code}\n{verified}"))?;
    let note = format!("{figures} (this machine); {code}; {verified}");
    Ok(Passed { note, unchecked })
}

/// Fails unless the committed headers are those that the sources generate.
fn check_headers(shell: &Shell) -> Result<()> {
    let cbindgen = CBINDGEN.path(shell)?.display().to_string();
    let generate = Command::new("sh client/c/headers.sh target/tiny/include");
    shell.run(&generate.env("CBINDGEN", &cbindgen))?;
    let compare = Command::new("diff -ru client/c/include target/tiny/include");
    let (is_same, difference) = shell.output(&compare)?;
    if !is_same {
        shell.say(&difference)?;
        bail!("the C headers are out of date; run `CBINDGEN={cbindgen} sh client/c/headers.sh`");
    }
    Ok(())
}

/// Generates the portable client. Built for 32-bit x86, it must sign as the library does, and pass
/// the test of payments.
pub(crate) fn portable(shell: &Shell) -> Result<Passed> {
    let run = |line: &str| shell.run(&Command::new(line));
    let has_libc = std::path::Path::new("/usr/lib32/crt1.o").exists();
    if !has_libc || !crate::wasm::has_target(shell, crate::wasm::TARGET)? {
        let line = "not checked: the portable client; on x86-64, run `sh xtask/setup.sh check`";
        return Ok(Passed { note: "not run".to_owned(), unchecked: Some(line.to_owned()) });
    }
    let made = "target/tiny/portable";
    let compile32 = format!("{COMPILE} -m32 -malign-double -Os");
    run(&format!("sh client/c/generate.sh {made}.c"))?;
    run(&format!("{compile32} -c {made}.c -o {made}.o"))?;
    let sensor = "-Iclient/c/archive/include client/c/archive/src/weft_sensor.c";
    run(&format!("{compile32} {PAYMENTS} {sensor} {made}.o -o {made}"))?;
    run(made)?;
    let sign = |compile: &str, client: &str| {
        let source = format!("-DINPUTS={SIGNATURES} client/c/tests/signatures.c");
        run(&format!("{compile} {source} {client} -o {made}"))?;
        shell.read(&Command::new(made))
    };
    let native = sign(COMPILE, LIBRARY)?;
    if native.lines().count() != SIGNATURES || sign(&compile32, &format!("{made}.o"))? != native {
        bail!("{made}.c signs differently from the library; check client/portable");
    }
    Ok(Passed { note: format!("{SIGNATURES} signatures equal the native ones"), unchecked: None })
}

/// Builds the feature `verify`, runs its vectors, and returns its figures.
fn check_verify(shell: &Shell, has_mcu: bool) -> Result<String> {
    let build = format!("{BUILD} --features verify");
    shell.run(&Command::new(&build))?;
    for (folder, name) in [("examples", "update"), ("tests", "vectors")] {
        let source = format!("client/c/{folder}/{name}.c");
        shell.run(&Command::new(&format!("{COMPILE} {source} {LIBRARY} -o target/tiny/{name}")))?;
    }
    shell.run(&Command::new("target/tiny/vectors core/tests/data/clients.txt"))?;
    let vectors = Command::new("target/tiny/vectors core/tests/data/grants.txt");
    let (passed, figures) = shell.output(&vectors)?;
    if !passed {
        bail!("{vectors} failed: {figures}");
    }
    let mut built = "target/tiny".to_owned();
    if has_mcu {
        shell.run(&Command::new(&format!("{build} --target {MCU}")))?;
        built = format!("{built}/{MCU}");
    }
    let code = code_bytes(shell, &format!("{built}/release/libweft_client.a"), &[VERIFIES])?;
    Ok(format!("{} (this machine), by {code} bytes of code", figures.trim()))
}

/// Code and constants of the library that are linked for these calls, in bytes.
fn code_bytes(shell: &Shell, library: &str, calls: &[&str]) -> Result<u64> {
    let (_, sysroot) = shell.output(&Command::new("rustc --print sysroot"))?;
    let (_, host) = shell.output(&Command::new("rustc --print host-tuple"))?;
    let linker = format!("{}/lib/rustlib/{}/bin/rust-lld", sysroot.trim(), host.trim());
    // What a platform brings with its C library, such as memcpy, is not ours to count.
    let options = "-flavor gnu --gc-sections --unresolved-symbols=ignore-all -e weft_version";
    let calls = calls.join(" ");
    let linked = "target/tiny/linked";
    shell.run(&Command::new(&format!("{linker} {options} {calls} {library} -o {linked}")))?;
    let (_, sizes) = shell.output(&Command::new(&format!("size {linked}")))?;
    let text = sizes.lines().nth(1).and_then(|line| line.split_whitespace().next());
    let text = text.and_then(|text| text.parse().ok());
    text.with_context(|| format!("size {linked} says no size: {sizes}"))
}
