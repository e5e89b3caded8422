//! Seeded MESSAGE frames that differ in their headers and lengths.
//!
//! A processor learns the branches of one repeated frame, which makes a decoder look faster than it
//! is. The broker's headers follow the traffic in `tests/captures`. The bodies are short, because a
//! long one would mostly measure whether a decoder copies it.

const FRAMES: usize = 1024;
const SEED: u64 = 1;

const WORDS: [&str; 8] =
    ["orders", "eu", "payments", "created", "inventory", "v2", "notifications", "audit"];

/// Frames with RabbitMQ's headers and no escapes.
pub(crate) fn plain() -> Vec<Vec<u8>> {
    let mut rng = Rng(SEED);
    (0..FRAMES).map(|_| rabbitmq(&mut rng)).collect()
}

/// Frames with ActiveMQ's headers, whose ids have escapes, as do many of the sender's values.
pub(crate) fn escaped() -> Vec<Vec<u8>> {
    let mut rng = Rng(SEED);
    (0..FRAMES).map(|_| activemq(&mut rng)).collect()
}

fn rabbitmq(rng: &mut Rng) -> Vec<u8> {
    let (subscription, acknowledges) = subscription(rng);
    let id = format!("T_{subscription}@@session-{}@@{}", rng.hex(22), rng.number());
    let mut lines = vec![
        format!("subscription:{subscription}"),
        format!("destination:{}", destination(rng)),
        format!("message-id:{id}"),
        format!("redelivered:{}", rng.one_in(10)),
    ];
    if acknowledges {
        lines.push(format!("ack:{id}"));
    }
    lines.extend(sender_headers(rng, false));
    let body = body(rng);
    lines.push(format!("content-length:{}", body.len()));
    message(&lines, &body)
}

fn activemq(rng: &mut Rng) -> Vec<u8> {
    let (subscription, acknowledges) = subscription(rng);
    let connection = format!("ID\\c{}-{}-1795988385189-3", rng.pick(&WORDS), rng.number());
    let mut lines = vec![
        "expires:0".to_owned(),
        format!("destination:{}", destination(rng)),
        format!("subscription:{subscription}"),
        format!("priority:{}", rng.below(10)),
        format!("message-id:{connection}\\c{}\\c-1\\c1\\c{}", rng.below(100), rng.number()),
        format!("timestamp:{}", 1_795_988_410_288 + rng.number()),
    ];
    if acknowledges {
        lines.push(format!("ack:{connection}\\c{}", rng.number()));
    }
    lines.extend(sender_headers(rng, true));
    let body = body(rng);
    // ActiveMQ gives the length of a bytes message, but not that of a text message.
    if rng.one_in(2) {
        lines.insert(0, format!("content-length:{}", body.len()));
    }
    message(&lines, &body)
}

/// Returns up to eight header lines in random order.
fn sender_headers(rng: &mut Rng, escapes: bool) -> Vec<String> {
    let types = ["text/plain", "application/json", "application/json;charset=utf-8"];
    let mut lines = vec![
        format!("content-type:{}", rng.pick(&types)),
        "persistent:true".to_owned(),
        format!("reply-to:{}", destination(rng)),
        format!("x-region:{}", rng.pick(&["Oslo", "Zürich", "Virginia", "Singapore"])),
    ];
    if escapes {
        let (hour, minute) = (rng.below(24), rng.below(60));
        lines.extend([
            format!("correlation-id:urn\\corder\\c{}", rng.hex(16)),
            format!("sent-at:2026-03-14T{hour:02}\\c{minute:02}\\c00+01\\c00"),
            format!("path:C\\c\\\\{}\\\\{}.json", rng.pick(&WORDS), rng.number()),
            format!("x-error:{} failed\\nat line {}", rng.pick(&WORDS), rng.number()),
        ]);
    } else {
        lines.extend([
            format!("correlation-id:{}", rng.hex(32)),
            format!("traceparent:00-{}-{}-01", rng.hex(32), rng.hex(16)),
            format!("type:{}", rng.pick(&WORDS)),
            format!("x-attempt:{}", rng.below(12)),
        ]);
    }
    let count = rng.below(lines.len() + 1);
    (0..count).map(|_| lines.swap_remove(rng.below(lines.len()))).collect()
}

/// Returns the id of a subscription, and whether its messages are acknowledged.
fn subscription(rng: &mut Rng) -> (String, bool) {
    let number = rng.below(20);
    (format!("sub-{number}"), number.is_multiple_of(2))
}

fn destination(rng: &mut Rng) -> String {
    let words: Vec<_> = (0..=rng.below(4)).map(|_| rng.pick(&WORDS)).collect();
    format!("/{}/{}", rng.pick(&["queue", "topic"]), words.join("."))
}

/// Returns 16 to 256 bytes of JSON. stomp-rs accepts only text.
fn body(rng: &mut Rng) -> String {
    let len = 5 + rng.below(241);
    format!("{{\"data\":\"{}\"}}", rng.hex(len))
}

fn message(lines: &[String], body: &str) -> Vec<u8> {
    format!("MESSAGE\n{}\n\n{body}\0", lines.join("\n")).into_bytes()
}

/// SplitMix64. A library's generator may change its sequence, and the documented counts with it.
struct Rng(u64);

impl Rng {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        choices[self.below(choices.len())]
    }

    /// Returns a number of up to six digits, with short ones as likely as long ones.
    fn number(&mut self) -> u64 {
        let digits = 1 + self.below(6) as u32;
        self.below(10_usize.pow(digits)) as u64
    }

    fn hex(&mut self, len: usize) -> String {
        (0..len).map(|_| char::from(b"0123456789abcdef"[self.below(16)])).collect()
    }
}
