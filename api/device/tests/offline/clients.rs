//! The shared vectors of `core/tests/data/clients.txt`: key files, signed readings and proofs.

use weft_core::{
    address::{Address, NetworkKind},
    authenticity::Authentic,
    codec::Encode as _,
    epoch::{EpochProof, Trust},
    genesis::Genesis,
    keys::{HostKey, HostVerifier, Sign as _},
    time::Time,
    tx::{ContentType, NetworkId},
    units::Sequence,
};
use weft_device::Builder;
use weft_keys::{Seed, key_file::create_new};

use crate::vectors::Vectors;

const CLIENTS: Vectors = Vectors(include_str!("../../../../core/tests/data/clients.txt"));

fn open(name: &str) -> (HostKey, Address) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(name);
    create_new(&path, &CLIENTS.bytes(name), 0o600).unwrap();
    let key = Seed::load(&path).unwrap().key().unwrap();
    let address = Address::of(key.public_key().id());
    (key, address)
}

#[test]
fn key_files_have_their_addresses() {
    for case in CLIENTS.lines("key") {
        assert_eq!(open(case[1]).1.text(NetworkKind::Test), case[2], "{}", case[0]);
    }
}

#[test]
fn readings_are_sealed_to_their_bytes() {
    let network = NetworkId(CLIENTS.bytes("network").try_into().unwrap());
    for case in CLIENTS.lines("reading") {
        let [name, key, sequence, time, stream, kind, content, sealed] = case.try_into().unwrap();
        let (key, address) = open(key);
        let content = if content == "-" { Vec::new() } else { CLIENTS.bytes(content) };
        let (sequence, kind) = (Sequence(sequence.parse().unwrap()), kind.parse().unwrap());
        let draft =
            Builder::new(network, address).reading(sequence, stream, ContentType(kind), content);
        let draft = draft.unwrap().time(Time::from_millis(time.parse().unwrap()));
        assert!(draft.seal(&key).unwrap().to_bytes() == CLIENTS.bytes(sealed), "{name}");
    }
}

#[test]
fn proofs_have_their_results() {
    for case in CLIENTS.lines("proof") {
        let trust = match case[2] {
            "committee" => String::from_utf8(CLIENTS.bytes(case[2])).unwrap().parse().unwrap(),
            name => Trust::from(&CLIENTS.value::<Genesis>(name)),
        };
        let linked: EpochProof = CLIENTS.value(case[3]);
        let body = &linked.proof.body;
        let verdict = linked.verify(&trust.config, trust.network(), &HostVerifier, None);
        let is_valid = verdict.is_ok_and(|(it, _)| Authentic::executed(body, it.outcome).is_some());
        assert_eq!(is_valid, case[1] == "ok", "{}", case[0]);
        if let [_, _, _, _, issuer, stream, content] = case[..] {
            let data = body.payload.reading().unwrap();
            assert_eq!((&*body.issuer.text(trust.kind), data.stream.as_str()), (issuer, stream));
            assert_eq!(data.bytes, CLIENTS.bytes(content));
        }
    }
}
