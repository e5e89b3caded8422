//! The SEND frames that `forward` and `remove_header` produce.

use std::collections::BTreeSet;

use stomp_proto::codec::ContentLength;
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, Client, Message, Send, SendError, Undeliverable};

use crate::peer::{
    ARTEMIS, Connection, RABBITMQ, config, header, start, start_as, within_a_second,
};

/// The core's list of omitted headers, with its documentation.
const FORWARDING_SOURCE: &str = include_str!("../../../src/client/forwarding.rs");

/// A session that has received one message.
struct Session {
    client: Client,
    connection: Connection,
    original: Message,
}

impl Session {
    /// Receives a MESSAGE with these additional header lines.
    async fn receive(headers: &str, body: &str) -> Self {
        Self::receive_from("/a", headers, body).await
    }

    async fn receive_from(source: &str, headers: &str, body: &str) -> Self {
        let (client, _peer, mut connection) = start(config().receipts(false)).await;
        let mut jobs =
            connection.confirm_subscribe(client.subscribe(source).ack_mode(AckMode::Auto)).await;
        let head = format!("MESSAGE\nsubscription:1\nmessage-id:m\nack:m\ndestination:{source}");
        connection.write(&format!("{head}\n{headers}\n{body}\0")).await;
        let original = within_a_second(jobs.recv()).await.unwrap();
        drop(jobs);
        assert!(connection.frame().await.starts_with("UNSUBSCRIBE"));
        Self { client, connection, original }
    }

    /// Sends a message to `/b`, and returns what follows the `destination` and `persistent` lines.
    async fn sent(&mut self, build: impl for<'a> FnOnce(Send<'a>, &Message) -> Send<'a>) -> String {
        build(self.client.send("/b"), &self.original).await.unwrap();
        self.read_send().await
    }

    async fn forwarded(&mut self) -> String {
        self.client.send("/b").forward(&self.original).await.unwrap();
        self.read_send().await
    }

    /// Forwards the message directly and in a transaction, and returns whether the copies have a header.
    async fn copy_has(&mut self, destination: &str, name: &str) -> bool {
        self.client.send(destination).forward(&self.original).await.unwrap();
        let direct = self.connection.frame().await;
        let transaction = self.client.begin().await.unwrap();
        assert!(self.connection.frame().await.starts_with("BEGIN"));
        transaction.send(destination).forward(&self.original).await.unwrap();
        let transacted = self.connection.frame().await;
        assert!(direct.starts_with("SEND") && transacted.starts_with("SEND"));
        assert_eq!(header(&direct, name), header(&transacted, name));
        header(&direct, name).is_some()
    }

    async fn read_send(&mut self) -> String {
        let frame = self.connection.read_available().await;
        let rest = frame.strip_prefix("SEND\ndestination:/b\npersistent:true\n").unwrap();
        rest.strip_suffix('\0').unwrap().to_owned()
    }
}

#[tokio::test(start_paused = true)]
async fn headers_keep_their_order_and_repeats_and_malformed_lines_are_dropped() {
    let headers = "b:1\nbroken\nauthorization:a\\cb\nbad:\\t\nb:2\nExpires:3\nx-custom:4\n";
    let mut session = Session::receive(headers, "job").await;
    assert_eq!(session.original.malformed_headers().count(), 2);
    let expected = "b:1\nauthorization:a\\cb\nb:2\nExpires:3\nx-custom:4\n\njob";
    assert_eq!(session.forwarded().await, expected);
}

#[tokio::test(start_paused = true)]
async fn headers_of_the_session_the_queue_and_the_delivery_are_omitted_and_documented() {
    const OMITTED: &str = "receipt transaction durable auto-delete exclusive expiration expires \
        user-id redelivered x-delivery-count x-acquired-count x-stream-offset scheduledJobId \
        _AMQ_SCHED_DELIVERY _AMQ_DUPL_ID persistent";
    let arguments = argument_names(include_str!("../../../src/destination/queue.rs"));
    for name in OMITTED.split(' ').chain(arguments.iter().map(String::as_str)) {
        let mut session = Session::receive(&format!("{name}:true\na:1\n{name}:2\n"), "").await;
        assert_eq!(session.forwarded().await, "a:1\n\n", "{name}");
        assert!(FORWARDING_SOURCE.contains(&format!("`{name}`")), "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn values_at_which_rabbitmq_ends_the_session_are_omitted() {
    for (line, is_copied) in [
        ("timestamp:1799409600", true),
        ("timestamp:2027-01-08", false),
        ("priority:9", true),
        ("priority:high", false),
        ("priority:", false),
        ("reply-to:/reply-queue/a", true),
        ("reply-to:/reply-queue/", false),
    ] {
        let mut session = Session::receive(&format!("{line}\n"), "").await;
        let expected = if is_copied { format!("{line}\n\n") } else { "\n".to_owned() };
        assert_eq!(session.forwarded().await, expected);
    }
}

/// Returns the header names in a source file's arrays whose names end with `_ARGUMENTS`.
fn argument_names(source: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for array in source.split("_ARGUMENTS: [&str; ").skip(1) {
        let (len, rest) = array.split_once("] =").unwrap();
        let (items, _) = rest.split_once(';').unwrap();
        let items = items.split([',', '[', ']']).map(str::trim).filter(|item| !item.is_empty());
        // An item is a literal, or a constant that is named after its value.
        let items: Vec<_> =
            items.map(|item| item.trim_matches('"').to_lowercase().replace('_', "-")).collect();
        assert_eq!(items.len().to_string(), len, "{items:?}");
        names.extend(items);
    }
    names
}

#[test]
fn omitted_queue_arguments_are_those_of_the_planner() {
    let of_planner = argument_names(include_str!("../../../src/destination/queue.rs"));
    assert!(
        of_planner.contains("x-queue-type") && of_planner.contains("x-message-ttl"),
        "{of_planner:?}"
    );
    assert_eq!(argument_names(FORWARDING_SOURCE), of_planner);
}

#[tokio::test(start_paused = true)]
async fn added_headers_win_before_and_after_the_call() {
    let mut session = Session::receive("a:old\nb:old\na:older\nc:old\nexpires:1\n", "").await;
    let sent = session.sent(|send, original| {
        let send = send.header("a", "new").header("x-queue-type", "quorum").forward(original);
        send.header("b", "new").header("expires", "2")
    });
    assert_eq!(sent.await, "a:new\nx-queue-type:quorum\nb:new\nexpires:2\nc:old\n\n");
}

#[tokio::test(start_paused = true)]
async fn removed_headers_are_not_copied_in_any_order_of_calls() {
    let mut session = Session::receive("a:1\nb:2\na:3\nb:4\nA:5\nc:6\n", "").await;
    let sent = session.sent(|send, original| {
        let send = send.remove_header("a").forward(original).remove_header("b");
        send.remove_header("c").header("c", "new")
    });
    assert_eq!(sent.await, "c:new\nA:5\n\n");
}

#[tokio::test(start_paused = true)]
async fn remove_header_removes_added_headers_but_not_those_of_the_client() {
    let mut session = Session::receive("", "").await;
    let sent = session.sent(|send, _| {
        let send = send.header("a", "1").header("b", "2").header("a", "3").body("job");
        send.remove_header("a").remove_header("destination").remove_header("content-length")
    });
    assert_eq!(sent.await, "b:2\ncontent-length:3\n\njob");
}

#[tokio::test(start_paused = true)]
async fn second_forward_replaces_the_first() {
    let first = Session::receive("a:1\ncontent-length:5\n", "first").await;
    let mut second = Session::receive("b:2\n", "second").await;
    let sent = second.sent(|send, original| send.forward(&first.original).forward(original));
    assert_eq!(sent.await, "b:2\n\nsecond");
}

#[tokio::test(start_paused = true)]
async fn content_length_is_written_if_the_original_had_it_or_the_body_needs_it() {
    for (headers, body, expected) in [
        ("content-length:3\n", "job", "content-length:3\n\njob"),
        ("content-length:3\n", "longer", "content-length:6\n\nlonger"),
        ("content-length:3\n", "", "content-length:0\n\n"),
        ("", "job", "\njob"),
        ("", "", "\n"),
        ("", "a\0b", "content-length:3\n\na\0b"),
    ] {
        let mut session = Session::receive(headers, "job").await;
        assert_eq!(
            session.sent(|send, original| send.forward(original).body(body)).await,
            expected
        );
    }
}

#[tokio::test(start_paused = true)]
async fn text_that_is_replaced_by_binary_data_gets_a_length() {
    let session = Session::receive("", "job").await;
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    client.send("/queue/b").forward(&session.original).body(&b"\xff"[..]).await.unwrap();
    assert_eq!(broker.received().pop().unwrap().header("content-length").as_deref(), Some("1"));
}

#[tokio::test(start_paused = true)]
async fn chosen_content_length_wins_before_and_after_the_call() {
    let mut binary = Session::receive("content-length:3\n", "job").await;
    let sent =
        binary.sent(|send, original| send.content_length(ContentLength::Omit).forward(original));
    assert_eq!(sent.await, "\njob");

    let mut text = Session::receive("", "job").await;
    let sent =
        text.sent(|send, original| send.forward(original).content_length(ContentLength::Automatic));
    assert_eq!(sent.await, "content-length:3\n\njob");
}

#[tokio::test(start_paused = true)]
async fn transaction_follows_the_same_rules() {
    let headers = "a:old\nb:2\nc:3\nexclusive:true\ntransaction:other\n";
    let Session { client, mut connection, original } = Session::receive(headers, "job").await;
    let transaction = client.begin().await.unwrap();
    let begin = connection.frame().await;
    transaction.send("/b").header("a", "new").forward(&original).remove_header("b").await.unwrap();
    let id = header(&begin, "transaction").unwrap();
    let expected =
        format!("SEND\ndestination:/b\ntransaction:{id}\npersistent:true\na:new\nc:3\n\njob");
    assert_eq!(connection.frame().await, expected);
}

#[tokio::test(start_paused = true)]
async fn destination_type_is_copied_only_where_a_new_queue_can_need_it() {
    for (kind, destination, is_copied) in [
        ("MULTICAST", "/queue/b", false),
        ("ANYCAST", "/topic/b", false),
        ("MULTICAST", "/topic/b", false),
        ("ANYCAST", "topic://b", false),
        ("ANYCAST", "/queue/b", true),
        ("MULTICAST", "b", false),
        ("ANYCAST", "b", true),
        ("ANYCAST", "/queue//topic/b", true),
        ("warehouse", "/queue/b", true),
    ] {
        let mut session = Session::receive(&format!("destination-type:{kind}\n"), "").await;
        let has_type = session.copy_has(destination, "destination-type").await;
        assert_eq!(has_type, is_copied, "{kind} to {destination}");
    }
}

#[tokio::test(start_paused = true)]
async fn copy_to_a_queue_of_its_topic_is_refused_with_the_queue_prefix() {
    let refused = Err(SendError::Undeliverable(Undeliverable::TopicQueue));
    for (kind, source, destination, expected) in [
        ("MULTICAST", "/topic/a", "/queue/a::q", &refused),
        ("MULTICAST", "a", "/queue/a::q", &refused),
        ("MULTICAST", "/topic/a", "/topic/a::q", &Ok(())),
        ("MULTICAST", "/topic/a", "/queue/a", &Ok(())),
        ("MULTICAST", "/topic/a", "/queue/ab::q", &Ok(())),
        ("ANYCAST", "/queue/a", "/queue/a::q", &Ok(())),
    ] {
        let session =
            Session::receive_from(source, &format!("destination-type:{kind}\n"), "").await;
        let result = session.client.send(destination).forward(&session.original).await;
        assert_eq!(&result, expected, "{kind} from {source} to {destination}");
    }
}

#[tokio::test(start_paused = true)]
async fn copy_to_a_queue_of_its_topic_is_sent_if_the_application_gives_the_type() {
    const QUEUE: &str = "/queue/a::q";
    let session = Session::receive_from("/topic/a", "destination-type:MULTICAST\n", "").await;
    let copy = || session.client.send(QUEUE).forward(&session.original);
    copy().header("destination-type", "MULTICAST").await.unwrap();
    let _untyped = session.client.subscribe(QUEUE).await.unwrap();
    assert!(copy().await.is_err());
    let typed = session.client.subscribe(QUEUE).header("subscription-type", "ANYCAST");
    let _typed = typed.await.unwrap();
    copy().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn headers_of_compression_are_copied_only_with_a_compressed_body() {
    let headers = "_AMQ_LARGE_COMPRESSED:true\n_AMQ_LARGE_SIZE:5\n";
    assert_eq!(Session::receive(headers, "plain").await.forwarded().await, "\nplain");
    assert_eq!(Session::receive(headers, "zip").await.forwarded().await, format!("{headers}\nzip"));
}

#[tokio::test(start_paused = true)]
async fn added_artemis_headers_are_always_sent() {
    let headers = "destination-type:MULTICAST\n_AMQ_DUPL_ID:1\n_AMQ_SCHED_DELIVERY:2\n";
    let mut session = Session::receive_from("/queue/a", headers, "").await;
    let send = session.client.send("/queue/a").header("destination-type", "MULTICAST");
    let send = send.forward(&session.original).header("_AMQ_DUPL_ID", "1");
    send.header("_AMQ_SCHED_DELIVERY", "2").await.unwrap();
    assert_eq!(
        session.connection.frame().await,
        format!("SEND\ndestination:/queue/a\npersistent:true\n{headers}\n")
    );
}

#[tokio::test(start_paused = true)]
async fn new_delay_replaces_the_schedule_and_other_artemis_headers_stay() {
    let mut session = Session::receive("_AMQ_SCHED_DELIVERY:2\n_AMQ_LARGE_SIZE:9\n", "").await;
    let sent =
        session.sent(|send, original| send.forward(original).header("AMQ_SCHEDULED_DELAY", "5"));
    assert_eq!(sent.await, "AMQ_SCHEDULED_DELAY:5\n_AMQ_LARGE_SIZE:9\n\n");
}

#[tokio::test(start_paused = true)]
async fn every_kind_of_copy_gets_a_valid_priority_only_on_artemis() {
    for (length, body) in [("", "job"), ("content-length:3\n", "job"), ("content-length:0\n", "")] {
        let original = Session::receive(&format!("priority:10\n{length}"), body).await.original;
        for (server, added, priority) in
            [(ARTEMIS, "destination-type:ANYCAST\n", 9), (RABBITMQ, "", 10)]
        {
            let (client, _peer, mut connection) = start_as(config().receipts(false), server).await;
            client.send("/queue/b").forward(&original).await.unwrap();
            let headers = format!("{added}persistent:true\npriority:{priority}\n{length}");
            let expected = format!("SEND\ndestination:/queue/b\n{headers}\n{body}");
            assert_eq!(connection.frame().await, expected);
        }
    }
}
