import { html, useMemo, useRef } from "./vendor.js";
import { address, amended, segment } from "./place.js";
import { bytes, count, counted, duration, rate, visible } from "./format.js";
import { secondsSince, useLive } from "./live.js";
import { Amount, Dotted, Figures, Mark, Name, Refused, Section, Table } from "./parts.js";
import { ofListing } from "./samples.js";
import { Client, useClients } from "./client.js";
import { Held, longSeconds, named } from "./held.js";
import { Lines, nodeName } from "./overview.js";
import { Act, Field, headersOf, said, send } from "./act.js";
import { Elsewhere, Letters } from "./letters.js";

/** @typedef {import("./place.js").Place} Place */

const spans = "lengths_age=600&lengths_incr=5&msg_rates_age=600&msg_rates_incr=5";
const messagesAtOnce = 10;

/** One queue: whether it flows, who holds what, what waits.
 * @param {{ place: Place }} p */
export function Queue({ place }) {
  const [, vhost, name] = place.path;
  const path = `queues/${segment(vhost)}/${segment(name)}`;
  /** @type {import("./live.js").Live<api.QueueDetails>} */
  const live = useLive(`${path}?${spans}`);
  /** @type {import("./live.js").Live<api.Delivery[]>} */
  const held = useLive(`${path}/unacked`);
  const q = live.data;
  return html`
    <p class="way"><a href=${address(["queues"])}>Queues</a> / <a href=${address(["queues", vhost])}><${Name} of=${vhost} /></a></p>
    <header class="bar"><h1 tabindex="-1"><${Name} of=${name} /></h1>${q && html`<span class="quiet"><${Kind} queue=${q} /></span>`}</header>
    ${live.refusal ? html`<${Refused} refusal=${live.refusal} what="This queue" />` : html`
      <p class="state">${q ? html`<${State} queue=${q} held=${held.data ?? []} />` : "Looking …"}</p>
      ${q && html`<${Acts} queue=${q} path=${path} />`}
      <${Figures} list=${figures(q)} />
      <${Charts} queue=${q} />
      ${q?.type !== "stream" && html`<${Held} vhost=${vhost} live=${held} all=${q?.messages_unacknowledged} />`}
      <${Consumers} queue=${q} />
      <${Waiting} path=${path} place=${place} stream=${q?.type === "stream"} />
      ${q && html`<${Settings} queue=${q} />`}`}`;
}

/** @param {{ queue: api.QueueDetails }} p */
const Kind = ({ queue: q }) => html`<${Dotted} list=${[q.type, !q.durable && "not durable", q.exclusive && "exclusive", q.auto_delete && "deleted after its last consumer"]} />`;

/** What the reader may do with the queue.
 * @param {{ queue: api.QueueDetails, path: string }} p */
function Acts({ queue: q, path }) {
  const may = (/** @type {string} */ what) => q.may?.includes(what), ready = counted(q.messages_ready, "ready message"), stream = q.type === "stream";
  return html`
    <div class="acts">
      ${may("write") && html`
        <${Act} title="Publish" act=${(/** @type {FormData} */ f) => send("POST", `exchanges/${segment(q.vhost)}/amq.default/publish`,
          { routing_key: q.name, payload: said(f, "body"), payload_encoding: "string", properties: { delivery_mode: 2, headers: headersOf(said(f, "headers")) } })}>
          <${Field} title="Message" name="body" area=${true} /><${Field} title="Headers" name="headers" area=${true} note="one on each line: NAME=VALUE" />
        </${Act}>`}
      ${may("read") && !stream && q.messages_ready > 0 && html`<${Elsewhere} path=${path} ready=${q.messages_ready} />`}
      ${may("configure") && !stream && (q.paused ? html`<${Act} title="Resume delivery" act=${() => send("PUT", path + "/resume")} />` : html`
        <${Act} title="Pause delivery" act=${() => send("PUT", path + "/pause")}><p>Its consumers get nothing more until somebody resumes it. It goes on taking messages.</p></${Act}>`)}
      ${may("read") && !stream && q.messages_ready > 0 && html`
        <${Act} title="Purge" danger=${true} act=${() => send("DELETE", path + "/contents")}><p>${ready} of <${Name} of=${q.name} /> will be gone for good.</p></${Act}>`}
      ${may("configure") && html`
        <${Act} title="Delete" danger=${true} act=${() => send("DELETE", path)} done=${() => { location.hash = address(["queues"]); }}>
          <p>The queue <${Name} of=${q.name} /> will be gone for good, with ${counted(q.messages, "message")}, its bindings and ${counted(q.consumers, "consumer")}.</p></${Act}>`}
    </div>`;
}

/** One sentence: does it flow, and if not, why?
 * @param {{ queue: api.QueueDetails, held: api.Delivery[] }} p */
function State({ queue: q, held }) {
  const oldest = held.length > 0 ? secondsSince(held[0].since) : 0;
  if (q.type === "stream") return html`<${Mark} tone="good">Keeps what is read</${Mark}> ${counted(q.messages, "message")} from offset ${count(q.first_offset ?? 0)} on, and ${counted(q.consumers, "reader")}.`;
  if (q.paused) return html`<${Mark} tone="warn">Paused</${Mark}> It takes messages and hands out none, until somebody resumes it.`;
  const out = q.message_stats?.deliver_get_details?.rate ?? 0, grows = q.messages_details?.rate ?? 0;
  if (oldest > longSeconds) {
    return html`<${Mark} tone="warn">Held up</${Mark}> A message has been unacknowledged for ${duration(oldest)}${q.messages_ready > 0 && out === 0 ? ", and nothing is delivered meanwhile" : ""}.
      Its consumer may be stuck: <button type="button" class="link" onClick=${() => document.getElementById("unacked")?.scrollIntoView()}>see who holds it</button>`;
  }
  if (q.consumers === 0 && q.messages_ready > 0) {
    return html`<${Mark} tone="warn">Nobody consumes</${Mark}> ${counted(q.messages_ready, "message")} ${q.messages_ready === 1 ? "waits" : "wait"}${grows > 0 ? html`, and more come: <${Amount} of=${rate(grows)} />` : ""}.`;
  }
  if (q.messages_ready > 0 && out === 0 && !q.message_stats?.ack_details?.rate) {
    return html`<${Mark} tone="warn">Stands still</${Mark}> ${counted(q.messages_ready, "message")} ${q.messages_ready === 1 ? "waits" : "wait"}, and ${q.consumers === 1 ? "the consumer acknowledges" : "the consumers acknowledge"} nothing.`;
  }
  if (q.messages === 0) return html`<${Mark} tone="good">Empty</${Mark}> ${q.consumers > 0 ? "What comes is consumed at once." : "Nothing waits, and nobody consumes."}`;
  if (grows >= 1) return html`<${Mark} tone="warn">Growing</${Mark}> More comes than is consumed: <${Amount} of=${rate(grows)} />.`;
  return html`<${Mark} tone="good">Flows</${Mark}> ${counted(q.consumers, "consumer")} ${q.consumers === 1 ? "works" : "work"} on it.`;
}

/** @param {api.QueueDetails | undefined} q */
function figures(q) {
  const per = (/** @type {string} */ name) => q && html`<${Amount} of=${rate(q.message_stats?.[name + "_details"]?.rate ?? 0)} />`;
  if (q?.type === "stream") {
    return [
      { title: "Kept", value: count(q.messages), note: html`<${Amount} of=${bytes(q.message_bytes_ready)} />` },
      { title: "In", value: per("publish"), note: "published" },
      { title: "Segments", value: count(q.segments ?? 0), note: "on disk" },
      { title: "Readers", value: count(q.consumers) },
    ];
  }
  return [
    { title: "Ready", value: q && count(q.messages_ready), note: q && html`<${Amount} of=${bytes(q.message_bytes_ready)} />` },
    { title: "Unacked", value: q && count(q.messages_unacknowledged), note: q && html`<${Amount} of=${bytes(q.message_bytes_unacknowledged)} />` },
    { title: "In", value: per("publish"), note: "published" },
    { title: "Out", value: per("deliver_get"), note: "delivered" },
    { title: "Acked", value: per("ack"), note: "done with" },
    { title: "Consumers", value: q && count(q.consumers) },
  ];
}

/** @param {{ queue?: api.QueueDetails }} p */
function Charts({ queue: q }) {
  const s = useMemo(() => ofListing(q ?? {}, q?.message_stats ?? {}, ["messages_ready", "messages_unacknowledged"], ["publish", "deliver_get"]), [q]);
  return html`<${Lines} of=${s} />`;
}

/** The ready messages by place. Looking at them delivers nothing.
 * @param {{ path: string, place: Place, stream: boolean }} p */
function Waiting({ path, place, stream }) {
  const from = Math.max(0, Number(place.query.get("from")) || 0);
  /** @type {import("./live.js").Live<api.Peeked>} */
  const live = useLive(`${path}/messages?from=${from}&count=${messagesAtOnce}&truncate=2000`);
  const list = live.data?.messages, total = live.data?.total ?? 0;
  const dead = useRef(false); // once seen: the way back is told of, too
  dead.current ||= !!list?.some((m) => m.properties.headers?.["x-first-death-queue"]);
  const turn = (/** @type {number} */ to) => amended(place, { from: to > 0 ? String(to) : "" });
  if (live.refusal) return live.refusal.status === 404 ? null : html`<${Section} title="Ready messages" id="ready"><${Refused} refusal=${live.refusal} what="Its messages" /></${Section}>`;
  return html`
    ${dead.current && !stream && html`<${Letters} path=${path} />`}
    <${Section} title="Ready messages" id="ready" aside=${html`<span class="quiet">looking does not touch them</span>`}>
      <${Table} caption="Ready messages in the order of delivery" rows=${list} id=${(/** @type {api.PeekedMessage} */ m) => String(m.number)} question=${live.of}
        empty=${total > 0 ? html`There is nothing at this place any more. <a href=${turn(0)}>Go to the first message</a>` : "No message waits."}
        columns=${[
          { title: "Place", slim: true, cell: (/** @type {api.PeekedMessage} */ m) => count(m.place + 1) },
          { title: "Message", long: true, cell: (/** @type {api.PeekedMessage} */ m) => html`<${Content} of=${m} />` },
          { title: "Size", number: true, minor: true, cell: (/** @type {api.PeekedMessage} */ m) => html`<${Amount} of=${bytes(m.payload_bytes)} />` },
        ]} />
      ${(from > 0 || total > messagesAtOnce) && html`
        <nav class="pages" aria-label="Places in the queue">
          ${from > 0 ? html`<a href=${turn(from - messagesAtOnce)}>← Earlier</a>` : html`<span class="quiet">← Earlier</span>`}
          <span>${count(from + 1)}–${count(from + (list?.length ?? 0))} of ${count(total)}</span>
          ${from + messagesAtOnce < total ? html`<a href=${turn(from + messagesAtOnce)}>Later →</a>` : html`<span class="quiet">Later →</span>`}
        </nav>`}
    </${Section}>`;
}

/** A message's beginning; all that is known of it when it is opened.
 * @param {{ of: api.PeekedMessage }} p */
const Content = ({ of: m }) => html`
  <details class="message">
    <summary>${m.payload === "" ? html`<span class="quiet">(empty)</span>` : html`<bdi class="payload">${visible(m.payload.slice(0, 200))}</bdi>`}</summary>
    <dl class="facts">
      <dt>Exchange</dt><dd><${Name} of=${m.exchange} none="(default)" /></dd>
      <dt>Routing key</dt><dd><${Name} of=${m.routing_key} none="(none)" /></dd>
      ${Object.entries(m.properties).filter(([name]) => name !== "headers").map(([name, value]) => html`<dt>${name.replaceAll("_", " ")}</dt><dd><${Value} of=${value} /></dd>`)}
      ${Object.entries(m.properties.headers ?? {}).map(([name, value]) => html`<dt>header <${Name} of=${name} /></dt><dd><${Value} of=${value} /></dd>`)}
    </dl>
    <pre tabindex="0" aria-label="Payload">${m.payload_encoding === "base64" ? m.payload : [...m.payload.split("\n")].map(visible).join("\n")}</pre>
    <small>${m.payload_encoding === "base64" ? "Not text: shown as base64. " : ""}${m.payload_bytes > 2000 ? `The first 2,000 of ${count(m.payload_bytes)} bytes.` : ""}</small>
  </details>`;

/** A value that users chose, of any type.
 * @param {{ of: unknown }} p */
export const Value = ({ of }) => html`<${Name} of=${typeof of === "string" ? of : JSON.stringify(of)} none='""' />`;

/** @param {{ queue?: api.QueueDetails }} p */
function Consumers({ queue: q }) {
  const rows = q?.consumer_details;
  const clients = useClients(q?.vhost, rows?.map((c) => c.channel_details.connection_name) ?? []);
  return html`
    <${Section} title="Consumers" id="consumers">
      <${Table} caption="Consumers" rows=${rows} id=${(/** @type {api.Consumer} */ c) => c.channel_details.name + "\n" + c.consumer_tag} empty="Nobody consumes from this queue."
        columns=${[
          { title: "Client", cell: (/** @type {api.Consumer} */ c) => html`<${Client} name=${c.channel_details.connection_name} clients=${clients} /><small><${Dotted} list=${[
            html`user <${Name} of=${c.channel_details.user} />`, named(c.consumer_tag) && html`consumer <${Name} of=${c.consumer_tag} />`, c.exclusive && "exclusive"]} /></small>` },
          { title: "State", cell: (/** @type {api.Consumer} */ c) => (c.offset !== undefined ? `at offset ${count(c.offset)}, ${count(c.lag ?? 0)} behind` : c.active ? "active" : c.activity_status.replaceAll("_", " ")) },
          { title: "Prefetch", number: true, cell: (/** @type {api.Consumer} */ c) => (!c.ack_required ? html`<small>acks by itself</small>` : c.prefetch_count ? count(c.prefetch_count) : "no limit") },
        ]} />
    </${Section}>`;
}

/** Why the queue is as it is.
 * @param {{ queue: api.QueueDetails }} p */
function Settings({ queue: q }) {
  const policy = Object.entries(q.effective_policy_definition ?? {}), args = Object.entries(q.arguments ?? {});
  return html`
    <${Section} title="Why it is as it is" id="settings">
      <dl class="facts">
        ${args.length === 0 && html`<dt>Arguments</dt><dd class="quiet">none</dd>`}
        ${args.map(([name, value]) => html`<dt><${Name} of=${name} /></dt><dd><${Value} of=${value} /> <small>declared so</small></dd>`)}
        ${policy.map(([name, value]) => html`<dt><${Name} of=${name} /></dt><dd><${Value} of=${value} /> <small>by policy <${Name} of=${listedPolicies(q)} /></small></dd>`)}
        ${policy.length === 0 && html`<dt>Policy</dt><dd class="quiet">none</dd>`}
        <dt>Led by</dt><dd>${nodeName(q.node)}</dd>
      </dl>
    </${Section}>`;
}

/** @param {api.QueueDetails} q */
const listedPolicies = (q) => [q.policy, q.operator_policy].filter(Boolean).join(" and ");
