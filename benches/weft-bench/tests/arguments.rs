//! Arguments of `weft-bench`: help, version and errors.
//!
//! Cargo builds a program for `cargo test --workspace` only if its package has an integration test.
//! The tests of `weft bench` in `tools/tests` need the program beside `weft`.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::process::Command;

/// Exit code and output of `weft-bench` with these arguments.
fn run(args: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_weft-bench")).args(args).output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8(text).unwrap())
}

#[test]
fn help_lists_all_benchmarks_and_exit_codes() {
    let (code, help) = run(&["--help"]);
    assert_eq!(code, Some(0), "{help}");
    assert!(help.contains("Usage: weft bench") && help.contains("Exit codes:"), "{help}");
    let names = "load fleet gateway devices signatures handshake pipeline network wide-area \
                 calibrate regions overload report growth export sync market committee \
                 transfers chunks";
    for name in names.split(' ') {
        assert!(help.contains(&format!("\n  {name} ")), "{name} is missing: {help}");
    }
    let (code, version) = run(&["load", "--version"]);
    assert_eq!(code, Some(0), "{version}");
    assert!(version.contains(env!("CARGO_PKG_VERSION")), "{version}");
}

#[test]
fn wrong_arguments_end_with_code_2() {
    for args in [&[][..], &["chess"], &["load", "--rate", "0"]] {
        let (code, text) = run(args);
        assert_eq!(code, Some(2), "{args:?}: {text}");
    }
}

#[test]
fn a_site_refuses_the_options_of_other_fleets() {
    for (args, cause) in [
        ("--month", "--site"),
        ("--idle", "--site"),
        ("--site --idle --rate 5", "--rate"),
        ("--site --nodes 4", "--nodes"),
        ("--site --search", "--search"),
        ("--site --month --seconds 5", "--seconds"),
    ] {
        let (code, text) = run(&Vec::from_iter(["fleet"].into_iter().chain(args.split(' '))));
        assert!(code == Some(2) && text.contains(cause), "{args}: {text}");
    }
}

#[test]
fn wide_area_refuses_options_without_effect_or_out_of_range() {
    for (args, cause) in [
        ("--queue-ms 100", "--queue-ms has no effect"),
        ("--loss-burst 4", "--loss-burst has no effect"),
        ("--seed 2", "--seed has no effect"),
        ("--link-mbit 2 --uplink-mbit 2", "only one bottleneck"),
        ("--loss 1", "from 0 to 0.5"),
        ("--link-mbit NaN", "from 0.1 to 1000"),
    ] {
        let (code, text) = run(&Vec::from_iter(["wide-area"].into_iter().chain(args.split(' '))));
        assert!(code == Some(2) && text.contains(cause), "{args}: {text}");
    }
}

#[test]
fn calibrate_refuses_an_unknown_shape_and_a_file_without_results() {
    for (args, cause) in [
        (["calibrate", "--only", "near,chess"], "unknown shape \"chess\""),
        (["calibrate", "--measured", "Cargo.toml"], "cannot use Cargo.toml"),
    ] {
        let (code, text) = run(&args);
        assert!(code == Some(2) && text.contains(cause), "{args:?}: {text}");
    }
}

#[test]
fn signatures_reports_each_backend_and_both_ratios() {
    let (code, text) = run(&["signatures", "--keys", "3", "--rounds", "1"]);
    assert_eq!(code, Some(0), "{text}");
    for part in ["3 keys in turn", "\nportable ", " of aws-lc, ", " of Ed25519\n"] {
        assert!(text.contains(part) && !text.contains("null"), "{part} is missing: {text}");
    }
}

#[test]
fn handshake_reports_both_sides_and_the_bound() {
    let (code, text) = run(&["handshake", "--rounds", "1"]);
    assert_eq!(code, Some(0), "{text}");
    for part in ["4 validators", "\nboth sides ", "11 signature checks", " of the bound\n"] {
        assert!(text.contains(part) && !text.contains("null"), "{part} is missing: {text}");
    }
}
