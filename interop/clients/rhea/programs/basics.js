'use strict';
// One conversation through every part of the protocol; the package programs says what each line shows.
const { rhea, options, send } = require('./broker');
const { data_section: data } = rhea.message;
const { wrap_int, wrap_long, wrap_double, wrap_timestamp, wrap_binary } = rhea.types;

const connection = rhea.create_container().connect({ reconnect: false, ...options(process.env.AMQP_URL) });
connection.setMaxListeners(0);

// The receiver hands over what comes, one after the other, for the credit that it is given.
function receive(source) {
  const receiver = connection.open_receiver({ source, credit_window: 0, autoaccept: false });
  const waiting = [];
  const wanted = [];
  receiver.on('message', (context) => (wanted.length ? wanted.shift()(context) : waiting.push(context)));
  receiver.next = () => new Promise((resolve) => (waiting.length ? resolve(waiting.shift()) : wanted.push(resolve)));
  return receiver;
}

async function one(receiver) {
  receiver.add_credit(1);
  const { message, delivery } = await receiver.next();
  delivery.accept();
  return message;
}

const text = (message) => message.body.content.toString();
const refused = (receiver) => new Promise((resolve) => receiver.on('receiver_error', () => resolve(receiver.error.condition)));

function show(title, m) {
  const seconds = (time) => Math.floor(time / 1000);
  console.log(`${title}: durable=${m.durable} priority=${m.priority} ttl=${m.ttl} id=${m.message_id} user=${m.user_id} subject=${m.subject ?? null}`
    + ` reply=${m.reply_to} correlation=${m.correlation_id} type=${m.content_type} encoding=${m.content_encoding}`
    + ` created=${seconds(m.creation_time)} group=${m.group_id}`);
  const a = m.application_properties;
  console.log(`application: s=${a.s} i=${a.i} l=${a.l} b=${a.b} d=${a.d} t=${seconds(a.t)} x=${a.x.toString('hex')} v=${a.v}`);
}

async function main() {
  const sender = connection.open_sender('basics.q');
  sender.setMaxListeners(0);
  const dead = receive('basics.dead');
  await new Promise((resolve) => dead.on('receiver_open', resolve));
  console.log('declared');

  const numbers = Array.from({ length: 100 }, (_, i) => String(i + 1));
  const outcomes = await Promise.all(numbers.map((n) => send(sender, { durable: true, body: data(Buffer.from(n)) })));
  console.log(`accepted: ${outcomes.filter((o) => o === 'accepted').length} of 100`);
  console.log(`unrouted: ${await send(connection.open_sender('/exchanges/amq.topic/zzz'), { body: 'lost' })}`);

  const receiver = receive('/queues/basics.q');
  receiver.add_credit(10);
  const held = [];
  while (held.length < 10) held.push(await receiver.next());
  console.log(`credit 10: ${held.length} in hand`);
  held.slice(0, 7).forEach(({ delivery }) => delivery.accept());
  held[7].delivery.release({ delivery_failed: false });
  held[8].delivery.release({ delivery_failed: true });
  held[9].delivery.reject();
  const again = [];
  const failed = [];
  receiver.add_credit(92);
  while (held.length < 102) {
    const context = await receiver.next();
    held.push(context);
    const { message, delivery } = context;
    if (!message.first_acquirer) {
      again.push(text(message));
      failed.push(message.delivery_count);
    }
    delivery.accept();
  }
  console.log(`drained: ${new Set(held.map(({ message }) => text(message))).size} distinct, again: ${again} failed=${failed}`);
  const letter = await one(dead);
  const [death] = letter.message_annotations['x-opt-deaths'];
  console.log(`dead: ${text(letter)}, ${death.reason} from ${death.queue}`);

  const full = {
    durable: true, priority: 5, ttl: 60000, message_id: 'msg', user_id: 'guest', subject: 'news', reply_to: '/queues/reply', correlation_id: 'corr',
    content_type: 'text/plain', content_encoding: 'utf-8', creation_time: 1700000000000, group_id: 'team', body: data(Buffer.from('all')),
    application_properties: {
      s: 'text', i: wrap_int(-7), l: wrap_long(2 ** 40), b: true, d: wrap_double(1.5), t: wrap_timestamp(1700000000000), x: wrap_binary(Buffer.from([0, 255])), v: null,
    },
  };
  await send(sender, full);
  show('properties', await one(receiver));
  await send(connection.open_sender('/queues/basics.over091'), full);
  show('over 0-9-1', await one(receiver));

  const large = Buffer.from(Uint8Array.from({ length: 5 << 20 }, (_, i) => i));
  await send(sender, { body: data(large) });
  const { content } = (await one(receiver)).body;
  console.log(`large: ${content.length} bytes, ${content.equals(large) ? 'the same' : 'changed'}`);

  const gone = receive('basics.gone');
  await new Promise((resolve) => gone.on('receiver_open', resolve));
  const deleted = refused(gone);
  await send(connection.open_sender('/queues/basics.delete'), { body: data(Buffer.from('basics.gone')) });
  console.log(`deleted: ${await deleted}`);
  console.log(`missing: ${await refused(receive('/queues/basics.none'))}`);
  connection.close();
  await new Promise((resolve) => connection.on('connection_close', resolve));
  console.log('closed');
}

main();
