//! The sans-IO client's `nack` on Artemis, and the advice of its error.

use stomp_proto::UsageError;
use stomp_proto::client::{AckRequest, Message, SendRequest, SubscribeRequest};

use crate::core_session::{PREFIXED, STOCK, Session, unique};

fn reader(broker: &str, queue: &str) -> Session {
    let mut session = Session::connect(broker);
    session.0.session().subscribe(&SubscribeRequest::queue(queue)).unwrap();
    session
}

/// Returns a new queue with two jobs, a session that holds the first one, and that job.
fn holding_a_job(broker: &str) -> (String, Session, Message) {
    let queue = unique("/queue/");
    let mut session = Session::connect(broker);
    for body in ["bad", "good"] {
        session.send(SendRequest::new(&queue).body(body));
    }
    session.0.session().subscribe(&SubscribeRequest::queue(&queue)).unwrap();
    let job = session.message();
    assert_eq!(job.body(), "bad");
    (queue, session, job)
}

#[test]
#[ignore = "needs STOMP_ARTEMIS and STOMP_ARTEMIS_MULTICAST"]
fn refused_nack_keeps_the_job() {
    for broker in [STOCK, PREFIXED] {
        let (queue, mut worker, job) = holding_a_job(broker);
        let result = worker.0.session().nack(&job.token().unwrap());
        assert_eq!(result, Err(UsageError::NackWouldDiscard.into()));
        worker.disconnect();

        let mut next = reader(broker, &queue);
        let mut bodies = [(); 2].map(|()| next.take().body().clone());
        // Artemis can requeue the first job after it has delivered the second.
        bodies.sort();
        assert_eq!(bodies, ["bad", "good"]);
        next.disconnect();
    }
}

#[test]
#[ignore = "needs STOMP_ARTEMIS and STOMP_ARTEMIS_MULTICAST"]
fn forwarding_and_acknowledging_moves_the_job_and_lets_the_next_one_in() {
    for broker in [STOCK, PREFIXED] {
        let (_, mut worker, job) = holding_a_job(broker);
        let failed = unique("/queue/");
        worker.send(SendRequest::forward(&failed, &job));
        worker.0.session().ack(&job.token().unwrap()).unwrap();
        assert_eq!(worker.take().body(), "good");
        worker.disconnect();

        let mut letters = reader(broker, &failed);
        assert_eq!(letters.take().body(), "bad");
        letters.disconnect();
    }
}

/// A job that came back would precede the next one.
#[test]
#[ignore = "needs STOMP_ARTEMIS"]
fn nack_that_is_meant_to_discard_is_sent() {
    let (_, mut worker, job) = holding_a_job(PREFIXED);
    let token = job.token().unwrap();
    worker.0.session().nack(AckRequest::new(&token).header("requeue", "false")).unwrap();
    assert_eq!(worker.take().body(), "good");
    worker.disconnect();
}
