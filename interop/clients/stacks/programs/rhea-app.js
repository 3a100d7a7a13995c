// rhea, which reconnects, and accepts each message as it arrives.
const { EventEmitter, once } = require("node:events");
const rhea = require("rhea");
const app = require("./app");

const { hostname: host, port, username, password, pathname } = new URL(app.url);
const connection = rhea.connect({ host, port: Number(port), username, password, hostname: `vhost:${pathname.slice(1)}` });

// Passes on the library's events. The event "error" fails whatever waits for another one.
const events = new EventEmitter().on("error", (error) => console.error(error.message));
connection.on("disconnected", () => events.emit("error", new Error("disconnected")));
connection.on("sendable", () => events.emit("sendable"));
connection.on("accepted", () => events.emit("accepted"));

async function send(sender, message) {
  while (!connection.is_open() || !sender.sendable()) {
    await once(events, "sendable");
  }
  sender.send(message);
  await once(events, "accepted");
}

const roles = {
  publisher() {
    const jobs = connection.open_sender("jobs");
    return app.eachRequest(async (job) => {
      await send(jobs, { body: job, durable: true });
      return job;
    });
  },
  worker: () => connection.open_receiver("jobs").on("message", ({ message }) => app.work(message.body)),
  server() {
    const replies = connection.open_sender({ target: {} });
    connection.open_receiver("calls").on("message", ({ message }) => {
      replies.send({ to: message.reply_to, correlation_id: message.correlation_id, body: message.body });
    });
  },
  async caller() {
    const replies = connection.open_receiver({ source: { dynamic: true } });
    replies.on("message", ({ message }) => events.emit(`reply ${message.correlation_id}`, message.body));
    await once(replies, "receiver_open");
    const calls = connection.open_sender("calls");
    await app.eachRequest(async (number) => {
      // This fails during a reconnect. It comes first, because an abandoned promise would end the process.
      const replyTo = replies.source.address;
      const replied = once(events, `reply ${number}`, { signal: AbortSignal.timeout(app.callMillis) });
      const sent = send(calls, { reply_to: replyTo, correlation_id: number, body: number });
      const [[reply]] = await Promise.all([replied, sent]);
      return reply;
    });
  },
};

roles[app.role]();
