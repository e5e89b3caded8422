//! Deliveries as they are made, found, held and settled, with two subscriptions beside each other.

use alloc::format;
use core::cmp::Reverse;

use proptest::prelude::*;

use super::ids::REMEMBERED;
use super::*;

const ONE: SubscriptionId = SubscriptionId::of_nobody(1, 0);
const TWO: SubscriptionId = SubscriptionId::of_nobody(2, 1);
const OURS: ChosenIds = ChosenIds { message_id: None, ack_id: None };

fn deliveries(count: u64, scope: AckScope) -> Deliveries<u64> {
    let mut deliveries = Deliveries::new();
    for value in 0..count {
        deliveries.insert(ONE, scope, OURS, value);
    }
    deliveries
}

/// The values of what is open, in the order of the list.
fn open(deliveries: &Deliveries<u64>, subscription: SubscriptionId) -> Vec<u64> {
    let mut next = deliveries.list(subscription).and_then(|list| list.first);
    let mut values = Vec::new();
    while let Some(entry) = next.and_then(|index| deliveries.entries.get(index)) {
        values.push(entry.value);
        next = entry.next;
    }
    values
}

fn values(settled: Vec<UnackedDelivery<u64>>) -> Vec<u64> {
    settled.into_iter().map(|delivery| delivery.value).collect()
}

fn found(index: Index) -> Lookup {
    Lookup::Open { index, subscription: ONE }
}

#[test]
fn deliveries_leave_from_anywhere_and_the_rest_stays_in_order() {
    let mut deliveries = deliveries(5, AckScope::Individual);
    for (index, left) in [(2, &[0, 1, 3, 4][..]), (0, &[1, 3, 4]), (4, &[1, 3])] {
        assert_eq!(values(deliveries.settle_through(index, ONE)), [u64::from(index)]);
        assert_eq!(open(&deliveries, ONE), left);
        assert_eq!(deliveries.settle_through(index, ONE), [], "once");
    }
    deliveries.insert(ONE, AckScope::Individual, OURS, 5);
    assert_eq!(open(&deliveries, ONE), [1, 3, 5], "a used slot, behind the others");
    assert_eq!(deliveries.len(), 3);
    assert_eq!(values(deliveries.drain()), [1, 3, 5]);
    assert_eq!((deliveries.len(), deliveries.is_settled(ONE)), (0, true));
}

#[test]
fn a_cumulative_ack_settles_all_before_it_in_its_subscription() {
    let mut deliveries = Deliveries::new();
    for value in 0..6 {
        let subscription = if value % 2 == 0 { ONE } else { TWO };
        deliveries.insert(subscription, AckScope::Cumulative, OURS, value);
    }
    let settled = deliveries.settle_through(4, ONE);
    assert!(settled.iter().all(|delivery| delivery.subscription == ONE));
    assert_eq!(values(settled), [0, 2, 4]);
    assert_eq!((deliveries.is_settled(ONE), deliveries.is_settled(TWO)), (true, false));
    assert_eq!(values(deliveries.settle_through(3, TWO)), [1, 3]);
    assert_eq!(open(&deliveries, TWO), [5]);
}

#[test]
fn the_index_of_a_settled_subscription_is_free_for_another() {
    let mut deliveries = deliveries(2, AckScope::Cumulative);
    deliveries.settle_through(1, ONE);
    let other = SubscriptionId::of_nobody(7, ONE.index);
    let tag = deliveries.insert(other, AckScope::Individual, OURS, 2);
    let (_, index) = deliveries.upcoming();
    deliveries.insert(other, AckScope::Individual, OURS, 3);
    assert_eq!(tag, DeliveryTag(3));
    let settled = deliveries.settle_through(index, other);
    assert_eq!(settled[0].subscription, other);
    assert_eq!(values(settled), [3], "with the scope of the other");
    assert!(deliveries.is_settled(ONE) && !deliveries.is_settled(other));
}

#[test]
fn an_empty_slab_gives_its_memory_back_and_counts_on() {
    let mut deliveries = deliveries(2, AckScope::Cumulative);
    deliveries.settle_through(0, ONE);
    deliveries.shrink();
    assert_eq!(open(&deliveries, ONE), [1], "nothing that is open is lost");
    deliveries.settle_through(1, ONE);
    deliveries.shrink();
    assert_eq!((deliveries.upcoming(), deliveries.lists.capacity()), ((DeliveryTag(3), 0), 0));
    let tag = deliveries.insert(ONE, AckScope::Cumulative, OURS, 2);
    assert_eq!((tag, open(&deliveries, ONE)), (DeliveryTag(3), [2].into()));
}

#[test]
fn a_made_id_is_open_settled_or_unknown() {
    let mut deliveries = deliveries(2, AckScope::Individual);
    deliveries.settle_through(0, ONE);
    deliveries.insert(ONE, AckScope::Individual, OURS, 2);
    for (id, lookup) in [
        ("a1-0", Lookup::Settled),
        ("a2-1", found(1)),
        ("a3-0", found(0)),
        ("a4-0", Lookup::Unknown),
        ("a0-0", Lookup::Unknown),
        ("2-1", Lookup::Unknown),
        ("a2", Lookup::Unknown),
        ("a+2-1", Lookup::Unknown),
        ("a02-1", Lookup::Unknown),
        ("a2-01", Lookup::Unknown),
        ("a3-00", Lookup::Unknown),
        ("a2-99999999999", Lookup::Unknown),
        ("", Lookup::Unknown),
    ] {
        assert_eq!(deliveries.find_by_ack_id(id), lookup, "{id}");
    }
    let any = |_, _| Some(());
    assert_eq!(deliveries.find_by_message_id("2-1", any), found(1));
    assert_eq!(deliveries.find_by_message_id("1-0", any), Lookup::Settled);
    assert_eq!(deliveries.find_by_message_id("a2-1", any), Lookup::Unknown);
}

#[test]
fn a_chosen_id_is_found_by_rank_and_remembered_for_a_while() {
    let mut deliveries = Deliveries::new();
    let ids = || ChosenIds { message_id: Some("m".into()), ack_id: None };
    deliveries.insert(ONE, AckScope::Individual, ids(), 0);
    deliveries.insert(TWO, AckScope::Individual, ids(), 1);
    let oldest = |_, tag| Some(Reverse(tag));
    let of_two = |of, _| (of == TWO).then_some(());
    assert_eq!(deliveries.find_by_message_id("m", oldest), found(0));
    let in_two = Lookup::Open { index: 1, subscription: TWO };
    assert_eq!(deliveries.find_by_message_id("m", of_two), in_two);
    assert!(deliveries.has_message_id(TWO, "m"));
    assert!(!deliveries.has_message_id(SubscriptionId::of_nobody(3, 2), "m"));
    deliveries.settle_through(1, TWO);
    assert_eq!(deliveries.find_by_message_id("m", of_two), Lookup::Settled);
    for number in 0..REMEMBERED as u64 {
        let message_id = Some(format!("n{number}").as_str().into());
        let ids = ChosenIds { message_id, ack_id: None };
        deliveries.insert(TWO, AckScope::Individual, ids, number);
        deliveries.release(TWO);
    }
    assert_eq!(deliveries.find_by_message_id("m", of_two), Lookup::Unknown, "forgotten");
}

#[test]
fn a_chosen_id_replaces_the_made_one() {
    let mut deliveries = Deliveries::new();
    let ids = ChosenIds { message_id: Some("9-9".into()), ack_id: Some("a9-9".into()) };
    deliveries.insert(ONE, AckScope::Individual, ids, 0);
    let any = |_, _| Some(());
    assert_eq!(deliveries.find_by_message_id("1-0", any), Lookup::Unknown);
    assert_eq!(deliveries.find_by_ack_id("a1-0"), Lookup::Unknown);
    assert_eq!(deliveries.find_by_message_id("9-9", any), found(0));
    assert_eq!(deliveries.find_by_ack_id("a9-9"), found(0));
}

#[test]
fn a_held_delivery_is_covered_by_no_ack_until_it_is_restored() {
    let mut deliveries = deliveries(4, AckScope::Cumulative);
    let held = deliveries.hold_through(1, ONE);
    assert_eq!(held, HeldDeliveries([0, 1].into()));
    assert_eq!(deliveries.find_by_ack_id("a2-1"), Lookup::Held);
    assert_eq!(deliveries.hold_through(2, ONE), HeldDeliveries([2].into()));
    assert_eq!((open(&deliveries, ONE), deliveries.len()), ([3].into(), 4));
    deliveries.restore([held].into_iter());
    assert_eq!(deliveries.find_by_ack_id("a2-1"), found(1));
    assert_eq!(open(&deliveries, ONE), [0, 1, 3]);
    assert_eq!(values(deliveries.settle_through(3, ONE)), [0, 1, 3]);
    assert!(!deliveries.is_settled(ONE), "one is held");
}

#[test]
fn a_held_delivery_is_settled_from_outside_the_list() {
    let mut deliveries = deliveries(3, AckScope::Cumulative);
    let held = deliveries.hold_through(1, ONE);
    assert_eq!(values(deliveries.settle_held(held)), [0, 1]);
    assert_eq!((open(&deliveries, ONE), deliveries.len()), ([2].into(), 1));
    assert_eq!(values(deliveries.release(ONE)), [2]);
    assert!(deliveries.is_settled(ONE));
}

#[test]
fn where_each_is_settled_alone_one_is_restored_at_the_end() {
    let mut deliveries = deliveries(4, AckScope::Individual);
    let held = [2, 0].map(|index| deliveries.hold_through(index, ONE));
    deliveries.restore(held.into_iter());
    assert_eq!(open(&deliveries, ONE), [1, 3, 0, 2]);
    assert_eq!(values(deliveries.release(ONE)), [0, 1, 2, 3], "oldest first all the same");
}

/// What a transaction did with a delivery.
#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Open,
    HeldBy(usize),
}

proptest! {
    /// Whatever is delivered, acknowledged, held, restored or committed, in any order.
    #[test]
    fn open_deliveries_are_oldest_first_and_none_is_lost(
        operations in prop::collection::vec((0..6u8, 0..3usize, 0..8usize), 0..60),
    ) {
        let mut deliveries = Deliveries::<u64>::new();
        let mut model = Vec::<(u64, Index, SubscriptionId, State)>::new();
        let mut held: [Vec<HeldDeliveries>; 3] = Default::default();
        for (next, (operation, transaction, place)) in operations.into_iter().enumerate() {
            let subscription = if place % 2 == 0 { ONE } else { TWO };
            let is_open = |it: &&(u64, Index, SubscriptionId, State)| {
                it.2 == subscription && it.3 == State::Open
            };
            let covered: Vec<_> = model.iter().filter(is_open).take(place + 1).copied().collect();
            match (operation, covered.last()) {
                (0 | 1, _) => {
                    let (_, index) = deliveries.upcoming();
                    let value = next as u64;
                    deliveries.insert(subscription, AckScope::Cumulative, OURS, value);
                    model.push((value, index, subscription, State::Open));
                }
                (2, Some(ack)) => {
                    let indices = covered.iter().map(|it| it.1).collect();
                    let now_held = deliveries.hold_through(ack.1, subscription);
                    prop_assert_eq!(&now_held, &HeldDeliveries(indices));
                    held[transaction].push(now_held);
                    for it in model.iter_mut().filter(|it| covered.contains(it)) {
                        it.3 = State::HeldBy(transaction);
                    }
                }
                (3, _) => {
                    deliveries.restore(core::mem::take(&mut held[transaction]).into_iter());
                    for it in model.iter_mut().filter(|it| it.3 == State::HeldBy(transaction)) {
                        it.3 = State::Open;
                    }
                }
                (4, _) => {
                    let mut settled = Vec::new();
                    for held in core::mem::take(&mut held[transaction]) {
                        settled.extend(values(deliveries.settle_held(held)));
                    }
                    settled.sort_unstable();
                    let is_held = |it: &&(u64, Index, SubscriptionId, State)| {
                        it.3 == State::HeldBy(transaction)
                    };
                    let expected: Vec<_> = model.iter().filter(is_held).map(|it| it.0).collect();
                    prop_assert_eq!(settled, expected);
                    model.retain(|it| it.3 != State::HeldBy(transaction));
                }
                (5, Some(ack)) => {
                    let expected: Vec<_> = covered.iter().map(|it| it.0).collect();
                    prop_assert_eq!(values(deliveries.settle_through(ack.1, subscription)), expected);
                    model.retain(|it| !covered.contains(it));
                }
                _ => {}
            }
            for subscription in [ONE, TWO] {
                let all = || model.iter().filter(|it| it.2 == subscription);
                let expected: Vec<_> =
                    all().filter(|it| it.3 == State::Open).map(|it| it.0).collect();
                prop_assert_eq!(open(&deliveries, subscription), expected);
                prop_assert_eq!(deliveries.is_settled(subscription), all().count() == 0);
            }
            prop_assert_eq!(deliveries.len(), model.len());
        }
    }
}
