//! Has the allocator of glibc give large buffers back when they are freed.
//!
//! What it maps for one allocation alone it gives back. But each time that it frees such memory it stops
//! to map allocations up to that size: from then on it keeps them, and fills them with zeros before they
//! are used again. lapin asks for 8 MiB of zeros for each AMQP connection.

use std::env;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// What glibc looks at when a program starts, and at no other time; and what it gets, in bytes.
const VARIABLES: [(&str, &str); 2] = [
    // From which size on an allocation is mapped: below the buffers of lapin, and above most messages,
    // to which it would be a cost.
    ("MALLOC_MMAP_THRESHOLD_", "1048576"),
    // How much may be free at the end of a heap until that is given back: with 128 KiB, which would
    // go with it, messages that large would be.
    ("MALLOC_TRIM_THRESHOLD_", "4194304"),
];

/// Starts this program again, in the same process, with thresholds that stay as they are. Returns if
/// somebody has set them.
pub(crate) fn fix_thresholds() {
    let is_tuned = env::var("GLIBC_TUNABLES").is_ok_and(|it| it.contains("_threshold"));
    if is_tuned || VARIABLES.iter().any(|(name, _)| env::var_os(name).is_some()) {
        return;
    }
    let mut arguments = env::args_os();
    let again = env::current_exe().map(|program| {
        let mut command = Command::new(program);
        if let Some(name) = arguments.next() {
            command.arg0(name);
        }
        command.args(arguments).envs(VARIABLES).exec()
    });
    let error = again.unwrap_or_else(|error| error);
    tracing::warn!(%error, "cannot start again: memory of sessions will not be given back");
}
