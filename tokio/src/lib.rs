// The first definition of a link counts, so these replace the README's links to the guide. The
// module `testing` needs a feature, so its link is the published address.
//! [servers' pitfalls]: crate::guide::pitfalls
//! [a-queue-gives-up-on-messages-that-no-handler-has-seen]: crate::guide::pitfalls#a-queue-gives-up-on-messages-that-no-handler-has-seen
//! [a-slow-job-runs-again-and-again]: crate::guide::pitfalls#a-slow-job-runs-again-and-again
//! [a-slow-reader-loses-messages]: crate::guide::pitfalls#a-slow-reader-loses-messages
//! [guide-page]: crate::guide
//! [introduction-page]: stomp_proto::guide
//! [pitfalls-page]: crate::guide::pitfalls
//! [servers-page]: crate::guide::servers
//! [testing-page]: https://docs.rs/stomp-tokio/latest/stomp_tokio/testing/
//!
#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]
#![cfg_attr(docsrs, feature(doc_cfg))]

// The crate has three parts: `Driver`, the client and the test broker. Each group of modules imports
// only from the groups above it.

// `Driver`, which runs one session over one connection, with its transports and the codec.
#[cfg(feature = "codec")]
pub mod codec;
mod driver;
pub mod transport;

// The client's configuration, errors and state.
mod address;
mod backoff;
mod config;
mod credentials;
mod error;
mod events;
mod profile;
mod status;

// The client's connection task.
mod task;

// The client's handles, which the application holds.
mod client;

// The test broker.
#[cfg(feature = "testing")]
pub mod testing;

// A page links to another by its file, for readers of the repository. The first definition of a link
// counts, so the doc comments below replace those links for rustdoc.
/// [a-commit-applies-the-acks-of-another-transaction]: crate::guide::pitfalls#a-commit-applies-the-acks-of-another-transaction
/// [a-durable-subscription]: crate::guide::servers#a-durable-subscription
/// [a-failed-commit-applies-in-part]: crate::guide::pitfalls#a-failed-commit-applies-in-part
/// [a-forwarded-message-is-refused-or-its-copy-vanishes]: crate::guide::pitfalls#a-forwarded-message-is-refused-or-its-copy-vanishes
/// [a-message-does-not-come-back-after-nack]: crate::guide::pitfalls#a-message-does-not-come-back-after-nack
/// [a-queue-gives-up-on-messages-that-no-handler-has-seen]: crate::guide::pitfalls#a-queue-gives-up-on-messages-that-no-handler-has-seen
/// [a-shared-topic-subscription-is-refused]: crate::guide::pitfalls#a-shared-topic-subscription-is-refused
/// [a-slow-reader-loses-messages]: crate::guide::pitfalls#a-slow-reader-loses-messages
/// [a-worker-skips-jobs-and-no-other-worker-gets-them]: crate::guide::pitfalls#a-worker-skips-jobs-and-no-other-worker-gets-them
/// [a-worker]: crate#a-worker
/// [acknowledged-messages-come-back-after-a-disconnect]: crate::guide::pitfalls#acknowledged-messages-come-back-after-a-disconnect
/// [an-idle-connection-is-closed]: crate::guide::pitfalls#an-idle-connection-is-closed
/// [every-reconnect-fails-because-the-login-is-missing]: crate::guide::pitfalls#every-reconnect-fails-because-the-login-is-missing
/// [pings-cause-a-heart-beat-timeout]: crate::guide::pitfalls#pings-cause-a-heart-beat-timeout
/// [pitfalls-page]: crate::guide::pitfalls
/// [returned-messages]: crate::Subscription#returned-messages
/// [servers-page]: crate::guide::servers
/// [spring-disconnects-a-slow-subscriber]: crate::guide::pitfalls#spring-disconnects-a-slow-subscriber
/// [spring-refuses-a-frame-after-the-call-has-succeeded]: crate::guide::pitfalls#spring-refuses-a-frame-after-the-call-has-succeeded
/// [stopping-after-a-job]: crate::guide::servers#stopping-after-a-job
/// [subscription-not-found-follows-unsubscribe]: crate::guide::pitfalls#subscription-not-found-follows-unsubscribe
/// [the-last-messages-are-missing-after-a-clean-disconnect]: crate::guide::pitfalls#the-last-messages-are-missing-after-a-clean-disconnect
/// [unsubscribing-loses-messages]: crate::guide::pitfalls#unsubscribing-loses-messages
/// [updates-are-missed-after-a-reconnect]: crate::guide::pitfalls#updates-are-missed-after-a-reconnect
///
#[doc = include_str!("guide/guide.md")]
pub mod guide {
    /// [a-durable-subscription-misses-messages]: crate::guide::pitfalls#a-durable-subscription-misses-messages
    /// [a-message-does-not-come-back-after-nack]: crate::guide::pitfalls#a-message-does-not-come-back-after-nack
    /// [a-queue-gives-up-on-messages-that-no-handler-has-seen]: crate::guide::pitfalls#a-queue-gives-up-on-messages-that-no-handler-has-seen
    /// [a-reply-or-a-topic-message-ends-the-session-while-a-node-is-down]: crate::guide::pitfalls#a-reply-or-a-topic-message-ends-the-session-while-a-node-is-down
    /// [a-worker]: crate#a-worker
    /// [acknowledgements-and-aborts-have-no-effect]: crate::guide::pitfalls#acknowledgements-and-aborts-have-no-effect
    /// [ending-a-subscription-without-receiving-another-job]: crate::guide::pitfalls#ending-a-subscription-without-receiving-another-job
    /// [messages-are-reordered-or-the-first-reply-is-missed]: crate::guide::pitfalls#messages-are-reordered-or-the-first-reply-is-missed
    /// [pitfalls-page]: crate::guide::pitfalls
    /// [spring-disconnects-a-slow-subscriber]: crate::guide::pitfalls#spring-disconnects-a-slow-subscriber
    /// [spring-refuses-a-frame-after-the-call-has-succeeded]: crate::guide::pitfalls#spring-refuses-a-frame-after-the-call-has-succeeded
    /// [transactions-fill-activemqs-heap]: crate::guide::pitfalls#transactions-fill-activemqs-heap
    ///
    #[doc = include_str!("guide/servers.md")]
    pub mod servers {}

    #[doc(inline)]
    pub use stomp_proto::guide::pitfalls;
}

pub use address::{Address, AddressError};
pub use backoff::Backoff;
pub use client::{
    Client, Message, Receipt, Request, Send, Subscribe, Subscription, Transaction, TransactionSend,
};
pub use config::{Config, Resend};
pub use credentials::Credentials;
pub use driver::Driver;
pub use error::{ConnectError, EndReason, Error, Failure, SendError, Undeliverable};
pub use events::{ConnectionEvent, State, Status};
pub use profile::{ErrorClass, Profile};
pub use status::SubscriptionStatus;
pub use stomp_proto as proto;
pub use stomp_proto::codec::ContentLength;
pub use stomp_proto::driver::{Activity, Next};
pub use stomp_proto::{AckMode, CloseReason, HeartBeat, Version};
pub use task::message_queue::Overflow;
#[cfg(feature = "tls-no-provider")]
pub use tokio_rustls::rustls;
