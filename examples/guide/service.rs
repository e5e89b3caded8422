//! A service that copies each order to a topic and publishes its result. Press Enter to stop it.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use stomp_proto::blocking::Driver;
use stomp_proto::client::{AckToken, Event, SendRequest, SubscribeRequest, SubscriptionHandle};
use stomp_proto::{Client, ClientConfig, HeartBeat, RequestError, driver::Next};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let config = ClientConfig::new("/").login("guest").passcode("guest");
    let config = config.heart_beat(HeartBeat::every(Duration::from_secs(5)));
    let socket = TcpStream::connect(&address)?;
    let mut driver = Driver::new(Client::new(config.clone(), Instant::now())?, socket)?;
    let (sender, stop) = std::sync::mpsc::channel();
    let waker = driver.waker();
    std::thread::spawn(move || {
        if let Some(Ok(_)) = std::io::stdin().lines().next() {
            let _ = sender.send(());
            waker.wake();
        }
    });
    let mut service = Service::default();
    loop {
        while let Some(next) = driver.next_event_or(|| stop.try_recv().ok()) {
            match service.handle(next, driver.session()) {
                Err(RequestError::Ended | RequestError::NotConnected) => {} // `Closed` follows.
                result => result?,
            }
        }
        if service.subscription.is_none() {
            return Err("the broker did not accept the connection".into());
        } else if service.is_stopping || stop.try_recv().is_ok() {
            return Ok(());
        }
        std::thread::sleep(Duration::from_secs(1));
        match TcpStream::connect(&address) {
            Ok(socket) => _ = driver.reconnect(config.clone(), socket)?,
            Err(error) => eprintln!("cannot connect: {error}"),
        }
    }
}

#[derive(Default)]
struct Service {
    subscription: Option<SubscriptionHandle>,
    /// The orders whose copies and results are not all confirmed yet.
    orders: Vec<AckToken>,
    is_stopping: bool,
}

impl Service {
    fn handle(&mut self, next: Next<Event, ()>, client: &mut Client) -> Result<(), RequestError> {
        match next {
            // After `reconnect`, the client resubscribes by itself.
            Next::Event(Event::Connected(_)) if self.subscription.is_none() => {
                let orders = SubscribeRequest::queue("/queue/orders");
                self.subscription = Some(client.subscribe(&orders)?);
            }
            Next::Event(Event::Message(order)) if !self.is_stopping => {
                println!("{:?}", order.body());
                let copy = SendRequest::forward("/topic/audit", &order);
                let result = order.body().to_ascii_uppercase();
                for request in [copy, SendRequest::new("/queue/results").body(result)] {
                    let receipt = client.next_receipt();
                    client.send(&request.receipt(receipt))?;
                }
                self.orders.extend(order.token());
            }
            Next::Event(Event::Receipt(_)) if client.unconfirmed().next().is_none() => {
                self.orders.drain(..).try_for_each(|token| client.ack(&token))?;
            }
            Next::Event(Event::Closed(reason)) => {
                eprintln!("{reason}");
                self.orders.clear(); // The queue delivers these orders again.
            }
            Next::Event(_) => {}
            Next::Work(()) => self.is_stopping = true,
        }
        let is_done = self.is_stopping && self.orders.is_empty();
        if is_done && let Some(id) = self.subscription {
            // Without UNSUBSCRIBE, a quorum queue can drop the last ACKs.
            client.unsubscribe(id)?;
            client.disconnect(Instant::now())?;
        }
        Ok(())
    }
}
