//! `weft proof --history`: assembles the proof file of a transaction from the tables.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::Write as _,
    path::Path as FilePath,
};

use arrow_array::{
    Array as _, BinaryArray, Int32Array, Int64Array, RecordBatch, StringArray,
    TimestampMicrosecondArray,
};
use serde_json::json;
use weft_core::{
    codec::{Decode, Encode as _},
    commit::{CommitRecord, Path},
    epoch::{EpochProof, InclusionProof, NetworkConfig},
    keys::PublicKey,
    market::batch::{Chunk, SealedBatch},
    proof::{Linked, Proof, Signed},
};
use weft_formats::{
    BodyItems, foreign,
    history::{CertifiedCommit, CommitLink, HistoryPosition, HistoryTransaction},
};
use weft_job::ProofQuery;
use weft_sealed::access::ProvenReading;

use crate::{
    delta::DeltaLog,
    export::network,
    failure::{Exit, Failure},
    output::Output,
    parquet_file::{StoredFile, column, may_overlap},
    rows::Table,
    source::UNPROVED,
    store::HistoryStore,
};

pub(crate) async fn run(job: &ProofQuery, output: Output) -> Result<(), Failure> {
    let store = HistoryStore::open(&job.history)?;
    let at = HistoryPosition(job.position);
    let linked = link(&store, assemble(&store, at).await?, job.trust).await?;
    let proof = match &job.item {
        Some((item, file)) => {
            let opened = opened_chunk(&store, at, job.stream.as_deref()).await?;
            let reading = prove_reading(&opened.chunk, at, *item)?;
            write(file, &[ProvenReading::FILE_HEADER, &reading.to_bytes()].concat())?;
            select_batch(linked, &opened.batch)
        }
        None => select(linked, job.member_item, at, output)?,
    };
    let proof = proof.to_bytes();
    if job.out.as_os_str() == "-" {
        let mut out = foreign::Stdout::default();
        return out.write_all(&proof).and_then(|()| out.flush()).map_err(Failure::of_stdout);
    }
    write(&job.out, &proof)?;
    let file = job.out.display();
    let bytes = proof.len();
    let known = if job.trust == 0 { "GENESIS" } else { "COMMITTEE_FILE" };
    let path = job.item.as_ref().map(|(_, path)| format!(" --path {}", path.display()));
    output.show(&json!({ "file": file.to_string(), "bytes": bytes }), || {
        let command = format!("weft verify {file} --committee {known}{}", path.unwrap_or_default());
        format!("wrote {bytes} bytes to {file}; verify it with `{command}`")
    });
    Ok(())
}

async fn assemble(store: &HistoryStore, at: HistoryPosition) -> Result<Proof, Failure> {
    let missing = || {
        let next = if at.commit() == UNPROVED {
            "select another row; the node lacked the batches of the rows with the commit 0"
        } else {
            "check commit and leaf; the proofs of a span appear at its end, `weft export --to .. \
             --check` finds missing ones, and an erased transaction has none"
        };
        Failure::new(Exit::NotFound, format!("{} has no proof of a transaction at {at}", store.url))
            .next(next)
    };
    let commits = rows_of(store, Table::Commits, at).await?;
    let row = commits.first().ok_or_else(missing)?;
    let record: CommitRecord = decode(row, "record")?.ok_or_else(missing)?;
    let link: CommitLink = decode(row, "link")?.ok_or_else(missing)?;
    let certified: CertifiedCommit = decode(row, "certificate")?.ok_or_else(missing)?;
    let mut transactions = transactions_of(store, at).await?;
    let leaves = Vec::from_iter(transactions.values().map(|(ordered, _)| ordered.leaf));
    let is_complete = leaves.len() == record.leaves as usize;
    let (ordered, row) =
        transactions.remove(&at.leaf()).filter(|_| is_complete).ok_or_else(missing)?;
    let (body, (attachment, seal)) = ordered.body.zip(ordered.sealed).ok_or_else(missing)?;
    let is_later = certified.record.index != record.index;
    Ok(Proof {
        attachment,
        beacon: link.beacons.0.into_iter().find(|one| one.record.index == body.beacon.index),
        body,
        signed: Some(Signed { seal, key: decode::<PublicKey>(&row, "key")? }),
        outcome: ordered.leaf.outcome,
        leaf: at.leaf(),
        path: Path::to(&leaves, at.leaf() as usize).ok_or_else(missing)?,
        record,
        later: is_later.then_some(Linked { record: certified.record, path: link.path }),
        certificate: certified.certificate,
    })
}

/// The transactions of the commit of `at` with their rows, by leaf.
///
/// After a repair, the table can also have the projection of the commit. There, the members of a
/// bundle are transactions, later transactions have higher leaves, and some lack their bodies.
async fn transactions_of(
    store: &HistoryStore,
    at: HistoryPosition,
) -> Result<BTreeMap<u32, (HistoryTransaction, RecordBatch)>, Failure> {
    let mut all = Vec::new();
    for row in rows_of(store, Table::Proofs, at).await? {
        if let Some(ordered) = decode::<HistoryTransaction>(&row, "transaction")? {
            all.push((leaf(&row)?, (ordered, row)));
        }
    }
    all.sort_by_key(|(leaf, (ordered, _))| (*leaf, ordered.sealed.is_none()));
    let members = all.iter().flat_map(|(_, (ordered, _))| ordered.members());
    let mut known = BTreeSet::from_iter(members.map(|member| member.leaf.tx));
    Ok(all.into_iter().filter(|(_, (ordered, _))| known.insert(ordered.leaf.tx)).collect())
}

/// Reduces the proof of a bundle to the member that has the reading `item`.
fn select(
    linked: EpochProof,
    item: Option<u16>,
    at: HistoryPosition,
    output: Output,
) -> Result<InclusionProof, Failure> {
    let body = &linked.proof.body;
    let Some(item) = item else {
        if body.payload.bundle().is_some() {
            output.note("note: the proof shows all members of a bundle; --item selects one");
        }
        return Ok(linked.into());
    };
    if body.payload.reading().is_some_and(|data| data.sealed_batch().is_some()) {
        return Err(Failure::usage(format!("the transaction at {at} is a sealed batch"))
            .next("name a file for its reading with --path"));
    }
    let items = BodyItems::new(body.clone());
    let count = items.count();
    let found = items.readings().take_while(|(first, _)| *first <= item).last();
    let Some(member) = found.filter(|_| item < count).map(|(_, reading)| reading.member) else {
        let cause = format!("the transaction at {at} has {count} readings, and no item {item}");
        return Err(Failure::new(Exit::NotFound, cause).next("check the column item"));
    };
    Ok(match member {
        Some(index) => InclusionProof::of_member(linked, index).expect("the bundle has the member"),
        None => linked.into(),
    })
}

/// Adds the handovers from the epoch `trust` to that of the certificate.
async fn link(store: &HistoryStore, proof: Proof, trust: u32) -> Result<EpochProof, Failure> {
    let epoch = proof.certificate.epoch();
    let (genesis, mut later) = network::read(store, epoch).await?;
    let known = later.extract_if(.., |one| one.config.number <= trust).last().map(|one| one.config);
    let trusted = known.unwrap_or_else(|| NetworkConfig::genesis(&genesis));
    let linked = EpochProof::link(proof, &trusted, &later).filter(|_| trusted.number == trust);
    linked.ok_or_else(|| {
        let cause = format!("no signatures lead from epoch {trust} to the proof, of epoch {epoch}");
        Failure::new(Exit::Refused, cause).next(format!("pass --trust {epoch}"))
    })
}

/// Reduces the proof of a bundle to the member with `batch`.
fn select_batch(linked: EpochProof, batch: &SealedBatch) -> InclusionProof {
    let mut readings = linked.proof.body.readings();
    let found = readings.find(|reading| reading.data.sealed_batch().as_ref() == Some(batch));
    let member = found.and_then(|reading| reading.member);
    drop(readings);
    match member {
        Some(index) => InclusionProof::of_member(linked, index).expect("the bundle has the member"),
        None => linked.into(),
    }
}

struct StoredChunk {
    batch: SealedBatch,
    chunk: Chunk,
}

/// A bundle can have one chunk of each stream, and `stream` then selects among them.
async fn opened_chunk(
    store: &HistoryStore,
    at: HistoryPosition,
    stream: Option<&str>,
) -> Result<StoredChunk, Failure> {
    let mut found = BTreeMap::new();
    for row in rows_of(store, Table::Chunks, at).await? {
        let name = column::<StringArray>(&row, "stream")?.value(0);
        if leaf(&row)? == at.leaf()
            && stream.is_none_or(|stream| stream == name)
            && let Some((batch, chunk)) = decode(&row, "batch")?.zip(decode(&row, "content")?)
        {
            found.insert(name.to_owned(), StoredChunk { batch, chunk });
        }
    }
    if found.len() > 1 {
        let cause = format!("the transaction at {at} has chunks of {} streams", found.len());
        return Err(Failure::usage(cause).next("pass the column stream with --stream"));
    }
    found.into_values().next().ok_or_else(|| {
        Failure::new(Exit::NotFound, format!("{} has no opened chunk at {at}", store.url)).next(
            "export the chunks with --with-private or --gateway; for a public reading, omit --path",
        )
    })
}

fn prove_reading(chunk: &Chunk, at: HistoryPosition, item: u16) -> Result<ProvenReading, Failure> {
    // The last reading is the blinding.
    let count = chunk.readings().len() - 1;
    let proven = ProvenReading::of(chunk.readings(), item).filter(|_| usize::from(item) < count);
    let cause = format!("the chunk at {at} has {count} readings, and no item {item}");
    proven.ok_or_else(|| Failure::new(Exit::NotFound, cause))
}

/// Returns the rows of the commit of `at`, each as a batch. If an earlier program has exported two
/// histories, the rows are those of the later one.
async fn rows_of(
    store: &HistoryStore,
    table: Table,
    at: HistoryPosition,
) -> Result<Vec<RecordBatch>, Failure> {
    let log = DeltaLog::open(store, table).await?;
    let mut rows = Vec::new();
    let index = at.commit().0;
    let commit = at.commit().0.cast_signed();
    for (name, add) in log.files().filter(|(_, add)| add.bounds("commit").contains(&index)) {
        let file = StoredFile::open(store, &name, add.size).await?;
        let mut batches = file.read(|group| may_overlap(group, "commit", &(commit..commit + 1)))?;
        while let Some(batch) = batches.next().await? {
            let commits = column::<Int64Array>(&batch, "commit")?.iter().enumerate();
            rows.extend(commits.filter(|it| it.1 == Some(commit)).map(|it| batch.slice(it.0, 1)));
        }
    }
    let time = |row: &RecordBatch| {
        column::<TimestampMicrosecondArray>(row, "committed").ok().map(|it| it.value(0))
    };
    let latest = rows.iter().map(time).max().flatten();
    rows.retain(|row| time(row) == latest);
    Ok(rows)
}

fn leaf(row: &RecordBatch) -> Result<u32, Failure> {
    Ok(column::<Int32Array>(row, "leaf")?.value(0).unsigned_abs())
}

fn decode<T: Decode>(row: &RecordBatch, name: &str) -> Result<Option<T>, Failure> {
    let values = column::<BinaryArray>(row, name)?;
    values.is_valid(0).then(|| T::from_bytes(values.value(0))).transpose().map_err(|error| {
        Failure::failed(format!("invalid value in the column {name}: {error}"))
            .next("restore the table from a backup")
    })
}

fn write(file: &FilePath, bytes: &[u8]) -> Result<(), Failure> {
    fs::write(file, bytes)
        .map_err(|error| Failure::failed(format!("cannot write {}: {error}", file.display())))
}
