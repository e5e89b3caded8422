//! Exercises each feature in turn.

use core::time::Duration;
use std::thread;

use stomp_proto::Version;
use stomp_proto::client::{AckMode, EndTransaction, SendRequest, SubscribeRequest};

use super::peer::Peer;
use super::{Outcome, Settings, ok, unsupported};

const BEAT: Duration = Duration::from_secs(1);
const BINARY: &[u8] = b"\0\xff\xfe\x80 \0 end\n\0";
const MIB: usize = 1 << 20;
const DEAD_LETTERS: &str = "/queue/ActiveMQ.DLQ";

pub(super) fn play(settings: &Settings) -> Outcome<()> {
    let queue = &*settings.queue;
    let mut peer = Peer::connect(settings)?;
    ok("connect")?;
    peer.subscribe(queue, AckMode::ClientIndividual)?;
    ok("subscribe")?;
    peer.send(SendRequest::new(queue).body("héllo"))?;
    let message = peer.message("héllo".as_bytes())?;
    ok("send")?;
    ok("receipt")?;
    peer.ack(&message)?;
    ok("ack")?;
    nack(&mut peer, settings)?;
    transaction(&mut peer, queue)?;
    round_trip(&mut peer, queue, BINARY)?;
    ok("binary")?;
    let large: Vec<u8> = (0..=u8::MAX).cycle().take(MIB).collect();
    round_trip(&mut peer, queue, &large)?;
    ok("1-MiB")?;
    escapes(&mut peer, settings)?;
    heart_beat(&mut peer, settings)?;
    peer.disconnect()?;
    ok("disconnect")?;
    ack_modes(settings)
}

fn nack(peer: &mut Peer, settings: &Settings) -> Outcome<()> {
    if settings.is_activemq && settings.version == Version::V1_0 {
        return unsupported("nack", "ActiveMQ has no NACK in 1.0");
    }
    let request = SendRequest::new(&settings.queue).header("persistent", "true");
    peer.send(request.header("story", &settings.queue).body("again"))?;
    let message = peer.message(b"again")?;
    peer.nack(&message)?;
    if settings.is_activemq {
        // The stories of other versions run at the same time, and share this queue.
        let selector = format!("story = '{}'", settings.queue);
        let request = SubscribeRequest::new(DEAD_LETTERS, AckMode::ClientIndividual);
        let dead = peer.session().subscribe(&request.header("selector", &selector))?;
        let message = peer.message(b"again")?;
        peer.ack(&message)?;
        peer.unsubscribe(dead)?;
    } else {
        let again = peer.message(b"again")?;
        let redelivered = again.headers().get("redelivered");
        expect_equal(&redelivered.as_deref(), &Some("true"))?;
        peer.ack(&again)?;
    }
    ok("nack")
}

fn transaction(peer: &mut Peer, queue: &str) -> Outcome<()> {
    let aborted = peer.session().begin()?;
    peer.session().send(&SendRequest::new(queue).transaction(&aborted).body("aborted"))?;
    let receipt = peer.session().next_receipt();
    peer.session().abort(EndTransaction::new(aborted).receipt(receipt)).map_err(refused)?;
    peer.receipt(receipt)?;

    let committed = peer.session().begin()?;
    for body in ["committed", "together"] {
        peer.session().send(&SendRequest::new(queue).transaction(&committed).body(body))?;
    }
    let receipt = peer.session().next_receipt();
    peer.session().commit(EndTransaction::new(committed).receipt(receipt)).map_err(refused)?;
    peer.receipt(receipt)?;
    for body in ["committed", "together"] {
        let message = peer.message(body.as_bytes())?;
        peer.ack(&message)?;
    }
    ok("transaction")
}

/// Checks that a body survives a round trip.
fn round_trip(peer: &mut Peer, queue: &str, body: &[u8]) -> Outcome<()> {
    peer.send(SendRequest::new(queue).body(body.to_vec()))?;
    let message = peer.message(body)?;
    peer.ack(&message)
}

fn escapes(peer: &mut Peer, settings: &Settings) -> Outcome<()> {
    let value = match settings.version {
        Version::V1_0 => return unsupported("escapes", "1.0 has no escapes"),
        Version::V1_1 => "a:b\\c\nd",
        Version::V1_2 => "a:b\\c\nd\re",
    };
    let request = SendRequest::new(&settings.queue).header("x:escaped", value);
    peer.send(request.body("escaped"))?;
    let message = peer.message(b"escaped")?;
    expect_equal(&message.headers().get("x:escaped").as_deref(), &Some(value))?;
    peer.ack(&message)?;
    ok("escapes")
}

/// Idles on heart-beats until another session sends a message.
fn heart_beat(peer: &mut Peer, settings: &Settings) -> Outcome<()> {
    if settings.version == Version::V1_0 {
        return unsupported("heart-beat", "1.0 has no heart-beats");
    }
    let agreed = peer.session().heart_beat();
    expect_equal(&(agreed.outgoing, agreed.incoming), &(Some(BEAT), Some(BEAT)))?;
    let other = settings.clone();
    let sender = thread::spawn(move || {
        thread::sleep(other.silence);
        send_late(&other).map_err(|error| error.to_string())
    });
    let message = peer.message(b"still here")?;
    peer.ack(&message)?;
    sender.join().map_err(|_| "the other session panicked")??;
    ok("heart-beat")
}

fn send_late(settings: &Settings) -> Outcome<()> {
    let mut peer = Peer::connect(settings)?;
    peer.send(SendRequest::new(&settings.queue).body("still here"))?;
    peer.disconnect()
}

/// Acknowledges some of three messages, and checks which ones the next session receives.
fn ack_modes(settings: &Settings) -> Outcome<()> {
    let cases: [(AckMode, &[usize], &[&str]); 3] = [
        (AckMode::Auto, &[], &[]),
        (AckMode::Client, &[1], &["three"]),
        (AckMode::ClientIndividual, &[0, 2], &["two"]),
    ];
    for (mode, acknowledged, left) in cases {
        let mut peer = Peer::connect(settings)?;
        peer.subscribe(&settings.queue, mode)?;
        let mut messages = Vec::new();
        for body in ["one", "two", "three"] {
            peer.send(SendRequest::new(&settings.queue).body(body))?;
            messages.push(peer.message(body.as_bytes())?);
        }
        expect_equal(
            &messages.iter().all(|message| message.token().is_none()),
            &(mode == AckMode::Auto),
        )?;
        for index in acknowledged {
            peer.ack(messages.get(*index).ok_or("there are three messages")?)?;
        }
        peer.disconnect()?;

        let mut next = Peer::connect(settings)?;
        next.send(SendRequest::new(&settings.queue).body("end marker"))?;
        next.subscribe(&settings.queue, AckMode::ClientIndividual)?;
        for body in left.iter().chain(&["end marker"]) {
            let message = next.message(body.as_bytes())?;
            next.ack(&message)?;
        }
        next.disconnect()?;
    }
    ok("ack-modes")
}

fn refused<T>(refused: stomp_proto::Refused<T>) -> stomp_proto::RequestError {
    refused.error
}

fn expect_equal<T: PartialEq + core::fmt::Debug>(actual: &T, expected: &T) -> Outcome<()> {
    if actual == expected {
        Ok(())
    } else {
        Err(format!("{actual:?} instead of {expected:?}").into())
    }
}
