//! Seals without an allocator as firmware does, and with a builder; attaches both.

use weft_client::{
    Attacher, Builder, Place,
    host::NodeClient,
    tiny::{Clock, Device, Flash, FlashError, RECORD_BYTES, Random, sealed_bytes},
};
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    keys::{DeviceKey, Scheme, SeedKey, Sign as _},
    time::Time,
    tx::{ContentType, Output, Reading, SealedBody, choose_parents},
    units::{Amount, Sequence},
};

use crate::Outcome;

struct Pages([[u8; RECORD_BYTES]; 2]);

impl Flash for Pages {
    fn read(&mut self, slot: usize) -> Result<[u8; RECORD_BYTES], FlashError> {
        self.0.get(slot).copied().ok_or(FlashError::Device)
    }

    fn write(&mut self, slot: usize, record: &[u8; RECORD_BYTES]) -> Result<(), FlashError> {
        *self.0.get_mut(slot).ok_or(FlashError::Device)? = *record;
        Ok(())
    }
}

struct Stopped;

impl Clock for Stopped {
    fn now(&mut self) -> Time {
        Time::ZERO
    }
}

struct Counter(u8);

impl Random for Counter {
    fn fill(&mut self, bytes: &mut [u8]) -> bool {
        bytes.iter_mut().for_each(|byte| {
            self.0 = self.0.wrapping_add(1);
            *byte = self.0;
        });
        true
    }
}

/// Hands over a registration, a reading, and a transfer that a builder made.
pub(crate) async fn seal_and_attach(url: &str) -> Outcome {
    let node = NodeClient::new(url)?;
    let tips = node.tips().await?;
    let seed = Counter(0).seed().ok_or("no seed")?;
    let pages = Pages([[0xff; RECORD_BYTES]; 2]);
    let mut device =
        Device::open(tips.network, SeedKey::new(Scheme::MlDsa44, &seed)?, pages, Stopped)?;
    let mut out = vec![0; 4_096];
    let registration = device.register(&mut out)?;
    hand_over(&node, out.get(..registration.bytes)).await?;
    let reading =
        Reading { stream: "rust/device", content_type: ContentType::TEXT, bytes: b"21.4" };
    let written = device.seal(&reading, &mut out)?;
    assert_eq!(written.bytes, sealed_bytes(Scheme::MlDsa44, written.content_bytes, false));
    hand_over(&node, out.get(..written.bytes)).await?;

    let key = DeviceKey::from_seed(Scheme::MlDsa44, &seed)?;
    let address = Address::of(key.public_key().id());
    assert_eq!(address, device.address());
    let outputs = vec![Output { to: address, amount: Amount(1) }];
    let draft = Builder::new(tips.network, address).transfer(Sequence(2), outputs, "rent")?;
    let sealed = draft.time(Time::from_millis(5)).seal(&key)?;
    let tips = node.tips().await?;
    let parents = choose_parents(&tips.tips, [1, 2]);
    let place = Place { parents, anchor: tips.anchor, work_bits: tips.work_bits };
    let mut attacher = Attacher::new(sealed, place, 0);
    let transaction = loop {
        if let Some(transaction) = attacher.step(256) {
            break transaction;
        }
    };
    let known = node.submit_transaction(transaction.to_bytes()).await?;
    assert_eq!(known.body, transaction.body.id());
    Ok(())
}

async fn hand_over(node: &NodeClient, sealed: Option<&[u8]>) -> Outcome {
    node.submit_body(&SealedBody::from_bytes(sealed.unwrap_or_default())?).await?;
    Ok(())
}
