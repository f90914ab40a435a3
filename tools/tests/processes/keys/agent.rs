//! Tests of `weft key serve`: its limits, its socket and faulty clients.

use std::{
    assert_matches, fs,
    io::{Read as _, Write as _},
    net::Shutdown,
    os::unix::{fs::PermissionsExt as _, net::UnixStream},
    path::Path,
    thread,
};

use weft_cli::time::now_ms;
use weft_core::{
    address::Address,
    agreement::{Party, Spec},
    codec::Decode as _,
    digest::{BodyId, ModuleId},
    keys::{Fault, KeyError, Sign as _},
    time::Time,
    tx::{AgreementCall, AgreementProposal, Body, CallInput, NetworkId, Output, Payload},
    units::{Amount, Sequence},
};
use weft_device::Builder;
use weft_keys::{
    Key,
    agent::{MESSAGE_BYTES_MAX, Response},
};

use super::{AGENT, address, serve};
use crate::support::{DEADLINE, Nodes, run};

/// A folder with the key file `key`.
fn folder() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    run(dir.path(), &["key", "new", "key"]).ok();
    dir
}

fn connect(dir: &Path) -> Key {
    weft_keys::open(Path::new(&format!("agent:{}", dir.join("agent.sock").display()))).unwrap()
}

fn transfer(key: &Key, amount: u64) -> Body {
    let builder = Builder::new(NetworkId([1; 4]), Address::of(key.public_key().id()));
    let to = Address::of(weft_core::digest::KeyId([7; 32]));
    let outputs = vec![Output { to, amount: Amount(amount) }];
    builder.transfer(Sequence(1), outputs, "").unwrap().body().clone()
}

#[test]
fn daily_amount_and_kinds_hold_after_a_crash() {
    let nodes = Nodes::start_all(1);
    let (dir, node) = (nodes.dir(), nodes.url(0));
    let receiver = address(dir, "net/faucet.key");
    let on_node = |args: &[&str]| run(dir, &[args, &["--key", AGENT, "--node", &node]].concat());
    let start = || serve(dir, "net/demo1.key", &["--daily-amount", "1000"]);
    let agent = start();
    on_node(&["send", &receiver, "600"]).ok();
    agent.kill();
    on_node(&["send", &receiver, "1"]).fails(1, &["cannot reach the agent"]);
    let _agent = start();
    on_node(&["send", &receiver, "401"]).fails(4, &["exceeds the rest 400", "--daily-amount"]);
    on_node(&["send", &receiver, "400"]).ok();
    on_node(&["post", "room/temp", "--data", "21.4"]).ok();
    run(dir, &["key", "new", "next"]).ok();
    on_node(&["rotate", "--to", "next"]).fails(4, &["kind key-rotate is not allowed"]);
    run(dir, &["key", "show", "--secret", AGENT]).fails(2, &["does not reveal"]);
}

#[test]
fn digest_does_not_bypass_the_limits() {
    let dir = folder();
    for limits in [["--daily-amount", "10"], ["--allow", "data,message"]] {
        let _agent = serve(dir.path(), "key", &limits);
        let key = connect(dir.path());
        let body = transfer(&key, 11);
        assert!(key.sign_body(&body).is_err());
        let refusal = key.sign(body.id().as_bytes()).unwrap_err();
        assert!(refusal.to_string().contains("could be the id of any body"));
        assert_matches!(refusal, KeyError::Backend(error) if error.fault == Fault::Refused);
        assert_eq!(key.check_signing().is_ok(), limits[0] == "--allow");
    }
    let args = ["key", "serve", "--socket", "s", "--daily-amount", "1", "--allow", "key-rotate"];
    run(dir.path(), &args).fails(2, &["bypasses --daily-amount"]);
}

#[test]
fn deposit_of_a_proposal_counts_and_an_acceptance_is_refused() {
    let dir = folder();
    let limits = ["--daily-amount", "1000", "--allow", "agreement-proposal"];
    let _agent = serve(dir.path(), "key", &limits);
    let key = connect(dir.path());
    let is_signed = |payload| key.sign_body(&Body { payload, ..transfer(&key, 1) }).is_ok();
    let proposal = |deposit| {
        let address = Address::of(key.public_key().id());
        let spec = Spec {
            module: ModuleId::ZERO,
            parties: vec![Party { address, must_accept: true, deposit: Amount(deposit) }],
            devices: Vec::new(),
            sources: Vec::new(),
            arbiters: Vec::new(),
            arbiters_required: 0,
            terms: Vec::new().into(),
            state_limit: 0,
            timers: 0,
            deadline: Time::ZERO,
            end: Time::ZERO,
        };
        Payload::AgreementProposal(AgreementProposal { fuel: 0, spec }.into())
    };
    assert_eq!([600, 401, 400].map(proposal).map(is_signed), [true, false, true]);
    let call = AgreementCall { agreement: BodyId::ZERO, fuel: 0, input: CallInput::Acceptance };
    assert!(!is_signed(Payload::AgreementCall(call.into())));
    for kind in ["agreement-acceptance", "agreement-settlement"] {
        let args = ["key", "serve", "--socket", "s", "--daily-amount", "1", "--allow", kind];
        run(dir.path(), &args).fails(2, &["bypasses --daily-amount"]);
    }
}

#[test]
fn concurrent_payments_share_a_sliding_daily_amount() {
    let dir = folder();
    let (spent, hour) = (dir.path().join("key.spent"), now_ms() / 3_600_000);
    // Expired, recent, and from before the clock stepped back.
    let hours = [(hour - 25, 1_000), (hour - 23, 200), (hour + 48, 300)];
    let hours = std::collections::BTreeMap::from(hours);
    fs::write(&spent, serde_json::to_string(&hours).unwrap()).unwrap();
    let agent = serve(dir.path(), "key", &["--daily-amount", "1000"]);
    let key = connect(dir.path());
    let pay = || key.sign_body(&transfer(&key, 100)).is_ok();
    // No file can replace a folder.
    fs::remove_file(&spent).and_then(|()| fs::create_dir(&spent)).unwrap();
    assert!(key.sign_body(&transfer(&key, 100)).unwrap_err().to_string().contains("cannot write"));
    fs::remove_dir(&spent).unwrap();
    let paid = thread::scope(|scope| {
        let payers: Vec<_> = (0..16).map(|_| scope.spawn(pay)).collect();
        payers.into_iter().map(|payer| u32::from(payer.join().unwrap())).sum::<u32>()
    });
    assert_eq!(paid, 5);

    let second = ["key", "serve", "--key", "key", "--socket", "other", "--daily-amount", "1000"];
    run(dir.path(), &second).fails(1, &["stop the other agent"]);
    agent.kill();
    fs::write(&spent, "").unwrap();
    run(dir.path(), &second).fails(2, &["cannot read the signed amounts"]);
}

#[test]
fn signature_of_another_key_is_not_used() {
    let dir = folder();
    let agent = serve(dir.path(), "key", &[]);
    let key = connect(dir.path());
    assert!(key.sign(&[1; 32]).is_ok());
    agent.kill();
    run(dir.path(), &["key", "new", "other"]).ok();
    let _agent = serve(dir.path(), "other", &[]);
    for signed in [key.sign(&[1; 32]), key.sign_body(&transfer(&key, 1))] {
        assert!(signed.unwrap_err().to_string().contains("no valid signature"));
    }
}

#[test]
fn socket_is_private_and_replaces_nothing() {
    let dir = folder();
    let (dir, socket) = (dir.path(), dir.path().join("agent.sock"));
    for (flags, mode) in [(&[][..], 0o600), (&["--group"], 0o660)] {
        let agent = serve(dir, "key", flags);
        assert_eq!(fs::metadata(&socket).unwrap().permissions().mode() & 0o777, mode);
        for taken in ["agent.sock", "key"] {
            run(dir, &["key", "serve", "--key", "key", "--socket", taken])
                .fails(1, &["cannot listen on", "select another"]);
        }
        assert_eq!(address(dir, AGENT), address(dir, "key"));
        assert!(agent.terminate().success());
        assert!(!socket.exists());
    }
}

#[test]
fn faulty_clients_do_not_stop_the_agent() {
    let dir = folder();
    let _agent = serve(dir.path(), "key", &[]);
    let open = || {
        let stream = UnixStream::connect(dir.path().join("agent.sock")).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        stream
    };
    let too_long = [&[1, 2][..], &[0; MESSAGE_BYTES_MAX - 1]].concat();
    for request in [&[][..], &[9, 0], &[1, 9], &[1, 1, 0], &too_long] {
        let (mut stream, mut response) = (open(), Vec::new());
        stream.write_all(request).unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        stream.read_to_end(&mut response).unwrap();
        assert_matches!(Response::from_bytes(&response), Ok(Response::Failed(_)));
    }
    // More silent clients than the agent serves at once: each one is closed.
    let silent: Vec<_> = (0..70).map(|_| open()).collect();
    for mut stream in silent {
        assert_eq!(stream.read(&mut [0]).unwrap(), 0);
    }
    assert!(connect(dir.path()).sign(&[1; 32]).is_ok());
}
