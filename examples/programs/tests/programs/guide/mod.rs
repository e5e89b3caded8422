//! Runs the clients of `src/guide` on real brokers, and counts what each broker holds afterwards.

mod broker;
mod connection;
mod finish;
mod transaction;
mod worker;

/// Defines a test for each broker that runs `check(&Broker)`. `tests/interop/run` provides the
/// brokers of the ignored ones.
macro_rules! on_every_broker {
    ($check:ident) => {
        $crate::guide::on_every_broker! {
            $check:
            in_memory: Memory,
            #[ignore = "needs STOMP_RABBITMQ"] on_rabbitmq: RabbitMq,
            #[ignore = "needs STOMP_RABBITMQ"] on_a_quorum_queue: Quorum,
            #[ignore = "needs STOMP_ACTIVEMQ"] on_activemq: ActiveMq,
            #[ignore = "needs STOMP_GATEWAY"] through_stomp_broker: Gateway,
        }
    };
    ($check:ident: $($(#[$ignore:meta])? $name:ident: $kind:ident,)*) => {
        mod $check {
            use $crate::guide::broker::{Broker, Kind};
            $(
                // The programs block the test's thread, so the broker needs another.
                #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
                $(#[$ignore])?
                async fn $name() {
                    super::$check(&Broker::connect(Kind::$kind).await).await;
                }
            )*
        }
    };
}

use on_every_broker;
