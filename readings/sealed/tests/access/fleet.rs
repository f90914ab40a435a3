//! Fleet chunks: keys only for readers of all devices, salted excerpts for others, and deletion.

use weft_core::time::Span;
use weft_sealed::access::{
    Denial, Excerpt, FLEET_BYTES_MAX, FLEET_DEVICE, FleetReading, RescuedChunk,
};
use weft_views::ReadScope;

use super::*;

fn fleet_reading(name: &str, generation: u32, value: u64) -> Reading {
    let device = Some(AccountRef { address: DEVICE, generation });
    FleetReading { device, stream: StreamName::parse(name).unwrap(), reading: reading(value) }
        .salted()
}

impl Gateway {
    /// A gateway whose account is that of [`OWNER`].
    fn of_owner() -> Self {
        let gateway = Self::open(Arc::default(), i64::MAX, false);
        let (store, ledger) = (gateway.store.clone(), gateway.ledger.clone());
        let service = AccessService::new(store, ledger, address(OWNER), Arc::new(DeviceVerifier));
        Self { service: Arc::new(service), ..gateway }
    }

    async fn seal_fleet(&self, first: u64, readings: Vec<Reading>, now: Time) {
        self.store.seal_fleet((first..).zip(readings).collect(), now).await.unwrap();
        self.store.finish(&PrivateStream::fleet(), first, BodyId([0xb0; 32])).await.unwrap();
    }

    async fn read_fleet(&self, seed: u8, grant: Option<BodyId>, next: u64) -> Vec<Response> {
        let query = ChunkQuery { grant, stream: PrivateStream::fleet().name, next, follow: false };
        let request =
            Request { account: address(seed), device: FLEET_DEVICE, query: Query::Chunks(query) };
        self.responses(&request.sign(&key(seed), &EXPORTER).unwrap()).await
    }

    async fn excerpts(&self) -> Vec<Excerpt> {
        let responses = self.responses(&signed(READER, Query::Chunks(whole_stream()))).await;
        let excerpt = |response: Response| match Response::from_bytes(&response.to_bytes()).unwrap()
        {
            Response::Excerpt(excerpt) => Some(*excerpt),
            Response::Accepted { .. } | Response::UpToDate { .. } => None,
            other => panic!("{other:?}"),
        };
        responses.into_iter().filter_map(excerpt).collect()
    }
}

#[tokio::test]
async fn only_the_gateway_and_a_grant_for_all_streams_get_the_key_of_a_fleet_chunk() {
    let gateway = Gateway::of_owner();
    gateway.seal_fleet(0, vec![fleet_reading("yard/temp", 1, 7)], NOW).await;
    assert_eq!(readings(&gateway.read_fleet(OWNER, None, 0).await).len(), 1);
    assert_eq!(gateway.read_fleet(READER, None, 0).await, [Response::Denied(Denial::NotOwner)]);
    let one = Some(stream().device);
    for (giver, device, scope, denial) in [
        (OWNER, one, "*", Some(Denial::NotCovered)),
        (OWNER, None, "fleet", Some(Denial::NotCovered)),
        (OWNER, None, "f*", Some(Denial::NotCovered)),
        (STRANGER, None, "*", Some(Denial::Void)),
        (OWNER, None, "*", None),
    ] {
        gateway.change(|view| {
            let grant = &mut view.chain[0].grant;
            (grant.giver, grant.rights.device) = (address(giver), device);
            grant.rights.scope = Scope::parse(scope).unwrap();
        });
        let responses = gateway.read_fleet(READER, Some(GRANT), 0).await;
        match denial {
            Some(denial) => assert_eq!(responses, [Response::Denied(denial)], "{scope}"),
            None => assert_eq!(readings(&responses).len(), 1),
        }
    }
    assert_eq!(gateway.receipts().len(), 2);
}

#[tokio::test]
async fn an_excerpt_has_one_stream_of_one_owner_and_confirms_no_guess() {
    let gateway = Gateway::of_owner();
    for first in [0, 10] {
        let others = [fleet_reading("yard/temp", 1, 7), fleet_reading("hall/temp", 0, 8)];
        let own = fleet_reading("hall/temp", 1, 9);
        gateway.seal_fleet(first, [vec![own], others.to_vec()].concat(), NOW).await;
    }
    gateway.seal_fleet(20, vec![fleet_reading("yard/temp", 1, 7)], NOW).await;
    let [one, equal, without] = gateway.excerpts().await.try_into().unwrap();
    assert_eq!(without.readings, []);
    for excerpt in [&one, &equal] {
        let [proven] = excerpt.readings.as_slice() else { panic!("{excerpt:?}") };
        assert_eq!(FleetReading::parse(&proven.reading).unwrap().reading, reading(9));
        assert!(proven.is_in(&excerpt.batch) && !proven.is_in(&without.batch));
    }
    let paths = [&one, &equal].map(|excerpt| excerpt.readings[0].path.digests());
    assert!(paths[0].iter().all(|digest| !paths[1].contains(digest)), "equal neighbours");
    let receipts = gateway.receipts();
    assert_eq!(Vec::from_iter(receipts.iter().map(|(_, it)| (it.first, it.last))), [(0, 1)]);
    assert_eq!(gateway.store.oldest_unread().await.unwrap(), Some(NOW), "no export is complete");
}

#[tokio::test]
async fn rescued_readings_reach_only_their_readers_and_are_deleted_by_age() {
    let fleet = PrivateStream::fleet();
    let own = fleet_reading("hall/temp", 1, 9);
    let waiting = vec![
        (0, fleet_reading("yard/temp", 1, 7)),
        (1, fleet_reading("hall/temp", 0, 8)),
        (2, own.clone()),
    ];
    let lost = Gateway::of_owner();
    lost.store.skip_to(&fleet, 2).await.unwrap();
    let batch = lost.store.seal_fleet(waiting.clone(), NOW).await.unwrap().batch;
    let gateway = Gateway::of_owner();
    let chunk = RescuedChunk {
        body: BodyId([1; 32]),
        batch,
        readings: waiting,
        signatures: Default::default(),
        is_imported: false,
    };
    assert_eq!(gateway.store.rescue(&fleet, chunk, NOW).await.unwrap(), 0..3);
    let cut_readings = async || {
        let responses = gateway.responses(&signed(READER, Query::Readings(whole_stream()))).await;
        let readings = responses.into_iter().flat_map(|response| match response {
            Response::Cut(chunk) => chunk.readings,
            _ => Vec::new(),
        });
        Vec::from_iter(readings)
    };
    assert_eq!(cut_readings().await, [(2, own)]);
    // An exporter stores only proved chunks.
    assert!(gateway.read_fleet(OWNER, None, 0).await.contains(&Response::Pruned { first: 3 }));

    assert_eq!(gateway.store.prune_fleet(NOW).await.unwrap(), 0);
    assert_eq!(gateway.store.prune_fleet(NOW + Span::from_millis(1)).await.unwrap(), 1);
    assert_eq!(cut_readings().await, []);
    assert!(gateway.has_no_chunks());
}

#[tokio::test]
async fn the_excerpts_of_a_full_chunk_fit_into_frames() {
    let gateway = Gateway::of_owner();
    let mut large = fleet_reading("hall/temp", 1, 0);
    large.bytes.resize(FLEET_BYTES_MAX / 4_095 - 14, b'0');
    gateway.seal_fleet(0, vec![large; 4_095], NOW).await;
    let excerpts = gateway.excerpts().await;
    assert_eq!(excerpts.iter().position(|one| one.is_last), Some(excerpts.len() - 1));
    assert!(excerpts.iter().flat_map(|one| &one.readings).map(|one| one.item).eq(0..4_095));
}

#[tokio::test]
async fn old_chunks_are_deleted_once_final_and_readers_learn_the_gap() {
    let (gateway, time) = (Gateway::of_owner(), |seconds| NOW + Span::from_secs(seconds));
    for number in 0..3 {
        gateway.seal_fleet(number, vec![fleet_reading("a/b", 1, number)], time(number)).await;
    }
    gateway.store.seal_fleet(vec![(3, fleet_reading("a/b", 1, 3))], time(3)).await.unwrap();
    assert_eq!(gateway.store.prune_fleet(time(2)).await.unwrap(), 2);
    assert_eq!(gateway.store.oldest_unread().await.unwrap(), Some(time(2)));
    let responses = gateway.read_fleet(OWNER, None, 0).await;
    assert_eq!((&responses[1], readings(&responses).len()), (&Response::Pruned { first: 2 }, 1));
    assert_eq!(gateway.store.oldest_unread().await.unwrap(), Some(time(3)));
    assert_eq!(gateway.store.prune_fleet(time(9)).await.unwrap(), 1, "a pending chunk stays");
    let ahead = gateway.read_fleet(OWNER, None, 5).await;
    assert_eq!(ahead.last(), Some(&Response::Denied(Denial::NoChunk)));
}

#[tokio::test]
async fn a_grant_with_a_start_gets_no_key_and_no_earlier_reading_of_a_fleet_chunk() {
    let (gateway, start) = (Gateway::of_owner(), NOW + Span::from_secs(1));
    let late = |name| Reading { time: start, ..fleet_reading(name, 1, 2) };
    let early = || fleet_reading("hall/temp", 1, 1);
    gateway.seal_fleet(0, vec![early()], NOW).await;
    gateway.seal_fleet(10, vec![early(), late("hall/temp"), late("yard/temp")], NOW).await;
    gateway.seal_fleet(20, vec![late("hall/temp")], NOW).await;
    gateway.change(|view| {
        let rights = &mut view.chain[0].grant.rights;
        rights.device = None;
        rights.scope = ReadScope::new(Scope::all(), Some(start)).to_scope().unwrap();
    });
    let read = async |device, query| {
        let request = Request { account: address(READER), device, query };
        let responses = gateway.responses(&request.sign(&key(READER), &EXPORTER).unwrap()).await;
        let describe = |response: &Response| match response {
            Response::Chunk(chunk) => Some(format!("key {}", chunk.batch.chunk)),
            Response::Excerpt(one) => {
                let items = Vec::from_iter(one.readings.iter().map(|proven| proven.item));
                Some(format!("{items:?} of {}", one.batch.chunk))
            }
            Response::Pruned { first } => Some(format!("gap to {first}")),
            Response::Skipped { next } => Some(format!("skip to {next}")),
            Response::Accepted { .. } | Response::UpToDate { .. } => None,
            other => panic!("{other:?}"),
        };
        Vec::from_iter(responses.iter().filter_map(describe)).join(", ")
    };
    let fleet = || ChunkQuery { stream: PrivateStream::fleet().name, ..whole_stream() };
    assert_eq!(read(DEVICE, Query::Chunks(whole_stream())).await, "gap to 1, [1] of 1, [0] of 2");
    assert_eq!(read(FLEET_DEVICE, Query::Readings(fleet())).await, "skip to 1, [1, 2] of 1, key 2");
    assert_eq!(read(FLEET_DEVICE, Query::Chunks(fleet())).await, "gap to 2, key 2");
    assert_eq!(gateway.store.oldest_unread().await.unwrap(), Some(NOW), "no export is complete");
    let page = gateway.store.read_remaining(&stream(), start, 0..3).await.unwrap();
    let expected = Reading { time: start, ..reading(2) };
    let found = Vec::from_iter(page.chunks.into_iter().flat_map(|chunk| chunk.readings));
    assert_eq!(found, [(1, expected.clone()), (0, expected)]);
}
