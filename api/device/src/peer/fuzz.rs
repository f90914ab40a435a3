//! Fuzz targets: properties that hold for any input bytes. Each panics on a violation.

use alloc::vec::Vec;

use weft_core::{
    codec::Encode as _,
    fuzz::round_trip,
    keys::{DeviceVerifier, Sign as _},
    time::{Span, Time},
};

use super::{
    Credentials, DelegationToken, Identity, Initiator, PeerError, Request, Responder, Target,
    Verifier,
    frame::{AnswerHeader, Hello},
    model::{self, ModelNetwork},
    statement::Statement,
};

/// Decoding never panics, and decoded values encode to the same bytes.
pub fn values_round_trip(data: &[u8]) {
    round_trip::<Hello>(data);
    round_trip::<AnswerHeader>(data);
    round_trip::<Statement>(data);
    round_trip::<Request>(data);
    round_trip::<DelegationToken>(data);
}

/// A valid statement with a proof, as a start for mutations: frames only contain it encrypted.
pub fn sample_statement() -> Vec<u8> {
    let key = model::key(1);
    let network = ModelNetwork::new("fuzz", 1);
    let address = model::address(&key);
    let device = Some(network.prove(&[model::device(&key, address).into()], Time::ZERO));
    let handovers = [network.next_epoch(Time::ZERO).1].into();
    let credentials = Credentials { handovers, device, ..Credentials::default() };
    Statement { address, key: key.public_key().clone(), epoch: 0, credentials, request: None }
        .to_bytes()
}

/// A foreign frame is discarded in every state, and the handshake then completes.
pub fn foreign_frame_is_discarded(data: &[u8]) {
    let key = model::key(1);
    let credentials = Credentials::default();
    let uptime = Span::default();
    let own = Identity { address: model::address(&key), key: &key, credentials: &credentials };
    let mut verifier = Verifier::new(ModelNetwork::new("fuzz", 1).trust, &DeviceVerifier, uptime);
    let discarded = Some(PeerError::Discarded);

    let _ = Responder::new(data, own, &verifier, &[], &[3; 32]);
    let target = Target::Pinned(own.address, key.public_key().id());
    let (mut initiator, hello) = Initiator::new(target, None, &verifier, &[], &[1; 32]);
    let (mut responder, answer) =
        Responder::new(&hello, own, &verifier, &[], &[2; 32]).expect("a valid Hello");
    assert_eq!(initiator.handle_answer(data, own, &mut verifier, uptime).err(), discarded);
    let finish = initiator.handle_answer(&answer, own, &mut verifier, uptime).expect("an Answer");
    assert_eq!(responder.handle_finish(data, uptime).err(), discarded);
    let applicant = responder.handle_finish(&finish, uptime).expect("a valid Finish");
    let admitted = applicant.verify_online(key.public_key().id(), Span::from_secs(1));
    let (mut session, result) = admitted.expect("the active key").accept();
    assert_eq!(initiator.handle_result(data).err(), discarded);
    initiator.handle_result(&result).expect("a valid Result");
    assert_eq!(session.open(data, uptime).err(), discarded);
}
