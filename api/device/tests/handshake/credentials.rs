//! State proofs in a handshake: state of the device, age, time, committee changes and Grants.

use std::assert_matches;

use weft_core::{
    device::{Actions, DeviceState, DisableReason, Grant},
    keys::Sign as _,
};
use weft_device::peer::{
    Credentials, Initiator,
    PeerError::{self, Refused, Unverified},
    Refusal, Target,
    model::{self, ModelNetwork},
};

use crate::world::{Party, START, grant, hours, network, pair, request, rights};

#[test]
fn a_device_without_a_valid_proof_is_refused_in_both_roles() {
    let network = network();
    let (mut robot, mut door) = pair(&network);
    let mut expect = |robot: &mut Party, refusal| {
        assert_eq!(robot.ask(&mut door, None), Err(Refused(refusal)));
        assert_eq!(door.ask(robot, None), Err(Unverified(refusal)));
    };
    robot.credentials.device = None;
    expect(&mut robot, Refusal::Unproved);
    robot.refresh(&ModelNetwork::new("other", 1), START);
    expect(&mut robot, Refusal::Unproved);
    robot.refresh(&network.next_epoch(START).0, START);
    expect(&mut robot, Refusal::Unproved);
    robot.refresh(&network, START.before(hours(25)));
    expect(&mut robot, Refusal::Stale);
    robot.device.state = DeviceState::Disabled(DisableReason::Stolen);
    robot.refresh(&network, START);
    expect(&mut robot, Refusal::Disabled);
}

#[test]
fn a_replaced_key_keeps_the_address() {
    let network = network();
    let (mut robot, mut door) = pair(&network);
    robot.device.key = Some(model::key(7).public_key().id());
    robot.refresh(&network, START);
    assert_eq!(robot.ask(&mut door, None), Err(Refused(Refusal::WrongKey)));
    robot.key = model::key(7);
    assert_eq!(robot.connect(&mut door, None).unwrap()[1].peer(), robot.device.id);
}

#[test]
fn an_old_proof_never_moves_time_backwards() {
    let network = network();
    let (mut robot, mut door) = pair(&network);
    assert_eq!(robot.ask(&mut door, None), Ok(hours(24)));
    door.uptime = hours(23);
    assert_eq!(robot.ask(&mut door, None), Ok(hours(1)));
    assert_eq!(door.verifier.now(hours(23)), START + hours(23));
    door.uptime = hours(25);
    assert_eq!(robot.ask(&mut door, None), Err(Refused(Refusal::Stale)));
    // A timer that restarts does not either.
    assert_eq!(door.verifier.now(hours(0)), START + hours(25));
    assert_eq!(door.verifier.now(hours(1)), START + hours(26));
}

#[test]
fn a_newer_proof_of_any_peer_advances_time() {
    let network = network();
    let ((mut robot, mut door), mut visitor) = (pair(&network), Party::new(3, &network));
    visitor.refresh(&network, START + hours(20));
    door.verifier = door.verifier.with_max_age(hours(12));
    assert_eq!(robot.ask(&mut door, None), Ok(hours(12)));
    assert_eq!(visitor.ask(&mut door, None), Ok(hours(4)));
    assert_eq!(robot.ask(&mut door, None), Err(Refused(Refusal::Stale)));
    // The own proof is too old to show the owner.
    let refused = visitor.ask(&mut door, request(Actions::READ, "a"));
    assert_eq!(refused, Err(Refused(Refusal::Unavailable)));
}

#[test]
fn handovers_reach_the_peer_in_both_roles() {
    let network = network();
    let (second, to_second) = network.next_epoch(START + hours(1));
    let (third, to_third) = second.next_epoch(START + hours(2));
    for is_initiator in [true, false] {
        let (mut robot, mut door) = pair(&network);
        robot.refresh(&third, START + hours(3));
        robot.credentials.handovers = vec![to_second.clone(), to_third.clone()];
        let validity =
            if is_initiator { robot.ask(&mut door, None) } else { door.ask(&mut robot, None) };
        assert_eq!(validity, Ok(hours(21)));
        assert_eq!(door.verifier.trust(), &third.trust);
    }
}

#[test]
fn a_former_committee_proves_nothing_after_its_epoch() {
    let network = network();
    let (mut robot, mut door) = pair(&network);
    door.verifier.advance(&network.next_epoch(START + hours(1)).1, hours(0)).unwrap();
    robot.refresh(&network, START + hours(2));
    assert_eq!(robot.ask(&mut door, None), Err(Refused(Refusal::Unproved)));
    assert_eq!(door.verifier.now(hours(0)), START + hours(1));
}

#[test]
fn a_handover_of_strangers_changes_nothing() {
    let network = network();
    let (mut robot, mut door) = pair(&network);
    let (strangers, handover) = network.next_epoch(START).0.next_epoch(START + hours(99));
    robot.credentials.handovers = vec![handover];
    robot.refresh(&strangers, START + hours(99));
    assert_eq!(robot.ask(&mut door, None), Err(Refused(Refusal::Unproved)));
    assert_eq!(door.verifier.trust(), &network.trust);
    assert_eq!(door.verifier.now(hours(0)), START);
}

#[test]
fn a_request_needs_a_grant_that_covers_it_or_the_owner() {
    let network = network();
    let (mut robot, mut door) = pair(&network);
    let (open, uncovered) = (request(Actions::COMMAND, "door/open"), Refusal::NotCovered);
    assert_eq!(robot.ask(&mut door, open.clone()), Err(Refused(uncovered)));
    let given = grant(rights(&robot, &door, Actions::COMMAND, "door/*"));
    let given = Grant { expiry: Some(START + hours(2)), ..given };
    robot.credentials.grants = vec![network.prove(&[given.into()], START)];
    let [_, session] = robot.connect(&mut door, open.clone()).unwrap();
    assert_eq!((session.request(), session.validity()), (open.as_ref(), hours(2)));
    for other in [request(Actions::COMMAND, "reset"), request(Actions::READ, "door/open")] {
        assert_eq!(robot.ask(&mut door, other), Err(Refused(uncovered)));
    }
    door.uptime = hours(3);
    assert_eq!(robot.ask(&mut door, open.clone()), Err(Refused(Refusal::GrantVoid)));
    door.device.owner = robot.device.id;
    door.refresh(&network, START + hours(3));
    assert_eq!(robot.ask(&mut door, open), Ok(hours(21)));
}

#[test]
fn the_proof_of_a_grant_ages_by_itself() {
    let network = network();
    let (mut robot, mut door) = pair(&network);
    let given = [grant(rights(&robot, &door, Actions::READ, "*")).into()];
    let mut ask = |ages: &[u64]| {
        let prove = |age: &u64| network.prove(&given, START.before(hours(*age)));
        robot.credentials.grants = ages.iter().map(prove).collect();
        robot.ask(&mut door, request(Actions::READ, "a"))
    };
    assert_eq!(ask(&[25]), Err(Refused(Refusal::Stale)));
    assert_eq!(ask(&[25, 20]), Ok(hours(4)));
    assert_matches!(ask(&[0; Credentials::GRANTS_MAX + 1]), Err(PeerError::TooLarge { .. }));
}

#[test]
fn a_gateway_without_a_device_checks_a_login_online() {
    let (mut robot, mut gateway) = pair(&network());
    (robot.credentials, gateway.credentials) = Default::default();
    let (address, own_key) = (gateway.device.id, robot.key.public_key().id());
    let mut login = |target, request, active_key| {
        let (mut initiator, hello) =
            Initiator::new(target, request, &robot.verifier, &[], &[1; 32]);
        let (mut responder, answer) = gateway.answer(&hello)?;
        let finish = robot.finish(&mut initiator, &answer)?;
        let applicant = responder.handle_finish(&finish, hours(0))?;
        let verdict = applicant.verify_online(active_key, hours(24));
        let result = verdict.map_or_else(|refused| refused.frame, |admitted| admitted.accept().1);
        initiator.handle_result(&result).map(|session| session.validity())
    };
    let pinned = Target::Pinned(address, address.first_key());
    assert_eq!(login(pinned, None, own_key), Ok(hours(24)));
    assert_eq!(login(pinned, None, address.first_key()), Err(Refused(Refusal::WrongKey)));
    assert_eq!(
        login(pinned, request(Actions::READ, "a"), own_key),
        Err(Refused(Refusal::Declined))
    );
    let wrong = Target::Pinned(address, own_key);
    assert_eq!(login(wrong, None, own_key), Err(Unverified(Refusal::WrongKey)));
    assert_eq!(login(Target::Device(address), None, own_key), Err(Unverified(Refusal::Unproved)));
}
