// Connections and named sessions: their lists and pages.

import { html } from "./vendor.js";
import { count, duration, nodeName, rateOf, time } from "./format.js";
import { apiPath, now } from "./http.js";
import { useLive } from "./live.js";
import { href, navigate } from "./router.js";
import { useViewer } from "./viewer.js";
import { Badge, Bytes, Dotted, Elapsed, LoadError, Name, QueueLink, Rate, Section } from "./components.js";
import { Table } from "./table.js";
import { List, useVhostColumn } from "./list.js";
import { clientName, peerOf } from "./clientnames.js";
import { CloseConnection, CloseSession } from "./disconnect.js";
import { Deliveries } from "./unacked.js";

/** @typedef {{ route: import("./router.js").Route }} Props */

/** @param {api.Connection} c */
const titleOf = (c) => clientName(c) || peerOf(c.name);

/** @type {import("./table.js").Column<{ user: string }>} */
const userColumn = { title: "User", minor: true, long: true, cell: (row) => html`<${Name} of=${row.user} />` };

/** @param {Props} p */
export function Connections({ route }) {
  const vhostColumn = useVhostColumn(route);
  /** @type {(import("./table.js").Column<api.Connection> | false)[]} */
  const columns = [
    { title: "Client", cell: (c) => html`
      <a class="row" href=${href(["connections", c.name])}><${Name} of=${titleOf(c)} /></a> ${clientName(c) && c.peer_port > 0 && html`<span class="quiet">${peerOf(c.name)}</span>`}` },
    userColumn,
    vhostColumn && { ...vhostColumn, minor: true },
    { title: "State", cell: (c) => (c.state === "running" ? c.state : html`<${Badge} tone="warn">${c.state}</${Badge}>`) },
    { title: "Protocol", minor: true, cell: (c) => c.protocol + (c.ssl ? ", TLS" : "") },
    { title: "Failover", minor: true, cell: (c) => (c.exact_resume ? html`<${Badge} tone="good">hidden</${Badge}>` : "noticed") },
    { title: "Node", minor: true, cell: (c) => nodeName(c.node) },
    { title: "Channels", number: true, minor: true, cell: (c) => count(c.channels) },
    { title: "Published", number: true, minor: true, cell: (c) => html`<${Rate} of=${rateOf(c.message_stats, "publish")} />` },
    { title: "Delivered", number: true, minor: true, cell: (c) => html`<${Rate} of=${rateOf(c.message_stats, "deliver_get")} />` },
    { title: "Age", number: true, minor: true, cell: (c) => html`<${Elapsed} since=${c.connected_at} />` },
    { title: "", cell: (c) => html`<${CloseConnection} label="Close" connection=${c.name} client=${titleOf(c)} user=${c.user} />` },
  ];
  return html`<${List} route=${route} path="connections" byUser caption="Connections" id=${["node", "name"]} columns=${columns} empty=${html`<${NoConnections} />`} />`;
}

const othersHidden = "Those of other users are shown only to users with the monitoring tag.";

function NoConnections() {
  const text = useViewer().monitor ? "No clients are connected." : `You have no connections. ${othersHidden}`;
  /** @type {import("./live.js").Live<api.Overview>} */
  const live = useLive("overview");
  const listener = ["amqp", "amqp/ssl"].map((p) => live.data?.listeners.find((l) => l.protocol === p)).find(Boolean);
  return html`${text}${listener && html` This node listens at <code>${listener.protocol === "amqp" ? "amqp" : "amqps"}://${location.hostname}:${listener.port}/</code>.`}`;
}

/** @param {Props} p */
export function Sessions({ route }) {
  const { monitor } = useViewer(), vhostColumn = useVhostColumn(route);
  /** @type {(import("./table.js").Column<api.Session> | false)[]} */
  const columns = [
    { title: "Session", cell: (s) => html`<a class="row" href=${href(["sessions", s.vhost, s.id], { user: s.user })}><${Name} of=${s.id} /></a>` },
    userColumn,
    vhostColumn && { ...vhostColumn, minor: true },
    { title: "State", cell: sessionState },
    { title: "Node", minor: true, cell: (s) => nodeName(s.node) },
    { title: "Unacked", number: true, minor: true, cell: (s) => count(s.in_flight) },
    { title: "", cell: (s) => html`<${CloseSession} label="Close" vhost=${s.vhost} id=${s.id} user=${s.user} />` },
  ];
  return html`<${List} route=${route} path="sessions" byUser caption="Named sessions" id=${["vhost", "user", "id"]} columns=${columns} empty=${html`
    ${monitor ? "There are no named sessions." : `You have no named sessions. ${othersHidden}`} A client that sets the property <code>x-session-id</code> can reconnect and resume with its deliveries and exclusive queues.`} />`;
}

/** @param {api.Session} s */
const sessionState = (s) => (s.state === "attached" ? s.state
  : html`<${Badge} tone="warn">detached</${Badge}> ${s.expires_at !== null && html`<small>expires in ${duration((s.expires_at - now()) / 1000)}</small>`}`);

/** @type {import("./table.js").Column<api.Channel>[]} */
const channelColumns = [
  { title: "Channel", cell: (c) => html`${c.number}${c.consumer_count > 0 && html`<${ConsumedQueues} channel=${c.name} />`}` },
  { title: "Mode", minor: true, cell: (c) => (c.confirm ? "confirm" : c.transactional ? "transactional" : "–") },
  { title: "Unacked", number: true, cell: (c) => count(c.messages_unacknowledged) },
  { title: "Consumers", number: true, cell: (c) => count(c.consumer_count) },
  { title: "Prefetch", number: true, minor: true, cell: (c) => (c.prefetch_count || c.global_prefetch_count ? count(c.prefetch_count || c.global_prefetch_count) : "unlimited") },
];

/** @param {Props} p */
export function Connection({ route }) {
  const name = route.path[1], path = apiPath("connections", name);
  /** @type {import("./live.js").Live<api.Connection>} */
  const live = useLive(path);
  /** @type {import("./live.js").Live<api.Channel[]>} */
  const channels = useLive(path + "/channels");
  const c = live.data;
  return html`
    <p class="breadcrumb"><a href=${href(["connections"])}>Connections</a></p>
    <header class="bar">
      <h1 tabindex="-1"><${Name} of=${c ? titleOf(c) : peerOf(name)} /></h1>
      ${c && html`<span class="actions end"><${CloseConnection} connection=${name} client=${titleOf(c)} user=${c.user} onDone=${() => navigate(["connections"])} /></span>`}
    </header>
    ${live.error ? html`<${LoadError} error=${live.error} subject="this connection" />` : c && html`
      <dl class="facts">
        <dt>Address</dt><dd>${peerOf(c.name)}</dd>
        <dt>User</dt><dd><${Name} of=${c.user} /></dd>
        <dt>Vhost</dt><dd><a href=${href(["queues", c.vhost])}><${Name} of=${c.vhost} /></a></dd>
        <dt>State</dt><dd>${c.state}</dd>
        <dt>Connected</dt><dd>${time(c.connected_at)} (<${Elapsed} since=${c.connected_at} /> ago)</dd>
        <dt>Node</dt><dd>${nodeName(c.node)}</dd>
        <dt>Protocol</dt><dd>${c.protocol}${c.ssl ? " over TLS" : ", not encrypted"}</dd>
        ${c.client_id && html`<dt>Client ID</dt><dd><${Name} of=${c.client_id} /></dd>`}
        <dt>Failover</dt><dd>${c.exact_resume ? "hidden: a sidecar resumes this connection exactly" : "noticed: the application must reconnect"}</dd>
        <dt>Heartbeat</dt><dd>${c.timeout ? `${c.timeout} s` : "off"}</dd>
        <dt>Library</dt><dd><${Name} of=${[c.client_properties?.product, c.client_properties?.version].filter((x) => typeof x === "string").join(" ")} none="unknown" /></dd>
        <dt>Traffic</dt><dd><${Bytes} of=${c.recv_oct} /> received, <${Bytes} of=${c.send_oct} /> sent</dd>
        ${c.message_stats && html`<dt>Messages</dt><dd>${count(c.message_stats.publish)} published, ${count(c.message_stats.deliver_get)} delivered</dd>`}
      </dl>
      <${Section} title="Channels" id="channels">
        <${Table} caption="Channels" rows=${channels.data} id=${["name"]} columns=${channelColumns} empty="No channel is open." />
      </${Section}>`}`;
}

/** @param {{ channel: string }} p */
function ConsumedQueues({ channel }) {
  /** @type {import("./live.js").Live<api.ChannelDetails>} */
  const live = useLive(apiPath("channels", channel));
  return html`<small><${Dotted} list=${(live.data?.consumer_details ?? []).map((c) => html`<${QueueLink} ...${c.queue} />`)} /></small>`;
}

/** @param {Props} p */
export function Session({ route }) {
  const [, vhost, id] = route.path;
  const path = apiPath("sessions", vhost, id), query = `?user=${encodeURIComponent(route.query.get("user") ?? "")}`;
  /** @type {import("./live.js").Live<api.Session>} */
  const live = useLive(path + query);
  /** @type {import("./live.js").Live<api.Delivery[]>} */
  const deliveries = useLive(`${path}/deliveries${query}`);
  const s = live.data;
  return html`
    <p class="breadcrumb"><a href=${href(["sessions"])}>Named sessions</a></p>
    <header class="bar">
      <h1 tabindex="-1"><${Name} of=${id} /></h1>
      ${s && html`<span class="actions end"><${CloseSession} vhost=${vhost} id=${id} user=${s.user} onDone=${() => navigate(["sessions"])} /></span>`}
    </header>
    ${live.error ? html`<${LoadError} error=${live.error} subject="this session" />` : s && html`
      <dl class="facts">
        <dt>State</dt><dd>${sessionState(s)}</dd>
        ${s.exact && html`<dt>Kind</dt><dd>exact: a sidecar has opened it for one connection</dd>`}
        <dt>User</dt><dd><${Name} of=${s.user} /></dd>
        <dt>Vhost</dt><dd><${Name} of=${s.vhost} /></dd>
        ${s.state === "attached" ? html`<dt>Connection</dt><dd><a href=${href(["connections", s.connection])}>${peerOf(s.connection)}</a> on ${nodeName(s.node)}</dd>`
          : html`<dt>Last connection</dt><dd>${peerOf(s.connection)}</dd>`}
        <dt>Expiry</dt><dd>${duration(s.expiry)} after its connection is lost</dd>
      </dl>
      <${Section} title="Unacked messages" id="unacked" aside=${s.in_flight > (deliveries.data?.length ?? 0) && html`<span class="quiet">the oldest of ${count(s.in_flight)}</span>`}>
        ${deliveries.error ? html`<${LoadError} error=${deliveries.error} subject="these deliveries" />` : html`<${Deliveries} list=${deliveries.data} />`}
      </${Section}>`}`;
}
