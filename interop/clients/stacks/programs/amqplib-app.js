// amqplib, which does not reconnect. The process exits with its connection.
const { setImmediate: nextTurn } = require("node:timers/promises");
const amqp = require("amqplib");
const app = require("./app");

const roles = {
  publisher: (channel) =>
    app.eachRequest(async (job) => {
      channel.sendToQueue("jobs", Buffer.from(job), { persistent: true });
      // The job is not sent yet. amqplib writes it later in this turn of the event loop, and drops
      // it if the broker's close comes first.
      await nextTurn();
      return job;
    }),
  worker: (channel) =>
    channel.consume("jobs", async (message) => {
      await app.work(message.content.toString());
      channel.ack(message);
    }),
  server: (channel) =>
    channel.consume("calls", (message) => {
      const { replyTo, correlationId } = message.properties;
      channel.sendToQueue(replyTo, message.content, { correlationId });
      channel.ack(message);
    }),
  async caller(channel) {
    const { queue } = await channel.assertQueue("", { exclusive: true });
    await channel.consume(queue, app.onReply, { noAck: true });
    await app.eachRequest((number) => app.call(channel, queue, number));
  },
};

async function main() {
  const connection = await amqp.connect(app.url);
  connection.on("close", (error) => {
    console.error(error);
    process.exit(1);
  });
  const channel = await connection.createChannel();
  await channel.assertQueue("jobs");
  await channel.assertQueue("calls");
  await channel.prefetch(10);
  await roles[app.role](channel);
}

main();
