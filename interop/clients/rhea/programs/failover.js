'use strict';
// failover.js COUNT: sends and receives numbered messages while a node dies. rhea connects again by itself, to the next address, and attaches
// its links again; what had no outcome on the lost connection the application sends again.
const { rhea, options } = require('./broker');

const count = Number(process.argv[2]);
const properties = process.env.AMQP_SESSION && { 'x-session-id': process.env.AMQP_SESSION };
const connection = rhea.create_container().connect({
  ...options(...process.env.AMQP_URLS.split(',')), properties, max_reconnect_delay: 500, tcp_no_delay: true, // else it delays what it writes after a reconnection
});
const unsent = Array.from({ length: count }, (_, i) => i + 1);
const sent = new Set();
const underway = new Map(); // number by delivery
const received = new Set();
let confirmed = 0;
let told = false;

const sender = connection.open_sender({ name: 'out', target: 'failover.q' });
connection.open_receiver({ name: 'in', source: 'failover.q', credit_window: 20 });

function work() {
  while (sender.sendable() && underway.size < 10 && unsent.length) {
    const n = unsent.shift();
    if (sent.has(n)) console.log(`published ${n} again`);
    sent.add(n);
    const body = rhea.message.data_section(Buffer.from(String(n)));
    underway.set(sender.send({ durable: true, message_annotations: { 'x-opt-dedup-id': String(n) }, body }), n);
  }
  if (confirmed === count && received.size === count && !told) {
    told = true;
    console.log('done');
  }
}

connection.on('sendable', work);
connection.on('accepted', ({ delivery }) => {
  console.log(`confirmed ${underway.get(delivery)}`);
  underway.delete(delivery);
  confirmed++;
  work();
});
connection.on('message', ({ message }) => {
  const n = Number(message.body.content.toString());
  console.log(`received ${n}${message.first_acquirer ? '' : ' again'}`);
  received.add(n);
  work();
});
connection.on('disconnected', () => {
  unsent.unshift(...underway.values());
  underway.clear();
});
let opened = false;
connection.on('connection_open', () => {
  if (opened) console.log('reconnected');
  opened = true;
});
