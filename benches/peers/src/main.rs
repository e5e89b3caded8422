//! Runs one job a fixed number of times and prints what came of it: `stomp-peers JOB COUNT [ROUNDS]`.
//!
//! A job is `decode/CORPUS/READ/CONTESTANT` or `encode/CORPUS/CONTESTANT`; COUNT is of batches:
//! 1,024 varied frames, 64 equal ones, or one of 1 MiB. It prints the fastest round.
//! `headers/CORPUS/READ/CONTESTANT` decodes, and then reads the value of every header by its name.
//! Without arguments it prints every job. `benches/peers/measure.py` runs them all.

mod corpora;
#[path = "../../corpus/mod.rs"]
#[expect(dead_code, reason = "shared by the benches, each of which uses a part")]
mod corpus;
mod counting;
mod decode;
mod encode;
mod tally;
mod varied;

use std::process::ExitCode;
use std::time::Instant;

use bytes::BytesMut;
use corpora::{Corpus, DECODED, ENCODED, Outgoing};
use tally::{Headers, Tally};

/// What a job came to.
struct Outcome {
    frames: usize,
    bytes: usize,
    allocations: u64,
    nanoseconds: u128,
}

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let Some(job) = arguments.next() else {
        jobs().iter().for_each(|job| println!("{job}"));
        return ExitCode::SUCCESS;
    };
    let mut number = || arguments.next().and_then(|number| number.parse().ok()).unwrap_or(1);
    let (count, rounds) = (number(), number());
    match run(&job, count, rounds) {
        Ok(Outcome { frames, bytes, allocations, nanoseconds }) => {
            println!(
                "{{\"frames\": {frames}, \"bytes\": {bytes}, \"allocations\": {allocations}, \
                 \"nanoseconds\": {nanoseconds}}}"
            );
            ExitCode::SUCCESS
        }
        Err(reason) => {
            eprintln!("{reason}");
            ExitCode::FAILURE
        }
    }
}

fn jobs() -> Vec<String> {
    let mut jobs = Vec::new();
    for corpus in DECODED {
        for (read, _) in decode::READS {
            let contestants = decode::CONTESTANTS.iter();
            jobs.extend(contestants.map(|(name, _)| format!("decode/{corpus}/{read}/{name}")));
        }
    }
    for corpus in ["varied", "varied-escaped", "small", "escaped"] {
        let contestants = decode::CONTESTANTS.iter();
        jobs.extend(contestants.map(|(name, _)| format!("headers/{corpus}/whole/{name}")));
    }
    for corpus in ENCODED {
        let contestants = encode::CONTESTANTS.iter();
        jobs.extend(contestants.map(|(name, _)| format!("encode/{corpus}/{name}")));
    }
    jobs
}

fn run(job: &str, count: usize, rounds: usize) -> Result<Outcome, String> {
    let parts: Vec<_> = job.split('/').collect();
    let unknown = || format!("no such job: {job}");
    match parts[..] {
        [way @ ("decode" | "headers"), corpus, read, contestant] => {
            let corpus = DECODED.into_iter().find(|name| *name == corpus).ok_or_else(unknown)?;
            let (_, read) =
                decode::READS.into_iter().find(|(name, _)| *name == read).ok_or_else(unknown)?;
            let mut contestants = decode::CONTESTANTS.into_iter();
            let (_, enter) =
                contestants.find(|(name, _)| *name == contestant).ok_or_else(unknown)?;
            let corpus = Corpus::named(corpus);
            let mut decoder = enter(&corpus, read)?;
            let reads = read.split(&corpus);
            // The first batch checks the contestant's frames, and grows its buffers.
            decode_batches(&mut *decoder, &corpus, &reads, Headers::Compare, 1)?;
            let headers = if way == "headers" { Headers::Read } else { Headers::Ignore };
            best(rounds, || decode_batches(&mut *decoder, &corpus, &reads, headers, count))
        }
        ["encode", corpus, contestant] => {
            let corpus = ENCODED.into_iter().find(|name| *name == corpus).ok_or_else(unknown)?;
            let mut contestants = encode::CONTESTANTS.into_iter();
            let (_, enter) =
                contestants.find(|(name, _)| *name == contestant).ok_or_else(unknown)?;
            let outgoing = Outgoing::named(corpus);
            let mut encoder = enter(&outgoing)?;
            let mut out = BytesMut::with_capacity(2 * outgoing.body.len() + 4096);
            encode::run(&mut *encoder, &mut out, 1)?;
            compare(&out, &outgoing)?;
            best(rounds, || encode_batches(&mut *encoder, &mut out, &outgoing, count))
        }
        _ => Err(unknown()),
    }
}

/// The fastest of some rounds.
fn best(
    rounds: usize,
    mut round: impl FnMut() -> Result<Outcome, String>,
) -> Result<Outcome, String> {
    let mut fastest = round()?;
    for _ in 1..rounds {
        let another = round()?;
        if another.nanoseconds < fastest.nanoseconds {
            fastest = another;
        }
    }
    Ok(fastest)
}

fn decode_batches(
    decoder: &mut dyn decode::Decode,
    corpus: &Corpus,
    reads: &[&[u8]],
    headers: Headers,
    count: usize,
) -> Result<Outcome, String> {
    let mut tally = Tally::new(&corpus.frames, headers);
    let (allocations, start) = (counting::allocations(), Instant::now());
    decode::run(decoder, reads, count, &mut tally)?;
    let nanoseconds = start.elapsed().as_nanos();
    let allocations = counting::allocations() - allocations;
    if let Some(wrong) = tally.wrong {
        return Err(wrong);
    }
    let frames = count * corpus.frames.len();
    let body_bytes = count * corpus.frames.iter().map(|frame| frame.layout.body).sum::<usize>();
    if (tally.frames, tally.body_bytes) != (frames, body_bytes) {
        return Err(format!(
            "{} frames with {} bytes came out of {frames} with {body_bytes}",
            tally.frames, tally.body_bytes
        ));
    }
    Ok(Outcome { frames, bytes: count * corpus.stream.len(), allocations, nanoseconds })
}

/// Frames in what counts as a batch of encoding.
const BATCH: usize = 64;

fn encode_batches(
    encoder: &mut dyn encode::Encode,
    out: &mut BytesMut,
    outgoing: &Outgoing,
    count: usize,
) -> Result<Outcome, String> {
    let frames = if outgoing.name == "large" { count } else { count * BATCH };
    let (allocations, start) = (counting::allocations(), Instant::now());
    encode::run(encoder, out, frames)?;
    let nanoseconds = start.elapsed().as_nanos();
    let allocations = counting::allocations() - allocations;
    Ok(Outcome { frames, bytes: frames * out.len(), allocations, nanoseconds })
}

/// Whether what was written is the frame that was given.
fn compare(out: &[u8], outgoing: &Outgoing) -> Result<(), String> {
    let frame = corpora::try_decoded(out)?;
    for (header, value) in &outgoing.headers {
        let found = frame.header(header);
        if found.as_deref() != Some(value) {
            return Err(format!("header {header} is {found:?} on the wire, not {value:?}"));
        }
    }
    if frame.body()[..] != outgoing.body {
        return Err(format!(
            "{} bytes of body came of {}",
            frame.body().len(),
            outgoing.body.len()
        ));
    }
    Ok(())
}
