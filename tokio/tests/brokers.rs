//! One story against real brokers, over real sockets.
//!
//! It runs against `stomp-broker` over TCP and WebSocket. `STOMP_URLS` adds brokers that you have started,
//! separated by blanks. `SSL_CERT_FILE` names the certificate to trust for `stomps://` and `wss://`.

#![expect(clippy::unwrap_used, reason = "a test may panic where it sets things up")]

use core::time::Duration;

use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_broker::{Address, Broker, Protocol};
use stomp_tokio::{AckMode, Client, Config, ContentLength, Error, SendError};

#[tokio::test]
async fn the_story_holds_with_each_broker() {
    let addresses = [Protocol::Tcp, Protocol::WebSocket]
        .map(|protocol| Address { protocol, address: "127.0.0.1:0".to_owned() });
    let backend = Memory::new(MemoryLimits::default());
    let broker = Broker::bind(stomp_broker::Config::default(), backend, &addresses).await.unwrap();
    let url = |(protocol, address)| match protocol {
        Protocol::Tcp => format!("stomp://{address}/%2F"),
        Protocol::WebSocket => format!("ws://{address}/ws"),
    };
    let mut urls: Vec<_> = broker.addresses().map(url).collect();
    urls.extend(
        std::env::var("STOMP_URLS").unwrap_or_default().split_whitespace().map(String::from),
    );
    tokio::spawn(broker.run(core::future::pending()));
    for url in urls {
        let client = Config::new(url.parse().unwrap()).connect().await.unwrap();
        println!("{:?}", client.state().status);
        let story = async {
            work_through_a_backlog(&client).await;
            ask(&client).await;
            drain(&client).await;
            assert_eq!(client.state().sessions, 1, "{:?}", client.state());
            survive_refusals(&client).await;
            ask(&client).await;
            client.disconnect().await;
        };
        tokio::time::timeout(Duration::from_secs(60), story).await.unwrap();
    }
}

async fn queue_with(client: &Client, count: u32) -> String {
    let queue = format!("/queue/story-{:x}", fastrand::u64(..));
    for number in 0..count {
        let send = client.send(&queue).body(number.to_string()).content_length(ContentLength::Omit);
        drop(send.start().await);
    }
    client.flush().await.unwrap();
    queue
}

async fn work_through_a_backlog(client: &Client) {
    let (jobs, results) = (queue_with(client, 100).await, queue_with(client, 0).await);
    let mut jobs =
        client.subscribe(jobs).ack_mode(AckMode::ClientIndividual).prefetch(5).await.unwrap();
    let mut unread = client.subscribe(&results).await.unwrap();
    for _ in 0..100 {
        let (job, transaction) = (jobs.next().await.unwrap(), client.begin().await.unwrap());
        transaction.send(&results).body(job.body().clone()).await.unwrap();
        transaction.ack(&job).await.unwrap();
        transaction.commit().await.unwrap();
    }
    for number in 0..100 {
        assert_eq!(unread.next().await.unwrap().body(), &number.to_string());
    }
    jobs.unsubscribe().await.unwrap();
}

async fn ask(client: &Client) {
    let queue = queue_with(client, 0).await;
    let mut requests = client.subscribe(&queue).await.unwrap();
    let service = tokio::spawn(async move {
        while let Some(request) = requests.next().await {
            drop(request.reply().unwrap().body(request.body().to_ascii_uppercase()).await);
        }
    });
    let reply = client.request(&queue, "ping".repeat(50_000)).await.unwrap();
    assert!(reply.body() == &"PING".repeat(50_000));
    let mut replies = client.subscribe("/temp-queue/own").await.unwrap();
    client.send(&queue).header("reply-to", "/temp-queue/own").body("own").await.unwrap();
    assert_eq!(replies.next().await.unwrap().body(), "OWN");
    service.abort();
}

async fn drain(client: &Client) {
    let queue = queue_with(client, 20).await;
    let mut jobs =
        client.subscribe(queue).ack_mode(AckMode::ClientIndividual).prefetch(5).await.unwrap();
    let first = jobs.next().await.unwrap();
    jobs.drain();
    first.nack_with(&[("requeue", "false")]).await.unwrap();
    let mut count = 1;
    while let Some(job) = jobs.next().await {
        job.ack().await.unwrap();
        count += 1;
    }
    assert!(count <= 5, "{count}");
    jobs.unsubscribe().await.unwrap();
}

/// ActiveMQ accepts every destination, and refuses the headers.
async fn survive_refusals(client: &Client) {
    let queue = queue_with(client, 0).await;
    let mut good = client.subscribe(&queue).await.unwrap();
    let refused = client.subscribe("/exchange/missing/a").header("selector", "((").await;
    assert!(matches!(refused, Err(Error::Rejected { .. })), "{refused:?}");
    let refused = client.send("/nowhere").header("amq-msg-type", "none").await;
    assert!(
        matches!(refused, Err(SendError::Rejected { .. })),
        "{refused:?}, {:?}",
        client.state()
    );
    client.send(&queue).body("still here").await.unwrap();
    assert_eq!(good.next().await.unwrap().body(), "still here");
}
