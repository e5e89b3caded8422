//! Responders and subscription ids have no effect on another session.

use crate::prelude::*;

/// requirement SE-003
#[test]
fn a_responder_of_another_session_is_ignored() {
    for start in ["SEND", "SUBSCRIBE\nid:0", "DISCONNECT"] {
        let [mut ours, mut second, mut third] = [(); 3].map(|()| {
            let mut broker = ServerEnd::connected(V1_2);
            broker.receive(format!("{start}\ndestination:/q\nreceipt:r\n\n\0"));
            broker
        });
        ours.server.confirm(second.responders.remove(0));
        ours.server.fail(third.responders.remove(0), &ErrorResponse::new("no"));
        assert_eq!((ours.written(), ours.events()), (vec![], vec![]));
        if !ours.subscriptions.is_empty() {
            assert_eq!(ours.cannot_deliver(0, &plain()), UsageError::UnknownSubscription.into());
        }
        ours.fail(&ErrorResponse::new("no"));
        assert_eq!(ours.written(), [error_for("r", "no")]);
    }
    let answering = |()| ServerEnd::awaiting_accept(ServerConfig::new(), V1_2, "");
    let [mut ours, second, third] = [(); 3].map(answering);
    assert_eq!(ours.server.accept(second.connect.unwrap(), &ConnectResponse::new("s")), Ok(()));
    ours.server.fail(third.connect.unwrap(), &ErrorResponse::new("no"));
    assert_eq!((ours.written(), ours.events()), (vec![], vec![]));
    ours.accept(&ConnectResponse::new("s"));
    assert_eq!(ours.written().len(), 1);
}

/// requirement SE-003
#[test]
fn a_subscription_of_another_session_is_stale_and_names_nothing() {
    let [mut ours, mut theirs] =
        [(); 2].map(|()| ServerEnd::with_unacknowledged(V1_2, "client", 2).0);
    let (known, foreign) = (ours.subscriptions[0], theirs.subscriptions[0]);
    assert_ne!(known, foreign, "though both are the first of their session");
    let delivery = plain();
    assert_eq!(refused(ours.server.deliver(foreign, &delivery, 3), 3), UsageError::Stale.into());
    assert_eq!(ours.written(), NOTHING);
    assert_eq!(ours.server.subscription_name(foreign), None);
    assert_eq!(ours.server.release(foreign), []);
    assert_eq!(ours.server.unacknowledged(), 2);
    assert_eq!(theirs.server.release(foreign).len(), 2);
    assert_eq!(ours.server.subscription_name(known).as_deref(), Some("0"));
}

/// requirement SE-003
#[test]
fn responders_and_ids_of_a_dropped_session_have_no_effect() {
    let connecting = || ServerEnd::awaiting_accept(ServerConfig::new(), V1_2, "");
    let working = || {
        let mut broker = ServerEnd::with_unacknowledged(V1_2, "client", 1).0;
        broker.receive("SEND\ndestination:/q\nreceipt:r\n\n\0".repeat(2));
        broker
    };
    for _ in 0..20 {
        let late = connecting().connect.unwrap();
        let mut next = connecting();
        next.server.accept(late, &ConnectResponse::new("s")).unwrap();
        assert_eq!(next.written(), NOTHING);

        let ServerEnd { server, subscriptions, mut responders, .. } = working();
        drop(server);
        let (mut next, id) = (working(), subscriptions[0]);
        next.server.confirm(responders.remove(0));
        next.server.fail(responders.remove(0), &ErrorResponse::new("no"));
        assert_eq!(refused(next.server.deliver(id, &plain(), 2), 2), UsageError::Stale.into());
        assert_eq!((next.server.release(id), next.server.subscription_name(id)), (vec![], None));
        assert_eq!((next.written(), next.events()), (vec![], vec![]));
    }
}
