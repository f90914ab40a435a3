//! Samples of the frames and records of private streams.

use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    commit::merkle::{self, Path},
    device::{Actions, Purpose, Scope},
    digest::{BodyId, KeyId},
    keys::{PublicKey, Scheme, Signature},
    market::batch::Reading,
    time::Time,
    tx::{ContentType, StreamName},
};
use weft_market::seal::Sealed;
use weft_sealed::access::{
    ChunkQuery, CutChunk, Denial, Excerpt, ProvenReading, Query, QueryToken, Receipt, ReceiptLog,
    ReceiptPage, ReceiptRoot, ReleasedChunk, Request, Response, SignedRequest, TokenQuery,
};

const GRANT: BodyId = BodyId([0x67; 32]);
const READER: Address = Address::of(KeyId([0x4e; 32]));
const DEVICE: Address = Address::of(KeyId([0xde; 32]));

fn signed(query: Query, scheme: Scheme) -> SignedRequest {
    let key = PublicKey::new(scheme, vec![0x6b; scheme.public_key_bytes()].into()).unwrap();
    let signature = Signature::new(scheme, vec![0x51; scheme.signature_bytes()].into()).unwrap();
    SignedRequest { request: Request { account: READER, device: DEVICE, query }, key, signature }
}

/// One value of each type, by name.
pub(crate) fn samples(sealed: Sealed) -> Vec<(&'static str, Vec<u8>)> {
    let stream = StreamName::parse("hall/temp").unwrap();
    let receipt = Receipt {
        number: 5,
        time: Time::from_millis(1_760_000_000_000),
        grant: Some(GRANT),
        reader: READER,
        device: DEVICE,
        stream: stream.id(),
        first: 41_200,
        last: 41_263,
        action: Actions::READ,
        purpose: Purpose::from_name("research").unwrap(),
        salt: [0x5a; 16],
    };
    let digests = [[1; 32], receipt.digest()];
    let previous = ReceiptLog { device: DEVICE, owner: READER }.id();
    let root = ReceiptRoot { first: 4, count: 2, root: merkle::root(&digests), previous };
    let receipts = vec![(receipt.clone(), Path::to(&digests, 1).unwrap())];
    let query = ChunkQuery { grant: Some(GRANT), stream, next: 6, follow: true };
    let get_readings = signed(Query::Readings(query.clone()), Scheme::MlDsa44);
    let access = signed(Query::Chunks(query), Scheme::MlDsa65);
    let Sealed { batch, ciphertext } = sealed;
    let reading =
        Reading { time: receipt.time, content_type: ContentType::TEXT, bytes: vec![0x37] };
    let one_reading = [vec![1, 0], reading.to_bytes(), vec![0, 0]].concat();
    let cut = CutChunk::from_bytes(&[vec![0xba; 32], batch.to_bytes(), one_reading].concat());
    let erased = vec![Time::ZERO..Time::from_millis(7), Time::from_millis(9)..receipt.time];
    let readings = Vec::from_iter(ProvenReading::of(&[reading.clone(), reading], 1));
    let excerpt =
        Excerpt { body: BodyId([0xba; 32]), batch: batch.clone(), is_last: true, readings };
    let chunk = ReleasedChunk { body: BodyId([0xba; 32]), batch, key: [0x77; 32], ciphertext };
    let mut samples = vec![
        ("access", access.to_bytes()),
        ("access-digest", access.request.digest(&[0xee; 32]).to_vec()),
        ("get-receipts", signed(Query::Receipts, Scheme::MlDsa44).to_bytes()),
        ("accepted", Response::Accepted { gateway: READER }.to_bytes()),
        ("released", Response::Chunk(Box::new(chunk)).to_bytes()),
        ("receipts", Response::Receipts(ReceiptPage { root: Some(root), receipts }).to_bytes()),
        ("up-to-date", Response::UpToDate { next: 7 }.to_bytes()),
        ("denied", Response::Denied(Denial::Stale).to_bytes()),
        ("receipt", receipt.to_bytes()),
        ("receipt-root", root.to_bytes()),
        ("excerpt", Response::Excerpt(Box::new(excerpt)).to_bytes()),
        ("pruned", Response::Pruned { first: 7 }.to_bytes()),
        ("get-readings", get_readings.to_bytes()),
        ("erased", Response::Erased(erased).to_bytes()),
        ("cut", Response::Cut(Box::new(cut.unwrap())).to_bytes()),
        ("skipped", Response::Skipped { next: 7 }.to_bytes()),
    ];
    samples.extend(token_samples());
    samples
}

fn token_samples() -> [(&'static str, Vec<u8>); 2] {
    let mut query = TokenQuery::new(Some(GRANT), Scope::parse("hall/*").unwrap());
    query.all_devices = true;
    let claims = [[0x4e; 32], [0x6b; 32], [0xde; 32]].concat();
    let token = [claims, vec![1, 0, 0, 0], query.to_bytes(), vec![0x7a; 32]].concat();
    let token = Response::Token(Box::new(QueryToken::from_bytes(&token).unwrap()));
    [
        ("get-token", signed(Query::Token(query), Scheme::MlDsa44).to_bytes()),
        ("token", token.to_bytes()),
    ]
}
