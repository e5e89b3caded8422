package org.springframework.messaging.tcp.reactor;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.Timer;
import java.util.TimerTask;
import java.util.function.LongSupplier;

import org.springframework.messaging.Message;
import org.springframework.messaging.simp.stomp.BufferingStompDecoder;
import org.springframework.messaging.simp.stomp.Reactor2StompCodec;
import org.springframework.messaging.tcp.ReconnectStrategy;
import org.springframework.messaging.tcp.TcpConnection;
import org.springframework.messaging.tcp.TcpConnectionHandler;
import org.springframework.messaging.tcp.TcpOperations;
import org.springframework.scheduling.annotation.AsyncResult;
import org.springframework.util.concurrent.ListenableFuture;

/** Gives Spring's relay blocking sockets, because Debian does not package Reactor. Never reconnects. */
public class Reactor2TcpClient<P> implements TcpOperations<byte[]> {
    private final InetSocketAddress broker;
    private final Reactor2StompCodec codec;
    private final Timer timer = new Timer(true);

    public Reactor2TcpClient(String host, int port, Reactor2StompCodec codec) {
        this.broker = new InetSocketAddress(host, port);
        this.codec = codec;
    }

    @Override
    public ListenableFuture<Void> connect(TcpConnectionHandler<byte[]> handler) {
        new Thread(() -> new Connection().run(handler)).start();
        return AsyncResult.forValue(null);
    }

    @Override
    public ListenableFuture<Void> connect(TcpConnectionHandler<byte[]> handler, ReconnectStrategy ignored) {
        return connect(handler);
    }

    @Override
    public ListenableFuture<Void> shutdown() {
        timer.cancel();
        return AsyncResult.forValue(null);
    }

    private class Connection implements TcpConnection<byte[]> {
        private final Socket socket = new Socket();
        private volatile long lastRead = System.nanoTime();
        private volatile long lastWrite = lastRead;

        void run(TcpConnectionHandler<byte[]> handler) {
            try {
                socket.setTcpNoDelay(true);
                socket.connect(broker);
            } catch (IOException error) {
                handler.afterConnectFailure(error);
                return;
            }
            handler.afterConnected(this);
            BufferingStompDecoder frames = new BufferingStompDecoder(codec.decoder, Integer.MAX_VALUE);
            for (ByteBuffer bytes = read(); bytes != null; bytes = read()) {
                lastRead = System.nanoTime();
                frames.decode(bytes).forEach(handler::handleMessage);
            }
            close();
            handler.afterConnectionClosed();
        }

        /** Returns null when the connection has ended. */
        private ByteBuffer read() {
            byte[] bytes = new byte[16 << 10];
            try {
                int length = socket.getInputStream().read(bytes);
                return length < 0 ? null : ByteBuffer.wrap(bytes, 0, length);
            } catch (IOException error) {
                return null;
            }
        }

        @Override
        public synchronized ListenableFuture<Void> send(Message<byte[]> message) {
            try {
                socket.getOutputStream().write(codec.encoder.encode(message));
                lastWrite = System.nanoTime();
                return AsyncResult.forValue(null);
            } catch (IOException error) {
                return AsyncResult.forExecutionException(error);
            }
        }

        @Override
        public void onReadInactivity(Runnable action, long milliseconds) {
            whenIdle(() -> lastRead, milliseconds, action);
        }

        @Override
        public void onWriteInactivity(Runnable action, long milliseconds) {
            whenIdle(() -> lastWrite, milliseconds, action);
        }

        private void whenIdle(LongSupplier since, long milliseconds, Runnable action) {
            timer.schedule(new TimerTask() {
                @Override
                public void run() {
                    if (socket.isClosed()) {
                        cancel();
                    } else if (System.nanoTime() - since.getAsLong() >= milliseconds * 1_000_000) {
                        action.run();
                    }
                }
            }, 0, 100);
        }

        @Override
        public void close() {
            try {
                socket.close();
            } catch (IOException error) {
                error.printStackTrace();
            }
        }
    }
}
