// Renders the server's health verdict, /api/status. The UI computes no verdict of its own: it only
// replaces one that is missing or old with "unknown".

import { html, useEffect, useState } from "./vendor.js";
import { counted, duration, time, withLocalTimes } from "./format.js";
import { useLive } from "./live.js";
import { href } from "./router.js";
import { Badge, Elapsed, Name, Status } from "./components.js";
import { Table } from "./table.js";

/** @typedef {import("./components.js").Tone} Tone */
/** @typedef {object} Health
 * @property {api.Status} [status] the last one received, which may be stale
 * @property {string} verdict "unknown" unless the status is current
 * @property {string} [stale] why the status is not current */

const intervalMs = 2_000, timeoutMs = 6_000, expiryMs = 10_000;

/** @type {Record<string, Tone>} verdicts, severities and states; any other value has no colour */
export const tones = {
  "ok": "good", "running": "good", "replicating": "good",
  "warning": "warn", "lagging": "warn",
  "critical": "bad", "not-ready": "bad", "excluded": "bad", "unreachable": "bad", "disconnected": "bad", "refused": "bad", "halted": "bad",
};

/** Polls the status. It expires even if no request fails, as in a tab that was in the background.
 * @returns {Health} */
export function useHealth() {
  /** @type {import("./live.js").Live<api.Status>} */
  const live = useLive("status", { intervalMs, timeoutMs });
  const [expired, setExpired] = useState(/** @type {number | undefined} */ (0));
  useEffect(() => {
    const timer = setTimeout(() => setExpired(live.at), expiryMs);
    return () => clearTimeout(timer);
  }, [live.at]);
  const status = live.data;
  if (status && !live.failed && expired !== live.at) return { status, verdict: status.verdict };
  const stale = live.error?.message ?? (live.at ? `The last status from this node is from ${time(live.at)}.` : "Waiting for the node …");
  return { status, verdict: "unknown", stale };
}

/** Shows the cluster's role and the verdict in the header.
 * @param {{ health: Health }} p */
export const HeaderStatus = ({ health: { status, verdict } }) => html`
  ${status && html`<span class=${"role " + status.role}>${status.role}</span>`}
  ${status?.site && html`<span class="site"><span class="unseen">Site </span><${Name} of=${status.site} /></span>`}
  <span class="verdict"><${Badge} tone=${tones[verdict]}>${verdict === "ok" ? "healthy" : verdict}</${Badge}></span>`;

/** Writes node names and times as elsewhere in the UI, and sets off a trailing command.
 * @param {string} text */
const readable = (text) => withLocalTimes(text).replace(/\bunderstudy@(\d+)/g, "node $1").replace(/^n(?=ode \d)/, "N")
  .split(/(understudy [a-z][^;]*$)/).map((part) => (part.startsWith("understudy ") ? html`<code>${part}</code>` : part));

/** @param {{ problem: api.Problem }} p */
export const Problem = ({ problem: p }) => html`
  <p class="title"><${Badge} tone=${tones[p.severity]}>${p.severity}</${Badge}> ${readable(p.what)}</p>
  <p>${readable(p.why)} <span class="quiet">Started <${Elapsed} since=${p.since} /> ago.</span></p>
  <p><b>What to do:</b> ${readable(p.remedy)}</p>`;

/** Shows the verdict, with the worst problem and its remedy.
 * @param {{ health: Health, children?: any }} p */
export function Verdict({ health: { status, verdict, stale }, children }) {
  const problems = status?.problems ?? [];
  const body = () => {
    if (stale || !status) return html`<p class="title">Status unknown</p><p>${stale}</p>`;
    if (problems.length > 0) {
      return html`<${Problem} problem=${problems[0]} />${problems.length > 1 && html`<p><a href=${href(["problems"])}>${counted(problems.length - 1, "more problem")}</a></p>`}`;
    }
    if (verdict === "ok") return html`<p class="title">${status.summary || "All is well"}</p>`;
    return html`
      <p class="title">${verdict === "unknown" ? "Status unknown" : "The cluster has a problem"}</p>
      ${status.summary ? status.unknown.map((text) => html`<p>${readable(text)}</p>`) : html`<p>Users with the monitoring tag can see the details.</p>`}`;
  };
  return html`<div class=${"banner " + (tones[verdict] ?? "unknown")}>${body()}${children}</div>`;
}

/** Says how many more nodes may fail.
 * @param {{ health: Health }} p */
export function Quorum({ health: { status, stale } }) {
  if (!status || stale) return html`<${Status} label="Quorum unknown" />`;
  const { voters, reachable, tolerates, weakest_group: weakest } = status.quorum;
  const text = `${reachable} of ${counted(voters, "voting node")} reachable.${weakest ? ` Raft group ${weakest} has the least to spare.` : ""}`;
  if (tolerates > 0) return html`<${Status} tone="good" label=${`Tolerates ${counted(tolerates, "node failure")}`}>${text}</${Status}>`;
  if (tolerates < 0) return html`<${Status} tone="bad" label=${weakest && 2 * reachable > voters ? `No quorum in group ${weakest}` : "No quorum"}>${text}</${Status}>`;
  if (voters === 1) return html`<${Status} label="Single node">It tolerates no node failure.</${Status}>`;
  return html`<${Status} tone="warn" label="Tolerates no node failure">${text}</${Status}>`;
}

/** @param {{ node: api.NodeStatus }} p */
export const NodeState = ({ node: n }) => html`
  <${Badge} tone=${tones[n.state]}>${n.state.replace("-", " ")}</${Badge}>
  ${n.reason ? html`<small>${n.reason}</small>` : n.state === "unreachable" && n.contact_age_seconds !== null && html`<small>last seen ${duration(n.contact_age_seconds)} ago</small>`}`;

/** Shortens the UUID in the name of a cluster.
 * @param {string} name */
export const shortName = (name) => name.replace(/\b([0-9a-f]{8})-[0-9a-f-]{27}\b/, "$1");

/** Lists a primary's standbys, or a standby's primary, with the replication lag.
 * @param {{ status?: api.Status }} p */
export function Replication({ status }) {
  /** @type {import("./table.js").Column<api.Replication>[]} */
  const columns = [
    { title: status?.role === "standby" ? "Primary" : "Standby", cell: (r) => html`
      <${Name} of=${r.site ?? shortName(r.name)} none="not known yet" />${r.site && html`<small>${shortName(r.name)}</small>`}` },
    { title: "State", cell: (r) => html`<${Badge} tone=${tones[r.state]}>${r.state}</${Badge}>` },
    { title: "Replication lag", number: true, cell: (r) => (r.lag_seconds === null ? "unknown"
      : html`${duration(r.lag_seconds)}<small>${counted(r.lag_entries, "entry", "entries")}</small>`) },
    { title: "Last contact", number: true, minor: true, cell: (r) => (r.contact_age_seconds === null ? "never" : `${duration(r.contact_age_seconds)} ago`) },
  ];
  return html`
    ${status?.failover && html`<${AutomaticFailover} status=${status} failover=${status.failover} />`}
    <${Table} caption="Replication" rows=${status?.replication} id=${["name"]} columns=${columns} empty="This cluster has no standby." />`;
}

/** Says first whether losing this site would lose anything, then draws both sites and the witness.
 * @param {{ status: api.Status, failover: api.Failover }} p */
function AutomaticFailover({ status, failover: f }) {
  const other = status.replication?.[0]?.state ?? "unknown", site = status.replication?.[0]?.site;
  const witnessTone = f.witness.state === "ok" ? "good" : "bad";
  return html`
    <${Status} tone=${f.protected ? "good" : "warn"} label="Automatic failover">${f.summary}</${Status}>
    <ul class="sites" aria-label="Sites and witness">
      <li><strong>Witness</strong> <${Badge} tone=${witnessTone}>${f.witness.state}</${Badge}>
        <small><${Name} of=${f.witness.url} none="" /></small></li>
      <li><strong>${status.site ? `This site: ${status.site}` : "This site"}</strong> ${status.role}</li>
      <li><strong>${site ? `Other site: ${site}` : "Other site"}</strong> <${Badge} tone=${tones[other]}>${other}</${Badge}></li>
    </ul>`;
}
