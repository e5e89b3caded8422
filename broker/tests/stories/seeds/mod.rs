//! What the three documents that this project started from say that a system does, sentence by sentence:
//! `docs/seeds.md` has the sentences, and these tests cite them by their ids (`seed K-05`).

mod krossbow;
mod kubemq;
mod page;
mod pairs;

mod rabbitmq;
