//! The signals that shut the broker down.

use std::io;

/// Returns a future that completes at the first SIGINT, SIGTERM or SIGHUP.
#[cfg(unix)]
pub(crate) fn shutdown() -> io::Result<impl Future<Output = ()>> {
    use futures_util::future::select_all;
    use tokio::signal::unix::{SignalKind, signal};

    let mut signals = vec![signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?];
    // `nohup` ignores SIGHUP so that the process outlives its terminal. A handler would undo that.
    if !is_hangup_ignored() {
        signals.push(signal(SignalKind::hangup())?);
    }
    Ok(async move {
        select_all(signals.iter_mut().map(|signal| Box::pin(signal.recv()))).await;
    })
}

#[cfg(unix)]
#[expect(unsafe_code, reason = "only the C interface reports how a signal is handled")]
fn is_hangup_ignored() -> bool {
    // SAFETY: All zeros are a valid `sigaction`. Without a new action, the call only writes the
    // current one to `current`.
    unsafe {
        let mut current: libc::sigaction = core::mem::zeroed();
        libc::sigaction(libc::SIGHUP, core::ptr::null(), &raw mut current) == 0
            && current.sa_sigaction == libc::SIG_IGN
    }
}

#[cfg(not(unix))]
pub(crate) fn shutdown() -> io::Result<impl Future<Output = ()>> {
    Ok(async {
        // Without a signal handler the system ends the process.
        if tokio::signal::ctrl_c().await.is_err() {
            core::future::pending().await
        }
    })
}
