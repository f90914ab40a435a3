//! Posts, follows and reads through `weft_client::host`.

use std::{error::Error, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::StreamExt as _;
use weft_client::host::{
    Attach, ClientError, Cursor, Filter, Final, Followed, Kinds, NewReading, NodeClient, Poster,
    Retry, Said, State,
};
use weft_core::{
    keys::{HostKey, Scheme},
    tx::ContentType,
};

use crate::Outcome;

/// Posts readings until they are final, follows them, and returns the proof of one.
pub(crate) async fn post_and_follow(url: &str) -> Result<Bytes, Box<dyn Error>> {
    let node = NodeClient::new(url)?;
    let key = Arc::new(HostKey::from_seed(Scheme::MlDsa44, &[7; 32])?);
    let poster = Poster::open(node.clone(), key, Attach::Here).await?;
    let poster = poster.with_retry(Retry { tries: 5, patience: Duration::from_secs(20) });
    let posted = poster.post(NewReading::text("rust/temp", "21.4")).await?;
    let json = NewReading::now("rust/temp", ContentType::JSON, b"{\"v\":1}".to_vec());
    poster.post(json).await?;
    let Final::Outcome(fate) = poster.finish(posted.body, Duration::from_secs(30)).await? else {
        return Err("a body without an expiry expired".into());
    };
    assert!(fate.is_settled() && fate.state >= State::Committed, "{fate:?}");
    assert!(fate.outcome.as_ref().is_some_and(|told| told.is_applied() && told.code == "applied"));

    let after = Some(Cursor(posted.position.0 - 1));
    let filter = Filter { after, kinds: Kinds::default(), ..Filter::stream("rust/temp") };
    let mut events = pin!(node.events(filter));
    let Some(Followed::Reading(reading)) = events.next().await.transpose()? else {
        return Err("the first event is no reading".into());
    };
    assert_eq!((reading.id, reading.content.text.as_deref()), (posted.id, Some("21.4")));

    loop {
        match node.proof(posted.id).await {
            Ok(proof) => return Ok(proof),
            Err(ClientError::Refused(problem)) if problem.code == "not_final" => {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// Reads what a node knows.
pub(crate) async fn read(url: &str) -> Outcome {
    let node = NodeClient::new(url)?;
    let page = node.readings("rust/temp", Cursor(0), 10, None).await?;
    let first = page.items.first().ok_or("no reading")?;
    let described = node.transaction(first.id).await?;
    assert!(matches!(&described.content, Said::Data(content) if content.stream == "rust/temp"));
    assert_eq!(node.body(first.body).await?.attachments.first(), Some(&first.id));
    assert_eq!(node.settled(first.body).await?.id, first.id);
    assert!(!node.transaction_bytes(first.id).await?.is_empty());
    assert_eq!(node.transactions(Cursor(0), 2).await?.items.len(), 2);
    let account = node.account(&first.issuer).await?;
    assert!(account.registered && account.ledger.exists && account.next >= 2);
    assert!(!node.history(&first.issuer, Cursor(0), 10).await?.items.is_empty());
    assert!(node.received(&first.issuer, Cursor(0), 10).await?.items.is_empty());
    assert!(node.commit(None).await?.beacon().is_some());
    let offers = node.offers(None, 10, Some("hall/price"), None).await?;
    // None is left a year after the sample was made.
    if let Some(listed) = offers.items.first() {
        assert_eq!((node.offer(listed.id).await?.offer.price, listed.offer.price), (1, 1));
        let channels = node.channels(&listed.seller, None, 10).await?;
        let channel = channels.items.first().ok_or("no channel")?;
        assert_eq!(node.channel(channel.id).await?.terms.deposit, channel.terms.deposit);
    }
    let status = node.status().await?;
    assert!(status.finality.committed > 0 && status.peers == 0 && node.peers().await?.is_empty());
    let readiness = node.readiness().await?;
    assert!(readiness.checks.iter().any(|check| check.name == "store" && check.ok));
    assert!(node.clock().await?.is_some());
    assert!(node.metrics().await?.contains("weft_ready"));
    Ok(())
}
