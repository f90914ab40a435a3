//! Attachment: one bounded step of the proof of work, so that the caller can serve its event loop.

use weft_core::{codec::Reader, tx::choose_parents};
use weft_device::{AttachPoint, Attacher};

use crate::{
    Answer,
    json::{Argument, hex, object},
};

/// Nonces per step: some milliseconds.
const TRIES: u32 = 1 << 14;

/// Returns a transaction that the ledger orders after `previous`. The result is null without a
/// nonce; 24 other `random` bytes may find one.
pub(crate) fn step(request: Argument<'_>) -> Answer {
    let tips: Vec<_> =
        request.field("tips").items()?.map(Argument::decode).collect::<Answer<_>>()?;
    let previous = request.field("previous").optional().map(Argument::decode).transpose()?;
    let random = request.field("random").bytes()?;
    let mut random = Reader::new(&random);
    let parents @ [_, tip] = choose_parents(&tips, [random.u64()?, random.u64()?]);
    let point = AttachPoint {
        parents: previous.filter(|id| *id != tip).map_or(parents, |id| [id, tip]),
        anchor: request.field("anchor").decode()?,
        work_bits: request.field("workBits").number()?.try_into()?,
    };
    let found = Attacher::new(request.field("sealed").decode()?, point, random.u64()?).step(TRIES);
    Ok(found.map(|tx| object(vec![("id", hex(&tx.id())), ("bytes", hex(&tx))])).into())
}
