//! What the machine hands to the application's side. The machine, the runtime and the handles all
//! import this, and it imports none of them.
//!
//! | question                                              | file            |
//! |-------------------------------------------------------|-----------------|
//! | Where does a message wait for its reader?             | `message_queue` |
//! | Can a message still be acknowledged?                  | `ticket`        |
//! | What does the application learn about the connection? | `reporter`      |
//! | How do the handles and the task wake each other?      | `signals`       |

pub(crate) mod message_queue;
pub(crate) mod reporter;
pub(crate) mod signals;
pub(crate) mod ticket;
