//! `Client::receipt_headers`: the results that a server returns in a RECEIPT.

use crate::prelude::*;

fn with_result(id: &str, result: &str) -> String {
    receipt(&format!("{id}\nresult:{result}"))
}

fn result(app: &ClientEnd) -> Option<String> {
    let headers = app.client.receipt_headers()?;
    Some(headers.get("result").expect("a plain RECEIPT has no headers").into_owned())
}

#[test]
fn each_receipt_of_a_burst_has_its_own_headers() {
    let has_result = |number: usize| !number.is_multiple_of(3);
    for (version, value) in [(V1_0, "a\\cb"), (V1_1, "a:b"), (V1_2, "a:b")] {
        let mut app = ClientEnd::connected(version);
        assert_eq!(result(&app), None);
        app.send_with_receipts(200);
        for number in (1..=200).rev() {
            let id = number.to_string();
            let bytes = with_result(&id, &format!("a\\cb{number}"));
            app.feed(if has_result(number) { bytes } else { receipt(&id) });
        }
        for number in (1..=200).rev() {
            let Some(Event::Receipt(id)) = app.event() else { panic!("no receipt") };
            assert_eq!(id.to_string(), number.to_string());
            assert_eq!(result(&app), has_result(number).then(|| format!("{value}{number}")));
        }
    }
}

#[test]
fn untracked_and_disconnect_receipts_have_headers() {
    let mut app = ClientEnd::connected(V1_2);
    app.feed(with_result("mine", "1"));
    assert_eq!(app.event(), Some(Event::UnknownReceipt("mine".into())));
    assert_eq!(result(&app).as_deref(), Some("1"));
    let id = app.disconnect();
    assert_eq!(app.close_reason(with_result(&id, "2")), CloseReason::Disconnected);
    assert_eq!(result(&app).as_deref(), Some("2"));
}

#[test]
fn earlier_sessions_and_resubscriptions_leave_no_headers() {
    let mut app = ClientEnd::subscribed(V1_2, AckMode::Auto);
    app.receive(with_result("mine", "1"));
    app.reconnect(config());
    assert_eq!(result(&app), None);
    app.receive_connected("CONNECTED\nversion:1.2\n\n\0");
    app.written();
    assert_eq!(app.receive(with_result("renewal-1", "2")), NOTHING);
    assert_eq!(result(&app), None);
}
