//! The benchmarks of a report, in the order of the run.

use serde_json::Value;

use crate::{
    access, agree, epochs, export, gateway, growth, handshake, network, overload,
    payments::{chunks, transfers},
    pipeline, regions, signatures,
    simulator::SIMULATOR,
    sync, wide_area,
};

/// A benchmark of the report.
pub(super) struct Bench {
    pub(super) name: &'static str,
    /// Arguments of a full run and of a short one, separated by spaces.
    pub(super) full: &'static str,
    pub(super) short: &'static str,
    pub(super) text: fn(&Value) -> String,
    /// Whether a short report omits the benchmark, unless `--only` names the benchmark.
    pub(super) is_extra: bool,
    /// A further program that the benchmark runs.
    pub(super) needs: Option<&'static str>,
}

pub(super) const BENCHES: &[Bench] = &[
    basic("signatures", ["", "--rounds 3"], signatures::text),
    basic("pipeline", ["", "--count 5000 --rounds 1"], pipeline::text),
    basic("network", ["--seconds 10", "--count 4000 --seconds 3"], network::text),
    extra("transfers", ["", "--accounts 1000 --count 4000"], transfers::text),
    extra("chunks", ["", "--buyers 1,100 --chunks 200"], chunks::text),
    extra("wide-area", ["", "--seconds 3"], wide_area::text),
    basic("overload", ["--seconds 30", "--count 4000 --seconds 5"], overload::text),
    basic("growth", ["--sizes 10000,100000,1000000", "--sizes 5000"], growth::text),
    basic("sync", ["", "--count 5000 --busy-seconds 1"], sync::text),
    extra("committee", ["--changes 20", "--changes 2 --rate 50"], epochs::changes_text),
    basic("gateway", ["--throughput", "--throughput --seconds 3"], gateway::text),
    extra("devices", ["", "--sessions 5 --disables 5 --seconds 2"], gateway::disable::text),
    extra("access", ["--seconds 20 --kill-every 8", "--readers 5 --seconds 3"], access::text),
    extra("handshake", ["", "--rounds 3"], handshake::text),
    extra(
        "agree",
        ["--seconds 30 --kill-every 12", "--agreements 20 --rate 20 --seconds 3"],
        agree::text,
    ),
    extra("export", ["", "--readings 20000"], export::text).with("weft-data"),
    extra("regions", ["", "--validators 4 --memory 256"], regions::text).with(SIMULATOR),
];

impl Bench {
    const fn with(self, program: &'static str) -> Self {
        Self { needs: Some(program), ..self }
    }
}

const fn basic(name: &'static str, args: [&'static str; 2], text: fn(&Value) -> String) -> Bench {
    let [full, short] = args;
    Bench { name, full, short, text, is_extra: false, needs: None }
}

const fn extra(name: &'static str, args: [&'static str; 2], text: fn(&Value) -> String) -> Bench {
    Bench { is_extra: true, ..basic(name, args, text) }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn each_benchmark_accepts_its_arguments() {
        for Bench { name, full, short, .. } in BENCHES {
            for args in [full, short] {
                let line = format!("weft-bench {name} {args}");
                crate::Args::try_parse_from(line.split_whitespace()).expect(&line);
            }
        }
    }
}
