//! Golden bytes of all frames and of a token, and the fuzz bodies on mutations of them.

use std::sync::LazyLock;

use proptest::{prelude::*, sample::Index};
use weft_core::{
    codec::Encode as _,
    device::{Actions, Rights},
    fuzz::Golden,
};
use weft_device::peer::{DelegationToken, fuzz};

use crate::world::{START, grant, hours, network, pair, request, rights};

const GOLDEN: Golden = Golden::new(include_str!("golden.txt"), 48);

static SAMPLES: LazyLock<Vec<(&str, Vec<u8>)>> = LazyLock::new(|| {
    let network = network();
    let (mut robot, mut door) = pair(&network);
    let given = rights(&robot, &door, Actions::COMMAND, "open");
    let parent = grant(Rights { may_delegate: true, ..given.clone() });
    let genesis = network.trust.genesis;
    let token = DelegationToken::issue(genesis, &parent, given, (START, hours(1)), &robot.key);
    robot.credentials.grants = vec![network.prove(&[parent.into()], START)];

    let (mut initiator, hello) = robot.hello(&door, request(Actions::COMMAND, "open"));
    let (mut responder, answer) = door.answer(&hello).unwrap();
    let finish = robot.finish(&mut initiator, &answer).unwrap();
    let (_, result) = door.decide(responder.handle_finish(&finish, hours(0)).unwrap());
    let data = initiator.handle_result(&result).unwrap().seal(b"now", hours(0)).unwrap();
    vec![
        ("hello", hello),
        ("answer", answer),
        ("finish", finish),
        ("result", result),
        ("data", data),
        ("token", token.unwrap().to_bytes()),
        ("statement", fuzz::sample_statement()),
    ]
});

#[test]
fn frames_and_tokens_have_frozen_bytes() {
    // Shown on a failure: the new text after a deliberate change of the format.
    println!("{}", GOLDEN.render(&SAMPLES));
    GOLDEN.check(&SAMPLES);
}

fn mutated() -> impl Strategy<Value = Vec<u8>> {
    let edits = prop::collection::vec((any::<Index>(), 0..400_usize, any::<u8>()), 0..3);
    (any::<Index>(), edits, any::<Option<Index>>()).prop_map(|(sample, edits, cut)| {
        let mut bytes = sample.get(&SAMPLES).1.clone();
        // Keys and signatures are most of the bytes, and the structure is near the start.
        for (anywhere, near_start, byte) in edits {
            let length = bytes.len();
            (bytes[anywhere.index(length)], bytes[near_start % length]) = (byte, byte);
        }
        bytes.truncate(cut.map_or(usize::MAX, |cut| cut.index(bytes.len())));
        bytes
    })
}

proptest! {
    #[test]
    fn decoded_values_encode_to_the_same_bytes(bytes in mutated()) {
        fuzz::values_round_trip(&bytes);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn a_foreign_frame_is_discarded_in_every_state(bytes in mutated()) {
        fuzz::foreign_frame_is_discarded(&bytes);
    }
}
