package org.springframework.messaging.simp.stomp;

/** Passes the relay's encoder and decoder to the replacement for Reactor's TCP client. */
public class Reactor2StompCodec {
    public final StompEncoder encoder;
    public final StompDecoder decoder;

    public Reactor2StompCodec(StompEncoder encoder, StompDecoder decoder) {
        this.encoder = encoder;
        this.decoder = decoder;
    }
}
