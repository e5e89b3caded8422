//! A cumulative ACK from an earlier connection, with chosen ids and with generated ones.

use core::time::Duration;

use stomp_proto::server::{ConnectResponse, Delivery, Event, SubscriptionId};
use stomp_proto::{Server, ServerConfig, Version};

/// The docs of `message_id_prefix` describe these results.
#[test]
fn late_ack_settles_other_jobs_only_if_it_names_a_message_id_that_was_kept() {
    for (version, id_header, name) in [
        (Version::V1_0, "message-id", "message-id"),
        (Version::V1_1, "message-id", "message-id"),
        (Version::V1_2, "id", "message-id"),
        (Version::V1_2, "id", "ack"),
    ] {
        for keeps_id in [true, false] {
            let mut old = Session::open(version, "a-");
            let message = old.deliver(&[2], keeps_id);
            let id =
                message.lines().find_map(|line| line.strip_prefix(&format!("{name}:"))).unwrap();
            let mut new = Session::open(version, "b-");
            new.deliver(&[0, 1, 2], keeps_id);
            new.receive(&format!("ACK\nsubscription:0\n{id_header}:{id}\n\n\0"));
            let expected = if keeps_id && name == "message-id" { 0 } else { 3 };
            assert_eq!(new.server.unacknowledged(), expected, "{version}, {name}, {keeps_id}");
        }
    }
}

struct Session {
    server: Server<Duration, ()>,
    subscription: Option<SubscriptionId>,
}

impl Session {
    fn open(version: Version, prefix: &str) -> Self {
        let server = Server::new(ServerConfig::new().message_id_prefix(prefix), Duration::ZERO);
        let mut session = Self { server, subscription: None };
        session.receive(&format!("CONNECT\naccept-version:{version}\nhost:h\n\n\0"));
        session.receive("SUBSCRIBE\nid:0\ndestination:/q\nack:client\n\n\0");
        session
    }

    fn receive(&mut self, frame: &str) {
        self.server.receive(frame.as_bytes());
        while let Some(event) = self.server.poll_event(Duration::ZERO) {
            match event {
                Event::Connect { responder, .. } => {
                    self.server.accept(responder, &ConnectResponse::new("s")).unwrap();
                }
                Event::Subscribe { frame, responder } => {
                    self.subscription = Some(frame.subscription());
                    self.server.confirm(responder);
                }
                Event::Ack { responder, .. } => self.server.confirm(responder),
                event => panic!("{event:?}"),
            }
        }
    }

    /// Delivers the jobs, and returns the last MESSAGE.
    fn deliver(&mut self, jobs: &[usize], keeps_id: bool) -> String {
        for job in jobs {
            let id = format!("job{job}");
            let builder = Delivery::builder("/q");
            let builder =
                if keeps_id { builder.message_id(&id) } else { builder.header("job", &id) };
            self.server.deliver(self.subscription.unwrap(), &builder.build(), ()).unwrap();
        }
        let last = core::iter::from_fn(|| self.server.outbox().next_frame()).last().unwrap();
        String::from_utf8(last.bytes.to_vec()).unwrap()
    }
}
