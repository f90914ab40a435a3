//! Sharing: partners at the same and at another gateway see their events, and no others.

use std::sync::Arc;

use weft_core::{
    device::{AccountRef, Actions, Receiver, Rights, Scope},
    digest::BodyId,
    epoch::Trust,
    keys::{HostVerifier, Scheme},
    market::batch::Reading,
    time::Time,
    tx::{ContentType, DeviceOperation, GrantIssuance, GrantUpdate, Payload, StreamName},
};
use weft_gateway::Clock;
use weft_keys::Seed;
use weft_node::config::Readers;
use weft_registry::{OperatorToken, Source};
use weft_sealed::access::{PrivateStore, PrivateStream};
use weft_trace::{Record, TraceFile};

use super::*;
use crate::{
    fleet::{Fleet, address, apply},
    private::closed_store,
    support::open,
};

/// Number of the account that reads all sources.
const READER: u8 = 30;

/// Lets `company` follow a stream of `source`, and returns the Grant.
async fn follow(fleet: &Fleet, company: &Company, source: &Company, stream: &str) -> BodyId {
    let receiver = Receiver::Account(AccountRef { address: address(READER), generation: 0 });
    let rights = Rights::new(receiver, Actions::READ, Scope::parse(stream).unwrap());
    let issuance = GrantIssuance::New { rights, expiry: None };
    let grant = apply(&fleet.owner, Payload::GrantIssuance(Box::new(issuance))).await;
    let key = PathBuf::from(format!("{grant}.key"));
    let seed = Seed { scheme: Scheme::MlDsa44, bytes: [READER; 32] };
    seed.store(&company.registry.with_file_name(&key)).unwrap();
    let endpoint = PrivateDevices::load(&source.registry).unwrap().unwrap().endpoint().unwrap();
    let gateway = format!("{}@{}", endpoint.id, endpoint.address);
    let (device, account) = (source.claim.address.clone(), address_text(READER));
    let entry = Source::new(gateway, device, stream.into(), Some(grant.to_string()), account, key);
    company.edit(|all| {
        all.company_mut(&company.name, &company.claim).sources.insert(source.name.clone(), entry);
    });
    grant
}

async fn wait_for_source(company: &Company, gateway: &Gateway, state: &str) {
    WAIT.until_async(async || {
        company.get(gateway, "/sources").await.1["sources"][0]["state"] == state
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn partners_trace_the_shared_events_until_the_access_ends() {
    let (fleet, far) = (Fleet::start(Readers::Open, &[20, 21, 22]).await, TestNetwork::new());
    let farm = Company::new(&fleet.network, "farm", 20);
    let packer = Company::new(&fleet.network, "packer", 21);
    let shop = Company::new(&far, "shop", 22);
    let here = fleet.network.gateway(fleet.api.url()).await;
    let there = open(far.config(fleet.api.url()), 8, &Clock::default()).await;
    let (to_packer, stream) = farm.share("packer");
    follow(&fleet, &packer, &farm, &stream).await;
    let ((to_shop, stream), (to_rival, _)) = (packer.share("shop"), packer.share("rival"));
    let grant = follow(&fleet, &shop, &packer, &stream).await;
    wait_for_source(&shop, &there, "empty").await;

    let harvest = to_packer.capture(&here, &[event("harvest")]).await;
    to_shop.capture(&here, &[event("sent"), event("wrong")]).await;
    to_rival.capture(&here, &[event("rival")]).await;
    let declaration = json!({"declarationTime": "2026-06-02T08:00:00Z"});
    let withdrawal = changed(event("wrong"), "errorDeclaration", declaration);
    packer.wait(&here, &packer.capture(&here, &[withdrawal, event("own")]).await).await;
    farm.wait(&here, &harvest).await;
    wait_for_source(&packer, &here, "following").await;
    wait_for_source(&shop, &there, "following").await;
    assert_eq!(farm.trace(&here).await.0, "harvest");
    assert_eq!(packer.trace(&here).await.0, "harvest own rival sent");
    assert_eq!(packer.query(&here, "/events?own=true").await, "own rival sent wrong wrong");
    assert_eq!(to_rival.query(&here, "/events").await, "rival");
    assert_eq!(shop.query(&there, "/events").await, "sent wrong wrong");

    let (_, answer) = packer.get(&here, "/trace/RASPBERRY7?proofs=true").await;
    let file = TraceFile::from_bytes(answer["file"].to_string().as_bytes()).unwrap();
    let verified = file.verify(&Trust::from(&fleet.network.genesis), &HostVerifier);
    assert_eq!((verified.faults, verified.trace.unwrap().events.len()), (Vec::new(), 4));

    apply(&fleet.owner, Payload::GrantUpdate(GrantUpdate::Revoke(vec![grant]))).await;
    wait_for_source(&shop, &there, "refused").await;
    // The device ends before its last event is final.
    to_shop.capture(&here, &[event("late")]).await;
    let (events, warnings) = shop.trace(&there).await;
    assert!(events == "sent" && warnings.contains("revoked"), "{events}: {warnings}");
    assert!(!warnings.contains("no longer followed"), "{warnings}");
    shop.edit(|all| all.company_mut(&shop.name, &shop.claim).sources.clear());
    let (events, warnings) = shop.trace(&there).await;
    assert!(events == "sent" && warnings.contains("packer: no longer followed"), "{warnings}");
    fleet.update(21, DeviceOperation::Retire).await;
    WAIT.until_async(async || packer.get(&here, "/events").await.0 == 401).await;
    let kept = Company { base: format!("/epcis/{}-1", address_text(21)), ..packer };
    assert_eq!(kept.get(&here, "/events").await.0, 401);
    let token = OperatorToken::beside(&kept.registry).load_or_create().unwrap();
    let operator = Company { token, ..kept };
    WAIT.until_async(async || operator.trace(&here).await.0 == "harvest late own rival sent").await;
    WAIT.until_async(async || operator.trace(&here).await.1.contains("farm: no longer followed"))
        .await;
    assert!(!operator.trace(&here).await.1.contains("source packer"));
    assert_eq!(operator.post(&here, document(&[event("new")])).await.0, 401);
    tokio::join!(here.shutdown(), there.shutdown());
    fleet.node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_stops_at_a_chunk_that_differs_from_the_ledger() {
    let fleet = Fleet::start(Readers::Open, &[20, 21]).await;
    let farm = Company::new(&fleet.network, "farm", 20);
    let packer = Company::new(&fleet.network, "packer", 21);
    let other_body = follow(&fleet, &packer, &farm, "farm/epcis").await;
    let chunks = PrivateStore::open(Arc::new(closed_store(&fleet.network).await));
    let device = AccountRef { address: address(20), generation: 1 };
    let stream = PrivateStream { device, name: StreamName::parse("farm/epcis").unwrap() };
    let bytes = Record::from_event(event("forged")).unwrap().to_reading([0; 16]);
    let reading = Reading { time: Time::ZERO, content_type: ContentType::JSON, bytes };
    chunks.seal(&stream, vec![(0, reading)]).await.unwrap();
    chunks.finish(&stream, 0, other_body).await.unwrap();
    drop(chunks);
    drop(closed_store(&fleet.network).await);

    let gateway = fleet.network.gateway(fleet.api.url()).await;
    wait_for_source(&packer, &gateway, "stopped").await;
    let (events, warnings) = packer.trace(&gateway).await;
    assert!(events.is_empty() && warnings.contains("farm: invalid proof"), "{events}: {warnings}");
    gateway.shutdown().await;
    fleet.node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreachable_source_is_named_and_followed_across_a_loss_of_its_chunks() {
    let (fleet, far) = (Fleet::start(Readers::Open, &[20, 21, 22]).await, TestNetwork::new());
    let (farm, shop) = (Company::new(&fleet.network, "farm", 20), Company::new(&far, "shop", 21));
    follow(&fleet, &shop, &farm, "farm/epcis").await;
    let there = open(far.config(fleet.api.url()), 8, &Clock::default()).await;
    let publish = async |name: &str, expected: &str| {
        let here = fleet.network.gateway(fleet.api.url()).await;
        WAIT.until_async(async || farm.get(&here, "").await.0 == 200).await;
        farm.wait(&here, &farm.capture(&here, &[event(name)]).await).await;
        assert_eq!(farm.query(&here, "/events").await, expected);
        wait_for_source(&shop, &there, "following").await;
        assert_eq!(shop.query(&there, "/events").await, expected);
        here.shutdown().await;
    };
    publish("a", "a").await;
    let (events, warnings) = shop.trace(&there).await;
    assert!(events == "a" && warnings.contains("source farm"), "{events}: {warnings}");
    assert!(warnings.contains("the result can be incomplete"), "{warnings}");

    fleet.network.forget("gateway/private");
    publish("b", "a b").await;
    assert!(!shop.trace(&there).await.1.contains("gap"), "the follower has the lost chunk");

    let late = TestNetwork::new();
    let mart = Company::new(&late, "mart", 22);
    follow(&fleet, &mart, &farm, "farm/epcis").await;
    let here = fleet.network.gateway(fleet.api.url()).await;
    let later = open(late.config(fleet.api.url()), 7, &Clock::default()).await;
    wait_for_source(&mart, &later, "following").await;
    let (events, warnings) = mart.trace(&later).await;
    assert!(events == "b" && warnings.contains("source farm: gap"), "{events}: {warnings}");
    later.shutdown().await;
    here.shutdown().await;
    there.shutdown().await;
    fleet.node.shutdown().await;
}
