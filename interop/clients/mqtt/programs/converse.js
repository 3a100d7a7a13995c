// converse uses MQTT.js, in Node or on a page, and describes the messages that it gets back.
async function converse(mqtt, url, protocolVersion) {
  const client = await mqtt.connectAsync(url, {
    protocolVersion,
    protocolId: protocolVersion === 3 ? "MQIsdp" : "MQTT",
    username: "guest",
    password: "guest",
    reconnectPeriod: 0,
    autoAssignTopicAlias: true,
    properties: {topicAliasMaximum: 5},
  });
  const topic = `js/${protocolVersion}`;
  const inbox = new ReadableStream({start: queue => client.on("message", (_topic, _payload, packet) => queue.enqueue(packet))}).getReader();
  const receive = async () => (await inbox.read()).value;
  const lines = [];

  await client.publishAsync(topic, "on", {qos: 1, retain: true});
  await client.subscribeAsync(`${topic}/#`, {qos: 2});
  lines.push(`retained ${(await receive()).retain}`);

  for (const [qos, payload] of ["grüße", new Uint8Array([0, 255, 1]), "ü".repeat(400000)].entries()) {
    await client.publishAsync(topic, payload, {qos});
    const m = await receive();
    lines.push(`${[m.payload, m.payload.slice(0, 3).join(), m.payload.length][qos]} ${m.qos}`);
  }

  const numbers = Array.from({length: 300}, (_, n) => String(n));
  await Promise.all(numbers.map(n => client.publishAsync(topic, n, {qos: 2})));
  const received = await Promise.all(numbers.map(receive));
  lines.push(`${received.filter((m, n) => String(m.payload) === numbers[n]).length} in order`);

  await client.unsubscribeAsync(`${topic}/#`);
  await client.subscribeAsync(`$share/workers/${topic}`, {qos: 1});
  await client.publishAsync(topic, "shared", {qos: 1});
  lines.push((await receive()).payload);
  await client.endAsync();
  return lines.join("; ");
}

if (typeof require === "function") {
  converse(require("mqtt"), process.argv[2], Number(process.argv[3])).then(console.log);
}
