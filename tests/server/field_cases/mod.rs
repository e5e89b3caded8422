//! What goes wrong in real STOMP software: one test for each known fault that a server answers for,
//! with the bytes of the case.

mod bounds;
mod opening;
mod settling;
mod working;
