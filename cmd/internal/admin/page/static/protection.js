// Renders /api/link/protection: what the loss of the primary's site would cost now.

import { html } from "./vendor.js";
import { count, duration, withLocalTimes } from "./format.js";
import { useLive } from "./live.js";
import { Name, Section, Status } from "./components.js";
import { Table } from "./table.js";

const intervalMs = 5_000, shownVhosts = 10;

/** @type {import("./table.js").Column<api.VhostLoss>[]} */
const columns = [
  { title: "Vhost", cell: (v) => html`<${Name} of=${v.vhost} />` },
  { title: "Mode", cell: (v) => v.mode },
  { title: "In force", cell: (v) => v.in_force },
  { title: "Possible loss", number: true, cell: (v) => describeLoss(v.loss_seconds) },
];

/** @param {number | null} seconds */
function describeLoss(seconds) {
  if (seconds === null) return "unknown";
  return seconds === 0 ? "nothing" : `the last ${duration(seconds)}`;
}

/** @param {{ health: import("./status.js").Health }} p */
export function Protection({ health }) {
  /** @type {import("./live.js").Live<api.Protection>} */
  const { data, failed } = useLive("link/protection", { intervalMs });
  if (!health.status?.replication?.length && !data?.last_promotion) return null;
  return html`
    <${Section} title="If the primary is lost" id="protection">
      ${!data || failed || health.stale ? html`<${Status} label="Protection unknown" />` : html`<${Cost} of=${data} />`}
    </${Section}>`;
}

/** @param {{ of: api.Protection }} p */
function Cost({ of: p }) {
  const protectedLabel = p.automatic ? "Protected" : "Ready for a manual failover";
  const cost = (/** @type {api.VhostLoss} */ v) => v.loss_seconds ?? Number.MAX_VALUE;
  const worstFirst = [...p.vhosts].sort((a, b) => cost(b) - cost(a));
  return html`
    <${Status} tone=${p.protected ? "good" : "warn"} label=${p.protected ? protectedLabel : "Not protected"}><${Name} of=${p.summary} /></${Status}>
    <${Table} caption="Possible loss by vhost" rows=${worstFirst.slice(0, shownVhosts)} id=${["vhost"]} columns=${columns} />
    ${worstFirst.length > shownVhosts && html`<p class="quiet">The other vhosts lose no more than these.</p>`}
    <${Connections} counts=${p.connections} />
    <p>Last good backup: ${p.backup_age_seconds === null ? "none known" : `${duration(p.backup_age_seconds)} ago`}.</p>
    ${p.last_promotion && html`<p><${Name} of=${withLocalTimes(p.last_promotion)} /></p>`}`;
}

/** @param {{ counts?: api.PlanConnections | null }} p */
export function Connections({ counts: c }) {
  if (!c) return html`<p>Connections: unknown.</p>`;
  const stranded = c.stranded ? ` ${count(c.stranded)} have a sidecar that cannot reach the standby.` : "";
  const unverified = c.unverified ? ` ${count(c.unverified)} have a sidecar that has not reported whether it reaches the standby.` : "";
  const cannotReach = c.stranded_sidecars ?? 0, cannotTell = c.unverified_sidecars ?? 0, direct = c.recent_direct_hosts ?? 0;
  return html`
    <p>Connections: ${count(c.noticing)} will notice, and ${count(c.exact)} will resume through a sidecar.${stranded}${unverified}</p>
    ${cannotReach + cannotTell > 0 && html`<p>Sidecars: ${count(cannotReach)} cannot reach the standby, and ${count(cannotTell)} cannot tell.</p>`}
    ${direct > 0 && html`<p>Hosts with closed connections without a sidecar in the last hour: at least ${count(direct)}.</p>`}`;
}
