use stomp_proto::client::{BrokerKind, Message, ReceiptId, SendRequest, SubscribeRequest};
use stomp_proto::{AckMode, Client, RequestError as Error};

/// Call it once, before the first request. After `reconnect`, the client resubscribes by itself.
fn open_replies(client: &mut Client, broker: BrokerKind, replies: &str) -> Result<(), Error> {
    if !matches!(broker, BrokerKind::RabbitMq | BrokerKind::StompBroker) {
        client.subscribe(&SubscribeRequest::new(replies, AckMode::Auto))?;
    }
    Ok(())
}

fn ask(client: &mut Client, service: &str, replies: &str, id: &str) -> Result<(), Error> {
    let request = SendRequest::new(service).header("reply-to", replies);
    client.send(&request.header("correlation-id", id).body("tea"))
}

/// Acknowledge the request once the returned receipt has arrived, or at once if there is none.
fn answer(client: &mut Client, request: &Message) -> Result<Option<ReceiptId>, Error> {
    let Some(reply) = SendRequest::reply(request) else { return Ok(None) };
    let receipt = client.next_receipt();
    client.send(&reply.body(request.body().to_ascii_uppercase()).receipt(receipt))?;
    Ok(Some(receipt))
}
