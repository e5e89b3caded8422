// @stomp/stompjs on a WebSocket that offers all three subprotocols, with an older version in CONNECT.
'use strict';

const { Client, Versions } = require('@stomp/stompjs');
const WebSocket = require('ws');

const { broker, peer, play } = require('./story.js');
const { stompjsStory } = require('./stompjs_story.js');

const SUBPROTOCOLS = ['v12.stomp', 'v11.stomp', 'v10.stomp'];

peer('@stomp/stompjs', ' on v12.stomp');
play(() =>
  stompjsStory({
    Client,
    Versions,
    socket: () => new WebSocket(`ws://${broker.host}:${broker.port}/ws`, SUBPROTOCOLS),
    selected: 'v12.stomp',
    offered: [broker.version],
    queue: broker.queue,
    report: (line) => console.log(line),
  }),
);
