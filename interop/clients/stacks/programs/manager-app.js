// amqp-connection-manager, which reconnects, uses confirms and buffers publishes meanwhile.
const amqp = require("amqp-connection-manager");
const app = require("./app");

const directReplyTo = "amq.rabbitmq.reply-to";
const channel = amqp.connect([app.url]).createChannel({
  setup: (raw) => Promise.all([raw.assertQueue("jobs"), raw.assertQueue("calls")]),
});

async function publish(job) {
  await channel.sendToQueue("jobs", Buffer.from(job), { persistent: true });
  return job;
}

async function onJob(message) {
  await app.work(message.content.toString());
  channel.ack(message);
}

async function onCall(message) {
  const { replyTo, correlationId } = message.properties;
  await channel.sendToQueue(replyTo, message.content, { correlationId });
  channel.ack(message);
}

function consume(queue, handle) {
  const onMessage = (message) => handle(message).catch((error) => console.error(error));
  return channel.consume(queue, onMessage, { prefetch: 10 });
}

const roles = {
  publisher: () => app.eachRequest(publish),
  worker: () => consume("jobs", onJob),
  server: () => consume("calls", onCall),
  async caller() {
    await channel.addSetup((raw) => raw.consume(directReplyTo, app.onReply, { noAck: true }));
    await app.eachRequest((number) => app.call(channel, directReplyTo, number));
  },
};

channel.waitForConnect().then(roles[app.role]);
