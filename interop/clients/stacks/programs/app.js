// The part of an application that does not depend on its stack. doc.go describes the output.
const { EventEmitter, once } = require("node:events");
const fs = require("node:fs");
const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");

const jobMillis = 60;
const callMillis = 1000 * Number(process.env.CALL_SECONDS);
const replies = new EventEmitter();

function report(event, detail) {
  fs.writeSync(1, `@${event} ${detail}\n`);
}

async function work(job) {
  await sleep(jobMillis);
  report("done", job);
}

async function eachRequest(send) {
  for await (const number of readline.createInterface({ input: process.stdin })) {
    try {
      report("ok", await send(number));
    } catch (error) {
      const timedOut = (error?.cause ?? error)?.name === "TimeoutError";
      report(timedOut ? "timeout" : "failed", error?.err ?? error);
    }
  }
}

function onReply(message) {
  replies.emit(message.properties.correlationId, message.content.toString());
}

// Sends a request on a channel whose consumer of replyTo is onReply, and returns the reply.
async function call(channel, replyTo, number) {
  const sent = channel.sendToQueue("calls", Buffer.from(number), { correlationId: number, replyTo });
  const [[reply]] = await Promise.all([once(replies, number, { signal: AbortSignal.timeout(callMillis) }), sent]);
  return reply;
}

module.exports = { url: process.env.AMQP_URL, role: process.argv[2], callMillis, work, eachRequest, onReply, call };
