//! Tests the delivery table against a plain list as its model.

use alloc::format;

use proptest::prelude::*;

use super::*;
use crate::server::config::Dialect;

fn receiver(index: Index, scope: AckScope) -> Receiver {
    let subscription = SubscriptionId::without_owner(index.into(), index);
    Receiver { subscription, id: Fingerprint::of(""), scope }
}

fn search(deliveries: &Deliveries<()>, transaction: Option<u64>) -> Search<'_, ()> {
    Search { deliveries, dialect: &Dialect::SPEC, transaction }
}

#[test]
fn generated_id_is_available_settled_or_unknown() {
    let mut deliveries = Deliveries::new(IdPrefix::new(b""));
    let to = receiver(0, AckScope::Individual);
    let open = |tag, index| Available { tag, index, list: 0 };
    deliveries.insert(to, ChosenIds::default(), ());
    deliveries.insert(to, ChosenIds::default(), ());
    deliveries.settle(open(1, 0));
    deliveries.insert(to, ChosenIds::default(), ());
    let search = search(&deliveries, None);
    assert_eq!(search.by_ack_id(b"a1-0"), Lookup::Settled);
    assert_eq!(search.by_ack_id(b"a2-1"), Lookup::Available(open(2, 1)));
    assert_eq!(search.by_ack_id(b"a3-0"), Lookup::Available(open(3, 0)));
    assert_eq!(search.by_ack_id(b"2-1"), Lookup::Mismatched);
    for id in ["a4-0", "a0-0", "a2", "a+2-1", "a02-1", "a2-01", "a3-00", "a2-99999999999", "c1", ""]
    {
        assert_eq!(search.by_ack_id(id.as_bytes()), Lookup::Unknown, "{id}");
    }
    assert_eq!(search.by_message_id("2-1"), Lookup::Available(open(2, 1)));
    assert_eq!(search.by_message_id("1-0"), Lookup::Settled);
    assert_eq!(search.by_message_id("a2-1"), Lookup::Unknown);
}

#[test]
fn chosen_id_replaces_the_generated_one() {
    let mut deliveries = Deliveries::new(IdPrefix::new(b""));
    let ids = ChosenIds { message_id: Some("9-9".into()), ack_id: Some("a9-9".into()) };
    deliveries.insert(receiver(0, AckScope::Individual), ids, ());
    let search = search(&deliveries, None);
    let open = Lookup::Available(Available { tag: 1, index: 0, list: 0 });
    assert_eq!([search.by_message_id("1-0"), search.by_ack_id(b"a1-0")], [Lookup::Unknown; 2]);
    assert_eq!([search.by_message_id("9-9"), search.by_ack_id(b"a9-9")], [open; 2]);
}

#[test]
fn transacted_copies_are_skipped_until_abort() {
    let mut all = Deliveries::new(IdPrefix::new(b""));
    let mut holds = Vec::new();
    let copy = |list| Available { tag: u64::from(list) + 1, index: list, list };
    for list in 0..5 {
        all.insert(
            receiver(list, AckScope::Cumulative),
            ChosenIds { message_id: Some("m".into()), ack_id: None },
            (),
        );
        all.skip_held("m");
        assert!(all.chosen.as_ref().unwrap().maybe_available("m").eq([list]));
        assert_eq!(search(&all, Some(1)).by_message_id("m"), Lookup::Available(copy(list)));
        holds.push(all.hold(copy(list), 1).unwrap().1);
        all.skip_held("m");
    }
    assert_eq!(search(&all, Some(1)).by_message_id("m"), Lookup::Settled);
    assert_eq!(search(&all, None).by_message_id("m"), Lookup::Held);
    all.abort(holds[2]);
    assert_eq!(search(&all, None).by_message_id("m"), Lookup::Available(copy(2)));
}

/// A delivery, and what holds it.
type Row = (Available, Option<Hold>);

/// Asserts that exactly the rows that are `meant` were settled, oldest first, and removes them.
fn assert_settled(
    settled: &[UnackedDelivery<()>],
    rows: &mut Vec<Row>,
    meant: impl Fn(&Row) -> bool,
) {
    let settled: Vec<_> =
        settled.iter().map(|delivery| (delivery.tag.0, delivery.subscription.index)).collect();
    let expected = rows.iter().filter(|row| meant(row)).map(|row| (row.0.tag, row.0.list));
    assert_eq!(settled, expected.collect::<Vec<_>>());
    rows.retain(|row| !meant(row));
}

proptest! {
    /// Two cumulative subscriptions, an individual one, and three transactions at once.
    #[test]
    fn in_any_order_each_delivery_is_settled_once_and_oldest_first(
        operations in prop::collection::vec((0..16u8, 0..3u32, 0..3u64, 0..4usize), 0..80),
    ) {
        let mut all = Deliveries::new(IdPrefix::new(b""));
        let mut rows = Vec::<Row>::new();
        let mut holds = Vec::<Hold>::new();
        for (operation, list, transaction, position) in operations {
            let to = receiver(list, if list == 0 { AckScope::Individual } else { AckScope::Cumulative });
            let is_available = |row: &Row| row.0.list == list && row.1.is_none();
            let named = rows.iter().filter(|row| is_available(row)).take(position + 1).last().map(|row| row.0);
            let is_covered = |row: &Row| {
                is_available(row) && named.is_some_and(|named| named == row.0 || (list > 0 && row.0.tag < named.tag))
            };
            match (operation, named) {
                (0..=2, _) => for _ in 0..=position {
                    let index = all.entries.next_index();
                    let DeliveryTag(tag) = all.insert(to, ChosenIds::default(), ());
                    rows.push((Available { tag, index, list }, None));
                },
                (3..=8, Some(named)) => {
                    let (_, hold) = all.hold(named, transaction).unwrap();
                    rows.iter_mut().filter(|row| is_covered(row)).for_each(|row| row.1 = Some(hold));
                    holds.push(hold);
                }
                (9..=11, _) => {
                    for &hold in holds.iter().filter(|hold| hold.transaction == transaction) {
                        if operation == 9 {
                            assert_settled(&all.settle_held(hold), &mut rows, |row| row.1 == Some(hold));
                        } else {
                            all.abort(hold);
                            rows.iter_mut().filter(|row| row.1 == Some(hold)).for_each(|row| row.1 = None);
                        }
                    }
                    holds.retain(|hold| hold.transaction != transaction);
                }
                (12..=14, Some(named)) => assert_settled(&all.settle(named).unwrap().1, &mut rows, is_covered),
                (15, _) => assert_settled(&all.release(to.subscription), &mut rows, is_available),
                _ => all.shrink(),
            }
            for (open, hold) in &rows {
                let expected = match hold {
                    None => Lookup::Available(*open),
                    Some(hold) if hold.transaction == transaction => Lookup::Settled,
                    Some(_) => Lookup::Held,
                };
                let id = format!("a{}-{}", open.tag, open.index);
                prop_assert_eq!(search(&all, Some(transaction)).by_ack_id(id.as_bytes()), expected);
            }
            prop_assert_eq!(all.has_unacknowledged(to.subscription), rows.iter().any(|row| row.0.list == list));
            prop_assert_eq!(all.len(), rows.len());
        }
        assert_settled(&all.drain(), &mut rows, |_| true);
    }
}
