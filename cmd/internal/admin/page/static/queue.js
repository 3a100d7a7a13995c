// The page of one queue.

import { html, useMemo } from "./vendor.js";
import { count, counted, duration, listed, nodeName, rateOf } from "./format.js";
import { apiPath, secondsSince, send } from "./http.js";
import { useLive } from "./live.js";
import { href, navigate } from "./router.js";
import { Bytes, Dotted, Figures, LoadError, Name, Pairs, Rate, Section, Status } from "./components.js";
import { Table } from "./table.js";
import { Action } from "./actions.js";
import { fromSamples, lastTenMinutes } from "./samples.js";
import { MessageCharts } from "./chart.js";
import { ClientLink, useClientNames } from "./clientnames.js";
import { isCustomTag, stuckSeconds, Unacked } from "./unacked.js";
import { MessageGroups } from "./messagegroups.js";
import { Positions } from "./positions.js";
import { MoveMessages, Purge } from "./deadletters.js";
import { ReadyMessages } from "./messages.js";
import { QueueHistory } from "./find.js";
import { Bindings } from "./bindings.js";
import { Publish } from "./publish.js";
import { KeptInHistory } from "./kept.js";

/** Reports whether the user may change a queue. Only its own connection may change an exclusive one.
 * @param {api.QueueDetails} q @param {string} permission */
const mayChange = (q, permission) => !q.exclusive && q.may.includes(permission);

/** @param {{ route: import("./router.js").Route }} p */
export function Queue({ route }) {
  const [, vhost, name] = route.path, path = apiPath("queues", vhost, name);
  /** @type {import("./live.js").Live<api.QueueDetails>} */
  const live = useLive(`${path}?${lastTenMinutes}`);
  /** @type {import("./live.js").Live<api.Delivery[]>} */
  const unacked = useLive(`${path}/unacked`);
  const q = live.data, stream = q?.type === "stream";
  const series = useMemo(() => fromSamples(q, q?.message_stats), [q]);
  return html`
    <p class="breadcrumb"><a href=${href(["queues"])}>Queues</a> in vhost <a href=${href(["queues", vhost])}><${Name} of=${vhost} /></a></p>
    <header class="bar">
      <h1 tabindex="-1"><${Name} of=${name} /></h1>
      ${q && html`<span class="quiet"><${Dotted} list=${[q.type, q.durable ? "durable" : "transient", q.exclusive && "exclusive", q.auto_delete && "auto-delete"]} /></span>`}
    </header>
    ${live.error ? html`<${LoadError} error=${live.error} subject="this queue" />` : !q ? html`<p>Loading …</p>` : html`
      <${QueueStatus} queue=${q} unacked=${unacked.data ?? []} />
      <${QueueActions} queue=${q} path=${path} />
      <${Figures} list=${figures(q)} />
      <${MessageCharts} series=${series} />
      ${q.message_groups && html`<${MessageGroups} vhost=${vhost} path=${path} counts=${q.message_groups} />`}
      ${!stream && html`<${Unacked} vhost=${vhost} live=${unacked} total=${q.messages_unacknowledged} />`}
      ${stream && html`<${Positions} path=${path} editable=${mayChange(q, "read")} />`}
      <${Consumers} queue=${q} />
      <${Bindings} title="Bindings" vhost=${vhost} end=${{ destination: name, destination_type: "queue" }} editable=${mayChange(q, "write")} />
      ${!q.exclusive && html`<${ReadyMessages} path=${path} route=${route} stream=${stream} />`}
      ${!stream && html`<${QueueHistory} vhost=${vhost} queue=${name} />`}
      <${Section} title="Arguments and policies" id="settings">
        <dl class="facts">
          <dt>Arguments</dt><dd>${Object.keys(q.arguments ?? {}).length ? html`<${Pairs} of=${q.arguments} />` : "none"}</dd>
          <dt>Policies</dt><dd><${Name} of=${listed([q.policy, q.operator_policy].filter((p) => p !== null))} none="none" /><${Pairs} of=${q.effective_policy_definition} /></dd>
          <dt>Leader</dt><dd>${nodeName(q.node) || "none"}</dd>
        </dl>
      </${Section}>`}`;
}

/** @param {{ queue: api.QueueDetails, path: string }} p */
function QueueActions({ queue: q, path }) {
  const name = html`<${Name} of=${q.name} />`, stream = q.type === "stream";
  const configure = mayChange(q, "configure"), removable = mayChange(q, "read") && !stream;
  const queued = q.messages > q.messages_unacknowledged;
  return html`
    <div class="actions">
      ${q.may.includes("write") && html`<${Publish} vhost=${q.vhost} queue=${q.name} />`}
      ${removable && html`<${MoveMessages} path=${path} offered=${queued} />`}
      ${configure && !stream && (q.paused ? html`<${Action} key="resume" title="Resume delivery" run=${() => send("PUT", path + "/resume")} notice="Delivery resumed." />` : html`
        <${Action} key="pause" title="Pause delivery" run=${() => send("PUT", path + "/pause")} notice="Delivery paused.">
          <p>Consumers of ${name} receive no messages until you resume delivery. The queue still accepts publishes.</p>
        </${Action}>`)}
      ${removable && html`<${Purge} path=${path} offered=${queued} />`}
      ${configure && html`
        <${Action} title="Delete queue" label="Delete" danger run=${() => send("DELETE", path)} onDone=${() => navigate(["queues"])} notice="Queue deleted.">
          <p>This deletes ${name} with all its messages (${count(q.messages)} at present) and bindings${q.consumers > 0 && `, and cancels ${counted(q.consumers, "consumer")}`}.</p>
          ${stream ? html`<p class="quiet">The message history keeps only those of a stream's messages that were published recently.</p>` : html`<${KeptInHistory} />`}
        </${Action}>`}
    </div>`;
}

/** Says in one sentence whether messages flow, and if not, why.
 * @param {{ queue: api.QueueDetails, unacked: api.Delivery[] }} p */
function QueueStatus({ queue: q, unacked }) {
  const status = (/** @type {string} */ tone, /** @type {string} */ label, /** @type {any} */ text) => html`<${Status} tone=${tone} label=${label}>${text}</${Status}>`;
  const oldest = unacked.length > 0 ? secondsSince(unacked[0].since) : 0;
  const idle = rateOf(q.message_stats, "deliver_get") === 0, growth = q.messages_details?.rate ?? 0;
  const waiting = counted(q.messages_ready, "message is", "messages are") + " waiting";
  if (q.state === "down") return status("bad", "Unavailable", "The queue's Raft group has no leader. These numbers may be out of date.");
  if (q.type === "stream") return status("", "Stream", `It retains ${counted(q.messages, "message")} from offset ${count(q.first_offset ?? 0)} and has ${counted(q.consumers, "consumer")}.`);
  if (q.paused) return status("warn", "Paused", "The queue accepts messages but delivers none until you resume delivery.");
  if (oldest > stuckSeconds) {
    return status("warn", "Stuck", html`A message has been unacknowledged for ${duration(oldest)}${q.messages_ready > 0 && idle && ", and nothing is being delivered"}.${" "}
      Its consumer may be stuck: <button type="button" class="link" onClick=${() => document.getElementById("unacked")?.scrollIntoView()}>see who holds it</button>`);
  }
  if (q.consumers === 0 && q.dead_letters) return status("", "Dead letters", `${waiting}.`);
  if (q.consumers === 0 && q.messages_ready > 0) return status("warn", "No consumers", html`${waiting}${growth > 0 && html`, and the queue grows by <${Rate} of=${growth} />`}.`);
  if (q.messages_ready > 0 && idle && rateOf(q.message_stats, "ack") === 0) return status("warn", "Stalled", `${waiting}, and no consumer is acknowledging.`);
  if (q.messages === 0) return status("good", "Empty", q.consumers > 0 ? "Messages are consumed as they arrive." : "The queue has no messages and no consumers.");
  if (growth >= 1) return status("warn", "Growing", html`Messages arrive faster than they are consumed, by <${Rate} of=${growth} />.`);
  return status("good", "Flowing", `${counted(q.consumers, "consumer is", "consumers are")} receiving messages.`);
}

/** @param {api.QueueDetails} q */
function figures(q) {
  const rate = (/** @type {string} */ title, /** @type {string} */ name) => ({ title, value: html`<${Rate} of=${rateOf(q.message_stats, name)} />` });
  const ready = { value: count(q.messages_ready), note: html`<${Bytes} of=${q.message_bytes_ready} />` }, consumers = { title: "Consumers", value: count(q.consumers) };
  if (q.type === "stream") return [{ title: "Retained", ...ready }, rate("Published", "publish"), { title: "Segments", value: count(q.segments ?? 0) }, consumers];
  return [
    { title: "Ready", ...ready },
    { title: "Unacked", value: count(q.messages_unacknowledged), note: html`<${Bytes} of=${q.message_bytes_unacknowledged} />` },
    consumers, rate("Published", "publish"), rate("Delivered", "deliver_get"), rate("Acknowledged", "ack"), rate("Redelivered", "redeliver"),
  ];
}

/** @param {{ queue: api.QueueDetails }} p */
function Consumers({ queue: q }) {
  const names = useClientNames(q.vhost, q.consumer_details.map((c) => c.channel_details.connection_name));
  /** @type {import("./table.js").Column<api.Consumer>[]} */
  const columns = [
    { title: "Client", cell: (c) => html`
      <${ClientLink} connection=${c.channel_details.connection_name} names=${names} />
      <small><${Dotted} list=${[html`user <${Name} of=${c.channel_details.user} />`, isCustomTag(c.consumer_tag) && html`tag <${Name} of=${c.consumer_tag} />`, c.exclusive && "exclusive"]} /></small>` },
    { title: "State", long: true, cell: (c) => (c.offset !== undefined ? `at offset ${count(c.offset)}, lag ${count(c.lag ?? 0)}` : c.active ? "active" : c.activity_status.replaceAll("_", " ")) },
    { title: "Prefetch", number: true, cell: (c) => (!c.ack_required ? "auto-ack" : c.prefetch_count ? count(c.prefetch_count) : "unlimited") },
  ];
  return html`
    <${Section} title="Consumers" id="consumers">
      <${Table} caption="Consumers" rows=${q.consumer_details} columns=${columns} empty="This queue has no consumers."
        id=${(/** @type {api.Consumer} */ c) => c.channel_details.name + "\n" + c.consumer_tag} />
    </${Section}>`;
}
