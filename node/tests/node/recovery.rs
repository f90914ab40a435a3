//! Recovery commands: authentication, and a recovery file after the loss of the committee.

use std::assert_matches;

use weft_api::{
    Readers,
    network::{RecoveryCommand, Trust, TrustError},
};
use weft_core::{
    checkpoint::Vote,
    codec::Encode as _,
    committee::Committee,
    epoch::Handover,
    keys::{HostVerifier, Sign as _},
};

use crate::support::{
    World,
    account::Account,
    governance::{client, node_key},
    http::Api,
};

const ROUTE: &str = "/v1/network/recovery";

#[tokio::test(flavor = "multi_thread")]
async fn a_command_needs_the_node_key_and_is_valid_once() {
    let world = World::of(&["a"]);
    let mut config = world.config("a", &[]);
    config.api.readers = Readers::Tokens;
    let node = world.start_with("a", config).await;
    let api = Api::of(&node);
    api.settle(&Account::new(&world.genesis, 1).reading("hall/temp", "1")).await.expect(201);
    let network = client(&node).network().await.unwrap();
    assert_eq!(network.last_commit.record(), None, "a record needs a token");
    let opened = api.get_with_token("/v1/network", node.reader_token()).await;
    assert!(opened.json["last_commit"]["record"].is_string());

    let challenge = data_encoding::HEXLOWER.decode(network.challenge.as_bytes()).unwrap();
    let challenge: [u8; 32] = challenge.try_into().unwrap();
    let index = weft_core::units::CommitIndex(network.last_commit.index);
    let commit = Vote { index, id: network.last_commit.id };
    let command = RecoveryCommand::Sign { commit, without: Vec::new() };
    let signed_by = |name| {
        let signature = World::seed(name).key().unwrap().sign(&command.message(&challenge));
        [challenge.as_slice(), &command.to_bytes(), signature.unwrap().as_bytes()].concat()
    };
    let mut altered = signed_by("a");
    altered[40] ^= 1;
    for (request, expected) in [
        (Vec::new(), (400, "malformed")),
        (vec![0; 600_000], (413, "too_long")),
        (signed_by("b"), (403, "not_operator")),
        (altered, (403, "not_operator")),
        (signed_by("a"), (409, "too_early")),
        (signed_by("a"), (409, "challenge")),
    ] {
        assert_eq!(api.post(ROUTE, request).await.code(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_file_starts_an_epoch_that_verifiers_must_trust_anew() {
    let world = World::of(&["a"]);
    let device = Account::new(&world.genesis, 1);
    let lost = world.start("a", &[]).await;
    let before = Api::of(&lost).certify(&device).await;
    lost.shutdown().await;
    // The disk of the only validator survives, and its key does not.
    let node = world.start_with("b", world.config("a", &[])).await;
    let (api, client) = (Api::of(&node), client(&node));
    let network = client.network().await.unwrap();
    let mut config = network.config.decoded().successor(network.next_number);
    config.committee = Committee::of([node_key("b")]).unwrap();
    let last = network.last_commit.record().unwrap().clone();
    let handover = Handover { config, last, signers: Vec::new() };
    let command = RecoveryCommand::Trust { handover: Box::new(handover.clone()) };
    for _ in 0..2 {
        client.recover(&World::seed("b").key().unwrap(), &command).await.unwrap();
    }
    api.until_epoch(1).await;
    let after = api.certify(&device).await;

    assert_eq!(api.get(&format!("/v1/proofs/{after}")).await.code(), (409, "not_linked"));
    let epoch = client.network_config(1).await.unwrap();
    assert_eq!((epoch.previous, epoch.next, epoch.from_recovery_file), (Some(0), None, true));
    let mut trust = Trust::from(&world.genesis);
    assert_matches!(client.advance_trust(&mut trust).await, Err(TrustError::Unsigned(1)));
    trust.assume(&handover);
    for body in [before, after] {
        let proof = client.epoch_proof(body, 1).await.unwrap();
        proof.verify(&trust.config, trust.network(), &HostVerifier, None).unwrap();
    }
    let mut foreign = Trust::from(&World::of(&["c"]).genesis);
    assert_matches!(client.advance_trust(&mut foreign).await, Err(TrustError::OtherConfig(0)));
}
