//! The commands of the program `weft`, and what it shares with `weft-bench`.
//!
//! One file per command below `commands`. Each takes its arguments and the output, and returns
//! nothing or a [`failure::Failure`] with its exit code. The public modules are the shared part:
//! arguments, output, exit codes, keys and local networks.
//!
//! Invariant: only `cli` and this file import a command. Shared code is beside `commands`.
//!
//! Left out on purpose: everything that is useful without a terminal. Nodes are `weft-node`,
//! and the operations of an account are `weft-sdk`.

#![forbid(unsafe_code)]

pub mod account;
mod args;
mod cli;
mod commands;
mod data;
mod devices;
pub mod failure;
mod files;
mod governance;
mod help;
mod import;
pub mod network;
pub mod output;
mod peers;
pub mod ports;
mod print;
pub mod program;
mod service;
pub mod signals;
mod site;
pub mod target;
pub mod time;
mod webhook;

use std::{panic, process::ExitCode, thread};

use self::{
    cli::{Cli, Command},
    commands::{
        address, agree, balance, bench, clock, command, committee, completions, config, context,
        dev, device, doctor, export, faucet, firmware, forward, gateway, get, grant, history, init,
        key, label, node, org, peer, post, proof, read, recovery, rotate, schedule, send, sql,
        statement, status, streams, tail, token, trace, verify, watch,
    },
    failure::Failure,
    output::Output,
};

/// Stack of a command, in bytes: the size that the main thread has on Linux and macOS.
const STACK_BYTES: usize = 8 << 20;

/// Runs the program `weft` with the arguments of this process and returns its exit code.
/// `--version` also names `commit`, unless that is empty.
pub fn main(commit: &str) -> ExitCode {
    if !cfg!(windows) {
        return run_process(commit);
    }
    // The main thread of Windows has a stack of only 1 MiB.
    thread::scope(|scope| {
        let builder = thread::Builder::new().name("main".to_owned()).stack_size(STACK_BYTES);
        match builder.spawn_scoped(scope, || run_process(commit)) {
            Ok(running) => running.join().unwrap_or_else(|cause| panic::resume_unwind(cause)),
            Err(error) => Failure::failed(format!("cannot start threads: {error}")).report(false),
        }
    })
}

fn run_process(commit: &str) -> ExitCode {
    weft_durable::forward_database_log();
    let command = async |cli: Cli, output| run(cli.command, output).await;
    program::run_on_threads(
        Cli::from_process(commit),
        |cli: &Cli| cli.json,
        configure_threads,
        command,
    )
}

fn configure_threads(cli: &Cli, runtime: &mut tokio::runtime::Builder) {
    let has_few_cores = || thread::available_parallelism().is_ok_and(|cores| cores.get() <= 2);
    match cli.command {
        // The checks and the machine need the other core, and a second worker only adds context
        // switches.
        Command::Node(_) if has_few_cores() => {
            runtime.worker_threads(1);
        }
        // Tasks visit all idle threads in turn, so the threads of one burst would stay for ever,
        // each with the memory that it has freed.
        Command::Up(_) => {
            runtime.thread_keep_alive(std::time::Duration::from_millis(100));
        }
        _ => {}
    }
}

async fn run(command: Command, output: Output) -> Result<(), Failure> {
    command.check_environment(output)?;
    let output = if command.is_for_its_output() { output } else { output.of_change() };
    match command {
        Command::Up(args) => commands::up::run(args, output).await,
        Command::Credentials(args) => commands::credentials::run(args, output).await,
        Command::Login(args) => commands::login::run(args, output).await,
        Command::Invite(args) => commands::invite::run(args, output).await,
        Command::Share(args) => commands::share::run(args, output).await,
        Command::Dev(args) => dev::run(args, output).await,
        Command::Init(args) => init::run(args, output).await,
        Command::Node(args) => node::run(args, output).await,
        Command::Config(args) => config::run(&args, output),
        Command::Clock(args) => clock::run(args, output).await,
        Command::Committee(args) => committee::run(args, output).await,
        Command::Network(args) => commands::network::run(args, output).await,
        Command::Gateway(args) => gateway::run(args, output).await,
        Command::Backup(args) => commands::backup::run(args, output).await,
        Command::Restore(args) => commands::restore::run(&args, output).await,
        Command::Stamp(args) => commands::stamp::run(args, output).await,
        Command::Renew(args) => commands::renew::run(args, output).await,
        Command::Device(args) => device::run(args, output).await,
        Command::Command(args) => command::run(args, output).await,
        Command::Grant(args) => grant::run(args, output).await,
        Command::Org(args) => org::run(args, output).await,
        Command::Recovery(args) => recovery::run(args, output).await,
        Command::Peer(args) => peer::run(args, output).await,
        Command::Firmware(args) => firmware::run(args, output).await,
        Command::Agree(args) => agree::run(args, output).await,
        Command::Trace(args) => trace::run(args, output).await,
        Command::Token(args) => token::run(&args, output).await,
        Command::Key(args) => key::run(args, output).await,
        Command::Market(args) => commands::market::run(args, output).await,
        Command::Import(args) => commands::import::run(args, output).await,
        Command::Post(args) => post::run(args, output).await,
        Command::Streams(args) => streams::run(args, output).await,
        Command::Read(args) => read::run(args, output).await,
        Command::Export(args) => export::run(args, output).await,
        Command::Forward(args) => forward::run(args, output).await,
        Command::Sql(args) => sql::run(args, output),
        Command::Tail(args) => tail::run(args, output).await,
        Command::Journal(args) => commands::journal::run(args, output).await,
        Command::Note(args) => commands::journal::add_note(args, output).await,
        Command::Value(args) => commands::value::run(args, output).await,
        Command::TimeZone(args) => commands::value::run_zone(args, output).await,
        Command::Receiver(args) => commands::receiver::run(args, output).await,
        Command::Alarm(args) => commands::alarm::run(args, output).await,
        Command::Incident(args) => commands::incident::run(args, output).await,
        Command::Watch(args) => watch::run(args, output).await,
        Command::Get(args) => get::run(args, output).await,
        Command::Address(args) => address::run(&args, output).await,
        Command::Context(args) => context::run(args, output).await,
        Command::Label(args) => label::run(args, output).await,
        Command::Balance(args) => balance::run(args, output).await,
        Command::Send(args) => args.run(async |args| send::run(args, output).await).await,
        Command::Schedule(args) => schedule::run(args, output).await,
        Command::Rotate(args) => rotate::run(args, output).await,
        Command::History(args) => history::run(args, output).await,
        Command::Statement(args) => statement::run(args, output).await,
        Command::Faucet(args) => args.run(async |args| faucet::run(args, output).await).await,
        Command::Count(args) => commands::count::run(args, output).await,
        Command::Proof(args) => proof::run(args, output).await,
        Command::Verify(args) => verify::run(&args, output).await,
        Command::Bench(args) => bench::run(args, output),
        Command::Status(args) => status::run(args, output).await,
        Command::Doctor(args) => doctor::run(args, output).await,
        Command::Completions(args) => completions::run(&args, output),
    }
}
