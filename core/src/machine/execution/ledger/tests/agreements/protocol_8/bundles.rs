//! Bundles: the id, the limits, openings, and evidence of one member.

use alloc::string::ToString as _;

use super::{
    super::evidence::{evidence_of, store_recent},
    *,
};
use crate::{
    address::Address, agreement::MemberEvidence, digest::KeyId, params::PAYLOAD_BYTES_MAX,
    tx::Opening, units::Round,
};

fn three() -> Body {
    let members = vec![member("a", 1, "x"), member("b", 2, "y"), member("a", 3, "z")];
    Body { issuer: Address::of(KeyId([5; 32])), ..body(0, 1, bundle(members)) }
}

#[test]
fn the_id_is_that_of_the_specification() {
    // Computed with Python's hashlib.
    let expected = "27ec68a808672707156348ec496c98a5c26a4f7fb6207ef2050443e0707a6255";
    assert_eq!(three().id().to_string(), expected);
}

#[test]
fn an_opening_links_its_member_alone_and_shows_no_seed() {
    let whole = three();
    for index in 0..3 {
        let (shown, opening) = (whole.member(index).unwrap(), whole.opening(index).unwrap());
        assert_eq!(opening.bundle_id(&shown), Some(whole.id()));
        assert_ne!(opening.bundle_id(&whole.member((index + 1) % 3).unwrap()), Some(whole.id()));
        let bytes = [opening.to_bytes(), shown.to_bytes()].concat();
        assert!(!bytes.windows(16).any(|part| part == [7; 16]));
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            let (opening, shown) = changed.split_at(opening.to_bytes().len());
            let changed = Opening::from_bytes(opening).ok().zip(Body::from_bytes(shown).ok());
            assert_ne!(
                changed.and_then(|(opening, shown)| opening.bundle_id(&shown)),
                Some(whole.id())
            );
        }
    }
    assert_eq!(whole.member(3), None);
}

#[test]
fn each_member_has_an_id_that_leads_back_to_its_bundle() {
    let id = three().id();
    assert!((0..512).all(|index| id.member(index).member_of(id) == Some(index)));
    assert_eq!([id, id.member(512), BodyId::ZERO].map(|other| other.member_of(id)), [None; 3]);
}

#[test]
fn limits_hold_and_empty_members_have_a_cost() {
    let empty = |count| Bundle::new([0; 16], vec![member("a", 0, ""); count]);
    assert!(empty(0).is_err() && empty(513).is_err());
    assert_eq!(Payload::Bundle(empty(512).unwrap()).member_bytes(), 512 * 128);
    let long = |bytes| member("a", 0, vec![0; bytes - 14]);
    assert!(Bundle::new([0; 16], vec![long(BundleMember::BYTES_MAX + 1)]).is_err());
    let rest = Bundle::MEMBERS_BYTES_MAX - BundleMember::BYTES_MAX;
    let full = bundle(vec![long(BundleMember::BYTES_MAX), long(rest)]);
    assert_eq!(full.content_bytes(), PAYLOAD_BYTES_MAX);
    assert_eq!(Payload::from_bytes(&full.to_bytes()), Ok(full));
    assert!(Bundle::new([0; 16], vec![long(BundleMember::BYTES_MAX), long(rest + 1)]).is_err());
}

#[test]
fn padding_hides_no_member_from_an_agreement() {
    let mut warm = end(4, &[]).to_vec();
    let padding = |bytes| member("other", 0, vec![0; bytes]);
    let members = vec![padding(16_000), member("box/temp", 1, warm.clone()), padding(8_400)];
    let whole = body(CARRIER, 0, bundle(members));
    let (evidence, recent) = evidence_of(&whole, Time::from_millis(1), Outcome::Applied, Round(2));
    let mut net = Network::newest();
    let id = net.start(net.spec());
    let mut present = |shown: Body, index| {
        store_recent(&mut net, recent.clone(), 0);
        let evidence =
            agreement::ReadingEvidence { body: shown.to_bytes().into(), ..evidence.clone() };
        let member = MemberEvidence { opening: whole.opening(index).unwrap(), evidence };
        net.outcome(LAB, call(id, CallInput::MemberEvidence(member.into())))
    };
    warm[1] = 5;
    let forged = Body { payload: Payload::Data(data(warm)), ..whole.member(1).unwrap() };
    assert_eq!(present(forged, 1), Outcome::BadEvidence);
    assert_eq!(present(whole.member(0).unwrap(), 0), Outcome::BadEvidence, "no source");
    assert_eq!(present(whole.member(1).unwrap(), 1), Outcome::Applied);
    assert_eq!(net.result(id), Some(4));
}
