// Instructions for a broker that has no queues yet.

import { html } from "./vendor.js";
import { useLive } from "./live.js";
import { useViewer } from "./viewer.js";

/** Shows the commands that send a first message to this node as the current user. */
export function QuickStart() {
  const { name: user, readOnly } = useViewer();
  /** @type {import("./live.js").Live<api.Overview>} */
  const overview = useLive("overview");
  if (readOnly || !overview.data) return "There are no queues.";
  const { listeners } = overview.data;
  const plain = listeners.find((l) => l.protocol === "amqp");
  const port = (plain ?? listeners.find((l) => l.protocol === "amqp/ssl"))?.port;
  const scheme = plain ? "amqp" : "amqps";
  const adminURL = location.origin + location.pathname.replace(/\/[^/]*$/, "");
  const host = location.hostname;
  const defaults = plain?.port === 5672 && location.port === "15672" && ["localhost", "127.0.0.1"].includes(host) && user === "guest";
  const password = user === "guest" ? "guest" : "PASSWORD";
  const admin = defaults ? "" : ` --admin-url ${adminURL} --user '${user.replaceAll("'", "'\\''")}:${password}'`;
  const amqp = defaults ? "" : ` --amqp-url '${scheme}://${encodeURIComponent(user).replaceAll("'", "%27")}:${password}@${host}:${port}/'`;
  return html`
    <div class="quickstart">
      <p><strong>There are no queues yet.</strong> Create one and publish a first message:</p>
      <pre tabindex="0" aria-label="Commands for a first message"><code>${`understudy queues add hello${admin}\nunderstudy publish hello "Hello World"${amqp}`}</code></pre>
      <p class="quiet">Any RabbitMQ client works too. Connect it to <code>${scheme}://${host}:${port}/</code>.</p>
    </div>`;
}
