//! The bytes and frames that every bench runs on.

use core::hint::black_box;

use stomp_proto::codec::{
    Buffer, ContentLength, Decoder, DecoderConfig, EncodeError, FrameWriter, Item,
};
use stomp_proto::{Command, Frame, Version};

/// The number of consecutive small frames in a stream.
pub(crate) const BATCH: usize = 64;

/// A MESSAGE as RabbitMQ writes it: 322 bytes, 8 headers, a body of 64 bytes.
pub(crate) const SMALL: &[u8] = b"MESSAGE\n\
    subscription:sub-0\n\
    destination:/queue/orders.eu-west-1.created\n\
    message-id:T_sub-0@@session-Wv9rQmP3kT2xYbL0@@17\n\
    ack:T_sub-0@@session-Wv9rQmP3kT2xYb@@17\n\
    redelivered:false\n\
    content-type:application/json;charset=utf-8\n\
    persistent:true\n\
    content-length:64\n\
    \n\
    {\"order\":4711,\"customer\":\"c-0815\",\"total\":29.9,\"currency\":\"EUR\"}\0";

/// The headers of [`SMALL`] that a server session does not write itself.
pub(crate) const SMALL_HEADERS: [(&str, &str); 4] = [
    ("destination", "/queue/orders.eu-west-1.created"),
    ("redelivered", "false"),
    ("content-type", "application/json;charset=utf-8"),
    ("persistent", "true"),
];

/// A MESSAGE in which every value is escaped.
pub(crate) const ESCAPED: &[u8] = b"MESSAGE\n\
    subscription:sub\\c0\n\
    destination:/queue/orders\\ceu-west\\c1\\ccreated\n\
    message-id:ID\\chost-42\\c1764522131042-3\\c17\\c1\\c1\\c1\n\
    path:C\\c\\\\temp\\\\orders\\\\2026\n\
    note:first line\\nsecond line\\nthird\\r\\n\n\
    content-length:64\n\
    \n\
    {\"order\":4711,\"customer\":\"c-0815\",\"total\":29.9,\"currency\":\"EUR\"}\0";

/// A SEND without `content-length`.
pub(crate) const SEND: &[u8] = b"SEND\n\
    destination:/queue/orders.eu-west-1.created\n\
    content-type:application/json\n\
    persistent:true\n\
    receipt:r-4711\n\
    \n\
    {\"order\":4711,\"customer\":\"c-0815\",\"total\":29.9,\"currency\":\"EUR\"}\0";

/// Returns [`SMALL`] with CRLF line endings.
pub(crate) fn small_with_crlf() -> Vec<u8> {
    String::from_utf8_lossy(SMALL).replace('\n', "\r\n").into_bytes()
}

/// Returns [`SEND`] with another header, whose value is written as it is given.
pub(crate) fn send_with_header(name: &str, value: &str) -> Vec<u8> {
    let lines = format!("{name}:{value}\nreceipt:");
    String::from_utf8_lossy(SEND).replace("receipt:", &lines).into_bytes()
}

/// Returns an escaped stack trace of 11 lines, as Java consumers add to a dead letter.
pub(crate) fn stack_trace() -> String {
    let call = "\\n\tat com.example.orders.OrderService.charge(OrderService.java\\c117)";
    format!("java.lang.IllegalStateException\\c card declined{}", call.repeat(10))
}

/// The same notice in three languages. German is mostly ASCII, and Russian has two bytes per letter.
pub(crate) const TEXTS: [(&str, &str); 3] = [
    ("ascii", "Your order has left our warehouse, and should reach you within five working days. "),
    ("german", "Ihre Bestellung hat unser Lager verlassen und kommt spätestens in fünf Tagen an. "),
    ("russian", "Ваш заказ отправлен со склада и будет доставлен в течение пяти рабочих дней. "),
];

/// Returns 4 KiB of text: `sentence` as often as it fits, and then spaces.
pub(crate) fn text_body(sentence: &str) -> Vec<u8> {
    const LEN: usize = 4096;
    let mut body = sentence.repeat(LEN / sentence.len()).into_bytes();
    body.resize(LEN, b' ');
    body
}

/// Returns 1 MiB that is not UTF-8 from its first byte on, like a JPEG image.
pub(crate) fn binary_body() -> Vec<u8> {
    (0..=u8::MAX).rev().cycle().take(LARGE_LEN).collect()
}

/// Returns a SEND with [`HEADERS`], `body` and its `content-length`.
pub(crate) fn send_with_body(body: &[u8]) -> Vec<u8> {
    let lines = HEADERS.map(|(name, value)| format!("{name}:{value}\n")).concat();
    let head = format!("SEND\n{lines}content-length:{}\n\n", body.len());
    [head.as_bytes(), body, b"\0"].concat()
}

/// Decodes one of the frames above.
pub(crate) fn decoded(bytes: &[u8]) -> Frame {
    let mut decoder = Decoder::with_version(DecoderConfig::default(), Version::V1_2);
    decoder.push(bytes);
    let frame = match decoder.next_item() {
        Ok(Some(Item::Frame(frame))) => Some(frame),
        _ => None,
    };
    frame.expect("a complete frame")
}

const LARGE_LEN: usize = 1 << 20;

/// A MESSAGE with a body of 1 MiB and its `content-length`.
pub(crate) fn large_counted() -> Vec<u8> {
    large(&format!("content-length:{LARGE_LEN}\n"))
}

/// A MESSAGE with a body of 1 MiB and no `content-length`.
pub(crate) fn large_to_nul() -> Vec<u8> {
    large("")
}

fn large(last_header: &str) -> Vec<u8> {
    let head = format!("MESSAGE\nsubscription:0\nmessage-id:1\ndestination:/q\n{last_header}\n");
    [head.as_bytes(), &b"x".repeat(LARGE_LEN), b"\0"].concat()
}

/// The headers of a SEND. With [`BODY`], the frame has 194 bytes.
pub(crate) const HEADERS: [(&str, &str); 4] = [
    ("destination", "/queue/orders.eu-west-1.created"),
    ("content-type", "application/json"),
    ("persistent", "true"),
    ("receipt", "r-4711"),
];

pub(crate) const BODY: &[u8] =
    br#"{"order":4711,"customer":"c-0815","total":29.9,"currency":"EUR"}"#;

/// Builds a SEND from [`HEADERS`] and [`BODY`].
pub(crate) fn send() -> Frame {
    let start = Frame::builder(Command::Send).body(BODY);
    black_box(&HEADERS).iter().fold(start, |frame, (name, value)| frame.header(name, value)).build()
}

/// Writes the same SEND without building a frame. Its parts are hidden from the optimizer.
pub(crate) fn write_send(out: &mut impl Buffer) -> Result<(), EncodeError> {
    let mut frame = FrameWriter::new(out, Command::Send, Version::V1_2, black_box(BODY))?;
    for (name, value) in black_box(&HEADERS) {
        frame.header(name, value)?;
    }
    frame.finish(ContentLength::Automatic)
}
