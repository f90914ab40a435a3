//! The history feed: all transactions in ledger order, with the parts of their proofs.

use weft_api::{
    NodeClient,
    content::history::{HistoryCommit, HistoryPage, HistoryPosition},
};
use weft_core::{
    codec::{Decode as _, Encode as _},
    commit::merkle,
    digest::BodyId,
    epoch::{ConfigChange, PROTOCOL_BUNDLES},
    keys::HostVerifier,
    time::Time,
    tx::{
        Bundle, BundleMember, ContentType, Data, GrantConfirmation, Payload, SealedBody, StreamName,
    },
    units::CommitIndex,
};

use crate::support::{
    World,
    account::Account,
    governance::{client, proposal},
    http::Api,
};

/// Reads pages until one has the body `last`.
async fn pages_until(node: &NodeClient, proofs: bool, last: BodyId) -> Vec<HistoryPage> {
    let (mut pages, mut after) = (Vec::<HistoryPage>::new(), None);
    while !bodies(&pages).iter().any(|(_, body)| *body == last) {
        let page = node.history_page(after, proofs).await.unwrap();
        after = Some(page.commits.last().expect("the node certifies commits").last());
        pages.push(page);
    }
    pages
}

fn bodies(pages: &[HistoryPage]) -> Vec<(HistoryPosition, BodyId)> {
    let of = |commit: &HistoryCommit| {
        let numbered = (commit.first_leaf..).zip(&commit.transactions);
        let at = |leaf| HistoryPosition::new(commit.record.index, leaf);
        Vec::from_iter(numbered.map(|(leaf, one)| (at(leaf), one.body.as_ref().unwrap().id())))
    };
    pages.iter().flat_map(|page| &page.commits).flat_map(of).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_have_each_transaction_once_with_a_certificate() {
    let world = World::of_one(&[1]);
    let node = world.start("a", &[]).await;
    let (api, client, ann) = (Api::of(&node), client(&node), Account::new(&world.genesis, 1));
    api.settle(&ann.reading("hall/temp", "first")).await.expect(201);
    // More than one page.
    let sent = Vec::from_iter((0..200).map(|_| ann.reading("hall/temp", &"7".repeat(22_000))));
    for group in sent.chunks(20) {
        assert!(client.submit_bodies(group).await.unwrap().refused.is_none());
    }
    for sealed in &sent {
        client.settled(sealed.body.id()).await.unwrap();
    }
    let last = ann.reading("hall/temp", "last");
    let commit = api.settle(&last).await.json["commit"].as_u64().unwrap();
    api.until_certified(commit).await;

    let pages = pages_until(&client, true, last.body.id()).await;
    assert!(pages[0].more && pages[0].to_bytes().len() < (4 << 20) + (64 << 10));
    let all = bodies(&pages);
    assert_eq!(all.len(), sent.len() + 2);
    assert!(all.is_sorted_by(|one, next| one.0 < next.0));
    assert!(sent.iter().all(|sealed| all.iter().any(|(_, body)| *body == sealed.body.id())));
    assert_eq!(bodies(&pages_until(&client, false, last.body.id()).await), all);
    for page in &pages {
        assert_eq!(HistoryPage::from_bytes(&page.to_bytes()).as_ref(), Ok(page));
        page.commits.iter().for_each(|commit| check_proof_parts(&world, page, commit));
    }
    for pair in all.windows(2).step_by(67) {
        let page = client.history_page(Some(pair[0].0), false).await.unwrap();
        assert_eq!(bodies(&[page])[0], pair[1], "a page can begin inside a commit");
    }

    let shown = api.get(&format!("/v1/history?after={}", all[all.len() - 2].0)).await.expect(200);
    let found = shown.json["commits"].as_array().unwrap().iter().find(|it| it["index"] == commit);
    assert_eq!(found.unwrap()["transactions"][0]["signed"]["content"]["text"], "last");
    assert_eq!(api.get("/v1/history?after=7").await.code(), (400, "parameter"));

    let governor = world.governor("a");
    api.settle(&governor.reading("start", "1")).await.expect(201);
    let upgrade = proposal(ConfigChange::Protocol(PROTOCOL_BUNDLES));
    assert_eq!(api.outcome(&governor, upgrade).await, "applied");
    api.until_epoch(1).await;
    let commit = api.settle(&ann.reading("hall/temp", "new")).await.json["commit"].as_u64();
    let from = HistoryPosition::end_of(CommitIndex(commit.unwrap()));
    check_bundles(&api, &client, &ann, from).await;
}

fn bundle(ann: &Account, count: u64) -> SealedBody {
    let member = |number: u64| BundleMember {
        time: Time::from_millis(1_700_000_000_000 + number),
        data: Data {
            stream: StreamName::parse(&format!("fleet/{number}")).unwrap(),
            content_type: ContentType::TEXT,
            bytes: number.to_string().into_bytes().into(),
        },
    };
    ann.say(Payload::Bundle(Bundle::new([7; 16], (0..count).map(member).collect()).unwrap()))
}

/// The bytes have whole bundles for each client, and JSON lists each member by default.
async fn check_bundles(api: &Api, client: &NodeClient, ann: &Account, from: HistoryPosition) {
    let confirmation = Payload::GrantConfirmation(GrantConfirmation { grants: vec![BodyId::ZERO] });
    let sent = [bundle(ann, 3), ann.say(confirmation), ann.reading("fleet/0", "3"), bundle(ann, 2)];
    assert!(client.submit_bodies(&sent).await.unwrap().refused.is_none());
    let ids = sent.each_ref().map(|sealed| sealed.body.id());
    api.until_certified(client.settled(ids[3]).await.unwrap().fate.commit.unwrap()).await;
    let answer = api.get_bytes(&format!("/v1/history?proofs=true&after={from}")).await;
    let page = HistoryPage::from_bytes(&answer.expect(200).bytes).unwrap();
    assert!(page.commits.iter().all(|commit| commit.link.is_some() == (commit.record.leaves > 0)));
    let whole = bodies(&[page]);
    assert_eq!(Vec::from_iter(whole.iter().map(|(_, id)| *id)), ids);

    let members = |at: usize, count| (0..count).map(move |index| ids[at].member(index));
    let expected = Vec::from_iter(members(0, 3).chain([ids[1], ids[2]]).chain(members(3, 2)));
    let shown = api.get(&format!("/v1/history?after={from}")).await.expect(200);
    let commits = shown.json["commits"].as_array().unwrap().iter();
    let shown = Vec::from_iter(commits.flat_map(|it| it["transactions"].as_array().unwrap()));
    let texts = Vec::from_iter(expected.iter().map(BodyId::to_string));
    assert_eq!(Vec::from_iter(shown.iter().map(|it| it["body"].as_str().unwrap())), texts);
    assert_eq!((&shown[2]["member"], &shown[2]["leaf"]), (&2.into(), &shown[0]["leaf"]));
    assert_eq!(shown[2]["signed"]["content"]["text"], "2");
}

fn check_proof_parts(world: &World, page: &HistoryPage, commit: &HistoryCommit) {
    let record = &commit.record;
    assert_eq!(commit.link.is_some(), commit.first_leaf == 0 && record.leaves > 0);
    let Some(link) = &commit.link else { return };
    let certified = page.certified.iter().find(|one| one.record.index == link.certified).unwrap();
    let (committee, network) = (&world.genesis.committee, world.genesis.network());
    certified.certificate.verify(committee, network, &HostVerifier).unwrap();
    assert_eq!(certified.certificate.vote, certified.record.vote());
    assert!(certified.record == *record || certified.record.follows(record.vote(), &link.path));
    let leaves = Vec::from_iter(commit.transactions.iter().map(|one| one.leaf));
    assert!(leaves.len() < record.leaves as usize || merkle::root(&leaves) == record.order_root);
}
