// The page of one node.

import { html } from "./vendor.js";
import { count, duration, listed, nodeName } from "./format.js";
import { useLive } from "./live.js";
import { href } from "./router.js";
import { Badge, Bytes, Figures, Name, QueueLink, Section, Status } from "./components.js";
import { NodeState, Problem, tones } from "./status.js";
import { groupList } from "./placement.js";

/** @param {{ node: api.NodeStatus }} p */
export const NodeLink = ({ node }) => html`<a class="row" href=${href(["cluster", String(node.id)])}>${nodeName(node.name)}</a>`;

/** @param {{ route: import("./router.js").Route, health: import("./status.js").Health }} p */
export function Node({ route, health: { status } }) {
  /** @type {import("./live.js").Live<api.Node[]>} */
  const { data: rows } = useLive("nodes");
  /** @type {import("./live.js").Live<api.Cluster>} */
  const { data: cluster } = useLive("cluster");
  const id = route.path[1], node = status?.nodes.find((n) => String(n.id) === id);
  const member = cluster?.members.find((m) => m.id === node?.id), row = rows?.find((n) => n.name === node?.name && n.running);
  const problems = status?.problems.filter((p) => node && p.nodes?.includes(node.name)) ?? [];
  return html`
    <p class="breadcrumb"><a href=${href(["cluster"])}>Cluster</a></p>
    <h1 tabindex="-1">Node <${Name} of=${id} /></h1>
    ${status && !node && html`<div class="empty">The cluster has no such node.</div>`}
    ${node && html`
      <p><${NodeState} node=${node} /> ${node.draining && html`<${Badge} tone="warn">draining</${Badge}>`}</p>
      ${problems.map((p) => html`<div key=${p.id + p.what} class=${"banner " + tones[p.severity]}><${Problem} problem=${p} /></div>`)}
      ${row && html`<${Resources} node=${row} />`}
      <div class="columns">
        ${node.capacity?.memory && html`<${Use} title="Memory use" id="memory-use" of=${node.capacity.memory} />`}
        ${node.capacity?.disk && html`<${Use} title="Disk use" id="disk-use" of=${node.capacity.disk} />`}
        ${row && html`<${Waits} of=${row.confirm_waits ?? []} />`}
        ${member && html`<${Membership} node=${node} member=${member} row=${row} />`}
        ${node.history && html`<${History} of=${node.history} />`}
      </div>`}`;
}

/** @param {{ node: api.Node }} p */
function Resources({ node: n }) {
  const limit = (/** @type {boolean} */ alarm, /** @type {string} */ word, /** @type {number} */ bytes) => html`
    ${alarm && html`<${Badge} tone="bad">alarm</${Badge}> `}${bytes > 0 && html`${word} <${Bytes} of=${bytes} />`}`;
  return html`<${Figures} list=${[
    { title: "Memory", value: html`<${Bytes} of=${n.mem_used ?? 0} />`, note: limit(n.mem_alarm, "limit", n.mem_limit) },
    { title: "Disk free", value: html`<${Bytes} of=${n.disk_free ?? 0} />`, note: limit(n.disk_free_alarm, "min", n.disk_free_limit) },
    { title: "Sockets", value: count(n.sockets_used ?? 0), note: n.sockets_total ? `limit ${count(n.sockets_total)}` : "" },
    { title: "Open files", value: count(n.fd_used ?? 0), note: `limit ${count(n.fd_total)}` },
    { title: "Processors", value: count(n.processors) },
    { title: "Uptime", value: duration(n.uptime / 1000) },
  ]} />`;
}

/** @param {api.ResourceUse} use */
function forecast(use) {
  if (use.limit_bytes > 0 && use.used_bytes >= use.limit_bytes) return "At its limit";
  if (use.seconds_left !== null) return `Lasts ${duration(use.seconds_left)} at the current rate`;
  if (use.bytes_per_second === null) return "Growth not known yet";
  return use.bytes_per_second > 0 ? "Growing" : "Not growing";
}

/** @param {{ title: string, id: string, of: api.ResourceUse }} p */
const Use = ({ title, id, of: use }) => html`
  <${Section} title=${title} id=${id}>
    <${Status} label=${forecast(use)}>
      <${Bytes} of=${use.used_bytes} /> in use.
      ${use.limit_bytes > 0 && html` Publishers are blocked at <${Bytes} of=${use.limit_bytes} />${use.quota && ", because of a quota"}.`}
    </${Status}>
    <dl class="facts">
      ${use.parts.map((p) => html`<dt>${p.name}</dt><dd><${Bytes} of=${p.bytes} /></dd>`)}
      ${use.queues.length > 0 && html`<dt>Largest queues</dt><dd>${use.queues.map((q) => html`
        <div><${QueueLink} vhost=${q.vhost ?? ""} name=${q.name} /> <${Bytes} of=${q.bytes} /></div>`)}</dd>`}
    </dl>
  </${Section}>`;

/** @type {Record<string, string>} */
const partNames = { scheduling: "Processor", disk: "Disk", peers: "Network to other nodes", standby: "Standby" };

/** @param {{ of: api.ConfirmWait[] }} p */
const Waits = ({ of: waits }) => html`
  <${Section} title="Waits of a confirm" id="confirm-waits">
    <dl class="facts">
      ${Object.entries(partNames).map(([part, title]) => {
        const wait = waits.find((w) => w.part === part);
        return html`<dt>${title}</dt>
          <dd>${wait ? `${count(wait.ms)} ms` : "not measured"} ${wait?.slow && html`<${Badge} tone="warn">slow</${Badge}>`}</dd>`;
      })}
    </dl>
  </${Section}>`;

/** @param {{ node: api.NodeStatus, member: api.Member, row?: api.Node }} p */
const Membership = ({ node, member: m, row }) => html`
  <${Section} title="Membership" id="membership">
    <dl class="facts">
      <dt>Address</dt><dd><${Name} of=${m.address} none="none" /></dd>
      <dt>Role</dt><dd>${node.proxy ? "proxy" : m.role}</dd>
      ${m.zone && html`<dt>Zone</dt><dd><${Name} of=${m.zone} /></dd>`}
      <dt>Replica of groups</dt><dd>${groupList(m.replicas)}</dd>
      <dt>Leader of groups</dt><dd>${groupList(m.leads)}</dd>
      ${node.cut_off_from && html`<dt>Cut off from</dt><dd>${listed(node.cut_off_from.map((id) => `node ${id}`))}</dd>`}
      ${row && html`
        <dt>Version</dt><dd>${row.applications?.find((a) => a.name === "understudy")?.version ?? "–"}
          ${" "}${row.outdated && html`<${Badge} tone="warn">outdated</${Badge}>`}</dd>
        <dt>Data directory</dt><dd><${Name} of=${row.db_dir ?? ""} none="–" /></dd>`}
    </dl>
  </${Section}>`;

/** @param {{ of: api.HistoryReach }} p */
const History = ({ of: h }) => html`
  <${Section} title="Message history" id="history">
    ${h.window_seconds === 0 ? html`<${Status} label="Off">${h.remedy}</${Status}>` : html`
      ${h.cause ? html`<${Status} label=${`Reaches back ${duration(h.seconds)} of ${duration(h.window_seconds)}`}>${h.remedy}</${Status}>`
        : html`<${Status} tone="good" label="Complete">It has the last ${duration(h.window_seconds)}.</${Status}>`}
      <p>It uses <${Bytes} of=${h.bytes} /> of <${Bytes} of=${h.limit_bytes} />, and gives that space back when the disk fills.</p>`}
  </${Section}>`;
