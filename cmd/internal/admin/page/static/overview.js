// The first page: the verdict, the totals, the nodes and replication.

import { html, useMemo, useState } from "./vendor.js";
import { count, counted, duration, rateOf } from "./format.js";
import { now } from "./http.js";
import { useLive } from "./live.js";
import { href } from "./router.js";
import { useViewer } from "./viewer.js";
import { Bytes, Figures, QueueLink, Rate, Section, Status } from "./components.js";
import { Table } from "./table.js";
import { MessageCharts } from "./chart.js";
import { fromHistory, fromSamples, incrementalHistory, lastTenMinutes } from "./samples.js";
import { QuickStart } from "./quickstart.js";
import { NodeState, Quorum, Replication, Verdict } from "./status.js";
import { NodeLink } from "./node.js";
import { Protection } from "./protection.js";

/** @typedef {{ health: import("./status.js").Health }} Props */

const minuteMs = 60_000;
const spans = [{ title: "10 min", ms: 10 * minuteMs }, { title: "1 hour", ms: 59 * minuteMs }, { title: "1 day", ms: 24 * 60 * minuteMs }];

/** @param {Props} p */
export function Overview({ health }) {
  const { monitor } = useViewer(), { status } = health;
  /** @type {import("./live.js").Live<api.Overview>} */
  const live = useLive(monitor ? "overview" : `overview?${lastTenMinutes}`);
  const o = live.data;
  const recent = useMemo(() => fromSamples(o?.queue_totals, o?.message_stats), [o]);
  return html`
    <h1 tabindex="-1" class="unseen">Overview</h1>
    <${Verdict} health=${health}>
      ${status?.role === "standby" ? html`<p>This cluster is a standby and serves no clients. ${monitor && html`<a href=${href(["cluster"])}>Switchover and failover</a>`}</p>`
        : html`<${StuckQueues} />`}
    </${Verdict}>
    <${Figures} list=${figures(o, monitor)} />
    ${o?.object_totals.queues === 0 && html`<div class="empty"><${QuickStart} /></div>`}
    ${monitor ? html`
      <${Protection} health=${health} />
      <${History} />
      <div class="columns">
        <${Nodes} health=${health} />
        <${Section} title="Replication" id="replication" aside=${html`<a href=${href(["cluster"])}>Details</a>`}><${Replication} status=${status} /></${Section}>
      </div>` : html`<${Section} title="Your vhosts in the last ten minutes" id="history"><${MessageCharts} series=${recent} /></${Section}>`}`;
}

/** @param {api.Overview | undefined} o @param {boolean} monitor */
function figures(o, monitor) {
  const rate = (/** @type {string} */ title, /** @type {string[]} */ ...names) => (
    { title, value: o && html`<${Rate} of=${names.reduce((sum, name) => sum + rateOf(o.message_stats, name), 0)} />` });
  const length = (/** @type {string} */ title, /** @type {string} */ sort) => (
    { title, value: o && count(o.queue_totals[sort] ?? 0), href: href(["queues"], { sort, reverse: "yes" }) });
  const retained = o?.object_totals.retained_messages;
  return [
    { ...length("Ready", "messages_ready"), note: retained ? html`<a href=${href(["retained"])}>${count(retained)} retained</a>` : "" },
    length("Unacked", "messages_unacknowledged"),
    rate("Published", "publish"), rate("Delivered", "deliver_get"), rate("Redelivered", "redeliver"), rate("Unroutable", "return_unroutable", "drop_unroutable"),
    { title: monitor ? "Connections" : "Your connections", value: o && count(o.object_totals.connections), note: o && counted(o.object_totals.consumers, "consumer"), href: href(["connections"]) },
    { title: "Queues", value: o && count(o.object_totals.queues), href: href(["queues"]) },
  ];
}

function StuckQueues() {
  /** @type {import("./live.js").Live<import("./list.js").Page<api.QueueRef>>} */
  const { data } = useLive("queues?only=unacked-long&page=1&page_size=3&sort=messages_unacknowledged&sort_reverse=true&columns=name,vhost");
  return data && data.filtered_count > 0 && html`
    <${Status} tone="warn" label=${counted(data.filtered_count, "stuck queue")}>
      Messages have been unacknowledged for over a minute in ${data.items.map((q, i) => html`${i > 0 && ", "}<${QueueLink} ...${q} />`)}
      ${data.filtered_count > data.items.length && html` and <a href=${href(["queues"], { only: "unacked-long" })}>more</a>`}.
    </${Status}>`;
}

function History() {
  const [span, setSpan] = useState(spans[0]);
  const path = useMemo(() => `history?from=${Math.round(now() - span.ms)}`, [span]);
  const live = useLive(path, { incremental: incrementalHistory(span.ms) });
  const series = useMemo(() => fromHistory(live.data), [live.data]);
  return html`
    <${Section} title="Activity" id="history" aside=${html`
      <span class="tabs" role="group" aria-label="Time span">
        ${spans.map((x) => html`<button key=${x.title} type="button" aria-pressed=${x === span} onClick=${() => setSpan(x)}>${x.title}</button>`)}
      </span>`}>
      <${MessageCharts} series=${series} />
    </${Section}>`;
}

/** @param {Props} p */
function Nodes({ health }) {
  /** @type {import("./live.js").Live<api.Node[]>} */
  const details = useLive("nodes");
  /** @param {(node: api.Node) => any} cell @returns {(row: api.NodeStatus) => any} */
  const ifRunning = (cell) => (row) => {
    const node = details.data?.find((n) => n.name === row.name);
    return node?.running ? cell(node) : "–";
  };
  /** @type {import("./table.js").Column<api.NodeStatus>[]} */
  const columns = [
    { title: "Node", slim: true, cell: (n) => html`<${NodeLink} node=${n} />` },
    { title: "State", cell: (n) => html`<${NodeState} node=${n} />` },
    { title: "Uptime", number: true, minor: true, cell: ifRunning((n) => duration(n.uptime / 1000)) },
    { title: "Memory", number: true, cell: ifRunning((n) => html`<${Resource} bytes=${n.mem_used} limit=${n.mem_limit} word="limit" alarm=${n.mem_alarm} />`) },
    { title: "Disk free", number: true, cell: ifRunning((n) => html`<${Resource} bytes=${n.disk_free} limit=${n.disk_free_limit} word="min" alarm=${n.disk_free_alarm} />`) },
  ];
  return html`
    <${Section} title="Nodes" id="nodes" aside=${html`<${Quorum} health=${health} />`}>
      <${Table} caption="Nodes" rows=${health.status?.nodes} id=${["id"]} columns=${columns} />
    </${Section}>`;
}

/** @param {{ bytes?: number, limit: number, word: string, alarm: boolean }} p */
const Resource = ({ bytes = 0, limit, word, alarm }) => html`
  <span class=${alarm ? "badge bad" : ""}>${alarm && "alarm: "}<${Bytes} of=${bytes} /></span>${limit > 0 && html`<small>${word} <${Bytes} of=${limit} /></small>`}`;
