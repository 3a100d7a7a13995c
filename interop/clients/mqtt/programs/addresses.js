// Finds the primary with MQTT.js. The arguments are the nodes' addresses.
const mqtt = require("mqtt");

const servers = process.argv.slice(2).map(address => address.split(":")).map(([host, port]) => ({host, port: Number(port)}));
const client = mqtt.connect({servers, username: "guest", password: "guest", reconnectOnConnackError: true});
client.on("error", () => {}); // a standby's refusal
client.on("connect", () => {
  console.log("connected");
  client.end();
});
