//! Offline verification: the shared vectors of `core/tests/data/grants.txt`, and altered inputs.

#![cfg(feature = "alloc")]
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test fails if a result is not the expected one"
)]

mod clients;
mod vectors;

use weft_core::{
    codec::Encode as _,
    commit::merkle,
    device::Actions,
    digest::BodyId,
    epoch::Trust,
    keys::DeviceVerifier,
    state_proof::StateProof,
    time::{Span, Time},
};
use weft_device::offline::{
    AccessRequest, FirmwarePolicy, Freshness, ImageParts, Manifest, OfflineError, PART_BYTES,
    ReleaseName, Update, VerifiedState,
};

use self::vectors::Vectors;

const GRANTS: Vectors = Vectors(include_str!("../../../../core/tests/data/grants.txt"));

fn freshness(fields: &[&str]) -> Freshness {
    let [now, age_max] = fields.last_chunk().unwrap().map(|ms| ms.parse().unwrap());
    Freshness { now: Time::from_millis(now), age_max: Span::from_millis(age_max) }
}

fn code<T>(result: Result<T, OfflineError>) -> &'static str {
    result.map_or_else(|error| error.code(), |_| "ok")
}

fn check_release<'a>(case: &[&str], manifest: &'a [u8]) -> Result<Update<'a>, OfflineError> {
    let policy =
        FirmwarePolicy { manufacturer: GRANTS.value(case[3]), installed: case[4].parse().unwrap() };
    policy.check(&Manifest::from_bytes(manifest)?, &mut GRANTS.value("committee"), freshness(case))
}

fn image() -> Vec<u8> {
    (0..=250).cycle().take(150_000).collect()
}

#[test]
fn access_vectors_have_their_results() {
    for case in GRANTS.lines("access") {
        let [name, expected, handovers, proof, device, requester, grant, action, scope, ..] =
            case[..]
        else {
            panic!("{case:?}");
        };
        let mut trust: Trust = GRANTS.value("committee");
        handovers
            .split(',')
            .for_each(|one| trust.advance(&GRANTS.value(one), &DeviceVerifier).unwrap());
        let actions = [Actions::READ, Actions::COMMAND, Actions::DISABLE, Actions::MANAGE];
        let request = AccessRequest {
            device: GRANTS.value(device),
            requester: GRANTS.value(requester),
            grant: (grant != "-").then(|| GRANTS.value(grant)),
            action: actions.into_iter().find(|one| one.to_string() == action).unwrap(),
            scope,
        };
        let proof: StateProof = GRANTS.value(proof);
        let state = VerifiedState::new(&proof, &trust, freshness(&case));
        assert_eq!(code(state.and_then(|state| state.check_access(&request))), expected, "{name}");
    }
    assert_eq!(GRANTS.line("access", "device-withheld")[1], "withheld");
}

#[test]
fn firmware_vectors_have_their_results() {
    for case in GRANTS.lines("firmware") {
        assert_eq!(code(check_release(&case, &GRANTS.bytes(case[2]))), case[1], "{}", case[0]);
    }
}

#[test]
fn a_clock_that_is_not_set_makes_no_proof_fresh() {
    let (mut case, manifest) = (GRANTS.line("firmware", "stale"), GRANTS.bytes("manifest"));
    // Omitted, counted from the start, in seconds, and the reset value of many clock chips.
    for now in ["0", "90000", "1798345693", "946684800000"] {
        case[5] = now;
        let refused = check_release(&case, &manifest).err();
        assert_eq!(refused, Some(OfflineError::Clock(now.parse().unwrap())));
    }
}

#[test]
fn an_altered_or_truncated_manifest_is_refused() {
    let (case, mut manifest) = (GRANTS.line("firmware", "upgrade"), GRANTS.bytes("manifest"));
    assert_eq!(Manifest::from_bytes(&manifest).unwrap().to_bytes(), manifest);
    for at in (0..150).step_by(4).chain((150..manifest.len()).step_by(97)) {
        assert!(check_release(&case, &manifest[..at]).is_err(), "{at} bytes");
        manifest[at] ^= 1;
        assert!(check_release(&case, &manifest).is_err(), "byte {at}");
        manifest[at] ^= 1;
    }
}

#[test]
fn an_image_needs_each_part_once_and_in_order() {
    let (manifest, image) = (GRANTS.bytes("manifest"), image());
    let mut check = check_release(&GRANTS.line("firmware", "upgrade"), &manifest).unwrap().image;
    let parts = Vec::from_iter(image.chunks(PART_BYTES));
    for (at, part) in parts.iter().enumerate() {
        assert_eq!(check.finish(), Err(OfflineError::Incomplete(3 - at)));
        for wrong in [parts[(at + 1) % 3], &part[1..], &[]] {
            assert_eq!(check.check_part(wrong), Err(OfflineError::Part(at)));
        }
        assert_eq!(check.check_part(part), Ok(()));
    }
    assert_eq!((check.finish(), check.check_part(parts[2])), (Ok(()), Err(OfflineError::Part(3))));
}

#[test]
fn inner_nodes_in_a_manifest_match_no_part() {
    let (real, image) = (GRANTS.bytes("manifest"), image());
    let leaves = Vec::from_iter(image.chunks(PART_BYTES).map(ImageParts::digest));
    let digests = [merkle::node(&leaves[0], &leaves[1]), leaves[2]];
    let parts = ImageParts::new(&digests).unwrap();
    let forged = Manifest { parts, ..Manifest::from_bytes(&real).unwrap() }.to_bytes();
    let mut check = check_release(&GRANTS.line("firmware", "upgrade"), &forged).unwrap().image;
    let children = leaves[..2].as_flattened();
    for part in [children, &[&[1], children].concat(), &image[..2 * PART_BYTES]] {
        assert_eq!(check.check_part(part), Err(OfflineError::Part(0)));
    }
}

#[test]
fn the_root_is_that_of_the_protocol_tree() {
    let items = Vec::from_iter((0..33).map(|byte| BodyId([byte; 32])));
    let digests = Vec::from_iter(items.iter().map(|item| ImageParts::digest(item.as_bytes())));
    for count in 1..=items.len() {
        let root = ImageParts::new(&digests[..count]).unwrap().root();
        assert_eq!(root, merkle::root(&items[..count]), "{count} parts");
    }
    assert_eq!(ImageParts::new(&[]), None);
}

#[test]
fn a_release_name_has_one_text_form() {
    for text in ["a/0.0.0", "acme/t100/1.10.4294967295"] {
        assert_eq!(text.parse::<ReleaseName>().unwrap().to_string(), text);
    }
    let long = format!("{}/1.2.3", "a".repeat(59));
    let wrong = ["1.2.3", "/1.2.3", "a/1.2", "a/1.2.3.4", "a/01.2.3", "a/+1.2.3", "a/1.2.3-rc1"];
    for text in wrong.into_iter().chain(["a*/1.2.3", "a\n/1.2.3", "a/4294967296.0.0", &long]) {
        assert!(text.parse::<ReleaseName>().is_err(), "{text}");
    }
}
