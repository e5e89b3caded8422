//! Runs one set of tests against every driver of stomp-proto and stomp-tokio, on loopback sockets.

#![cfg(test)]

mod back_pressure;
mod cases;
mod event_timeout;
mod faults;
mod kinds;
mod poll_methods;
mod virtual_time;
mod websocket;
mod workload;

macro_rules! test_drivers {
    ($($module:ident: $kind:ty),*) => {$(
        mod $module {
            test_drivers!(@cases $kind:
                session_works_on_buffering_and_one_byte_streams,
                both_ends_send_more_than_the_buffers_hold,
                flush_succeeds_after_a_burst,
                slow_handler_does_not_delay_output,
                backlog_does_not_starve_work,
                paused_events_survive_the_end_of_the_connection,
                eof_and_errors_end_the_session_at_any_point,
                error_frame_is_read_after_a_failed_write,
                failed_write_is_not_an_error_after_a_clean_disconnect,
                unread_eof_does_not_confirm_disconnect,
                unread_input_is_processed_before_a_timeout,
                frames_survive_a_heart_beat_timeout_with_a_full_outbox,
                silent_peer_times_out
            );
        }
    )*};
    (@cases $kind:ty: $($case:ident),*) => {$(
        #[test]
        fn $case() {
            crate::cases::with_time_limit(crate::cases::$case::<$kind>);
        }
    )*};
}

test_drivers!(
    poll: crate::kinds::Polling,
    blocking: crate::kinds::Blocking,
    blocking_tls: crate::kinds::BlockingTls,
    tokio_stream: crate::kinds::TokioStream<false>,
    tokio_stream_cancelled: crate::kinds::TokioStream<true>,
    tungstenite: crate::kinds::TokioWebSocket<false>,
    any_websocket_cancelled: crate::kinds::TokioWebSocket<true>
);

/// Without `TCP_NOTSENT_LOWAT` the kernel takes megabytes at once and then nothing for a long time,
/// so the server sees no progress from a slow reader.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn tcp_constructor_sets_the_socket_options() {
    use stomp_proto::{Server, ServerConfig};

    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let socket = tokio::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let server = Server::<_, ()>::new(ServerConfig::new(), tokio::time::Instant::now());
    let mut driver = stomp_tokio::Driver::tcp(server, socket).unwrap();
    let socket = socket2::SockRef::from(driver.transport().get_ref());
    assert!(socket.tcp_nodelay().unwrap());
    assert_eq!(socket.tcp_notsent_lowat().unwrap(), 16 << 10);
}

#[tokio::test(start_paused = true)]
async fn websocket_close_is_answered_whatever_its_code() {
    use futures_util::StreamExt;
    use stomp_proto::{Server, ServerConfig};
    use stomp_tokio::{Driver, transport::WebSocket};
    use tokio_tungstenite::WebSocketStream;
    use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role};

    for (code, error) in [(1000, None), (1001, Some(std::io::ErrorKind::ConnectionAborted))] {
        let (near, far) = tokio::io::duplex(1024);
        let mut peer = WebSocketStream::from_raw_socket(near, Role::Client, None).await;
        peer.close(Some(CloseFrame { code: code.into(), reason: "".into() })).await.unwrap();
        let socket = WebSocketStream::from_raw_socket(far, Role::Server, None).await;
        let server = Server::<_, ()>::new(ServerConfig::new(), tokio::time::Instant::now());
        let mut driver = Driver::with_transport(server, WebSocket::tungstenite(socket));
        while driver.next_event().await.is_some() {}
        assert_eq!(driver.error().map(std::io::Error::kind), error);
        drop(driver);
        assert!(peer.next().await.unwrap().unwrap().is_close(), "{code}");
    }
}
