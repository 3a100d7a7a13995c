// The cluster's nodes, versions and Raft groups, and the details of replication.

import { html } from "./vendor.js";
import { counted, duration, listed, time } from "./format.js";
import { send } from "./http.js";
import { useLive } from "./live.js";
import { useViewer } from "./viewer.js";
import { Badge, Bytes, LoadError, Name, Section, Status } from "./components.js";
import { Table } from "./table.js";
import { Action, Field, text } from "./actions.js";
import { NodeState, Quorum, Replication, shortName, Verdict } from "./status.js";
import { Failover, PromotionReport } from "./failover.js";
import { groupList, Groups, Moves } from "./placement.js";
import { Backups } from "./backups.js";
import { Reach } from "./kept.js";
import { NodeLink } from "./node.js";

/** @typedef {import("./status.js").Health} Health */

/** @param {{ health: Health }} p */
export function Cluster({ health }) {
  const { admin } = useViewer();
  /** @type {import("./live.js").Live<api.Link>} */
  const link = useLive("link");
  /** @type {import("./live.js").Live<api.Group[]>} */
  const { data: groups } = useLive("groups");
  if (link.error) return html`<h1 tabindex="-1">Cluster</h1><${LoadError} error=${link.error} subject="the cluster" />`;
  const role = link.data?.role;
  return html`
    <header class="bar"><h1 tabindex="-1">Cluster</h1>${admin && html`<span class="actions end"><${Rename} /></span>`}</header>
    <${Verdict} health=${health} />
    ${role === "standby" && html`<${Failover} />`}
    ${role === "promoted" && html`<${PromotionReport} />`}
    <${Members} health=${health} />
    <${Moves} groups=${groups} />
    <${Section} title="Replication" id="replication">
      <${Replication} status=${health.status} />
      ${link.data && html`<${role === "standby" ? StandbyDetails : PrimaryDetails} link=${link.data} status=${health.status} />`}
    </${Section}>
    <${Backups} />
    <${Groups} groups=${groups} nodes=${health.status?.nodes} />`;
}

function Rename() {
  const path = "cluster-name";
  /** @type {import("./live.js").Live<api.Name>} */
  const { data: shown } = useLive(path);
  return shown && html`
    <${Action} title="Rename cluster" subject=${{ path, shown }} run=${(/** @type {FormData} */ form) => send("PUT", path, { name: text(form, "name") })} notice="Cluster renamed.">
      <${Field} title="Name" name="name" value=${shown.name} note="The header shows it. A standby has the name of its primary; the setting site-name tells the sites apart." />
    </${Action}>`;
}

/** @param {{ health: Health }} p */
function Members({ health }) {
  /** @type {import("./live.js").Live<api.Cluster>} */
  const { data: cluster } = useLive("cluster");
  /** @type {import("./live.js").Live<api.Upgrade>} */
  const { data: upgrade } = useLive("upgrade");
  const member = (/** @type {api.NodeStatus} */ n) => cluster?.members.find((m) => m.id === n.id);
  /** @type {import("./table.js").Column<api.NodeStatus>[]} */
  const columns = [
    { title: "Node", cell: (n) => html`<${NodeLink} node=${n} /> ${n.id === cluster?.node && html`<span class="quiet">(this node)</span>`}<small>${member(n)?.address}</small>${n.zone && html`<small>zone ${n.zone}</small>`}` },
    { title: "State", cell: (n) => html`${n.draining && html`<${Badge} tone="warn">draining</${Badge}> `}<${NodeState} node=${n} />` },
    { title: "Role in group 0", minor: true, cell: (n) => member(n)?.role },
    { title: "Version", long: true, cell: (n) => {
      const reader = upgrade?.readers[cluster?.members.findIndex((m) => m.id === n.id) ?? -1]; // the members come first, in order
      return html`${reader?.version || "–"} ${upgrade && reader && reader.level < upgrade.next && html`<${Badge} tone="warn">outdated</${Badge}>`}`;
    } },
    { title: "History", cell: (n) => html`<${Reach} of=${n.history} />` },
    { title: "Replica of groups", minor: true, long: true, cell: (n) => groupList(member(n)?.replicas) },
    { title: "Leader of groups", minor: true, long: true, cell: (n) => groupList(member(n)?.leads) },
  ];
  return html`
    <${Section} title="Nodes" id="members">
      <${Quorum} health=${health} />
      ${upgrade && html`<${UpgradeStatus} upgrade=${upgrade} />`}
      <${Table} caption="Nodes" rows=${health.status?.nodes} id=${["id"]} columns=${columns} />
    </${Section}>`;
}

/** @param {{ upgrade: api.Upgrade }} p */
function UpgradeStatus({ upgrade: u }) {
  if (u.held_by.length > 0) {
    return html`<${Status} tone="warn" label="Upgrade in progress">Still on an older version: ${listed(u.held_by)}. Until all are upgraded, new features stay off and you can downgrade.</${Status}>`;
  }
  return u.level < u.next && html`
    <${Status} tone="warn" label="Upgrade not finalized">
      All nodes run the new version. The upgrade becomes final ${u.at ? `at ${time(u.at)}` : "a day after the last node"}, or now with <code>understudy upgrade finish</code>. Until then you can downgrade.
    </${Status}>`;
}

/** @param {number | null} seconds @param {string} never */
const ago = (seconds, never) => (seconds === null ? never : `${duration(seconds)} ago`);

/** @type {import("./table.js").Column<api.LinkGroup>[]} */
const replicaColumns = [
  { title: "Raft group", slim: true, cell: (g) => g.group },
  { title: "Error", long: true, cell: (g) => g.error ?? "–" },
  { title: "Recovery point", number: true, cell: (g) => ago(g.complete_age_seconds, "unknown") },
  { title: "Known lag", number: true, minor: true, cell: (g) => counted(g.lag_entries, "entry", "entries") },
];

/** @type {import("./table.js").Column<api.LinkSource>[]} */
const primaryNodeColumns = [
  { title: "Node of the primary", cell: (s) => html`${s.address}${s.error && html`<small>${s.error}</small>`}` },
  { title: "Log retention", minor: true, long: true, cell: (s) => (s.hold ? html`<${Retention} hold=${s.hold} />` : "–") },
  { title: "Last contact", number: true, cell: (s) => ago(s.contact_age_seconds, "never") },
];

/** @param {{ link: api.Link }} p */
const StandbyDetails = ({ link }) => html`
  <${Table} caption="Nodes of the primary" rows=${link.sources} id=${["address"]} columns=${primaryNodeColumns} empty="No node of the primary is known." />
  <details>
    <summary>Recovery point by Raft group</summary>
    <${Table} caption="Replication by Raft group" rows=${link.groups} id=${["group"]} columns=${replicaColumns} />
  </details>`;

/** @param {{ hold: api.LinkHold }} p */
const Retention = ({ hold: h }) => html`
  ${h.state === "lost" ? html`<${Badge} tone="bad">exceeded</${Badge}>` : html`<${Bytes} of=${h.held_bytes} />`}
  <small>${h.state === "lost" ? "A new initial snapshot is needed." : h.left_bytes >= 0 && html`<${Bytes} of=${h.left_bytes} /> available`} ${h.reason}</small>`;

/** Names the site for which log is retained, whose cluster id ends the hold's name.
 * @param {api.LinkHold} h @param {api.Link} link @param {api.Status} [status] */
function holderOf(h, link, status) {
  const site = status?.replication.find((r) => r.name === h.name)?.site ?? Object.entries(link.sites ?? {}).find(([id]) => h.name.endsWith(id))?.[1];
  const former = h.name.match(/^former-source-(.*)/);
  return former ? `${site ?? shortName(former[1])} (former primary)` : site ?? shortName(h.name);
}

/** @param {api.Link} link @param {api.Status} [status] @returns {import("./table.js").Column<api.LinkHold>[]} */
const retentionColumns = (link, status) => [
  { title: "Log retention on this node", cell: (h) => html`<${Name} of=${holderOf(h, link, status)} />` },
  { title: "Retained", long: true, cell: (h) => html`<${Retention} hold=${h} />` },
  { title: "Last read", number: true, minor: true, cell: (h) => ago(h.silent_seconds, "never") },
];

/** @param {{ link: api.Link, status?: api.Status }} p */
const PrimaryDetails = ({ link, status }) => html`
  ${link.holds.length > 0 && html`<${Table} caption="Log retention for standbys and backups" rows=${link.holds} id=${["name"]} columns=${retentionColumns(link, status)} />`}
  ${status?.role === "primary" && html`<p class="quiet">${status.replication.length > 0
    ? html`To switch over, open this page on the standby, or run <code>understudy standby switchover</code> there.`
    : html`A standby at another site protects against the loss of this whole cluster. <code>understudy standby invite</code> sets one up.`}</p>`}`;
