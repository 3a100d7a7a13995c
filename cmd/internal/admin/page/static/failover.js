// Switchover and failover on a standby: what each would lose, the progress, and the report.

import { html, useEffect } from "./vendor.js";
import { counted, duration, time } from "./format.js";
import { send } from "./http.js";
import { refresh, useLive } from "./live.js";
import { useViewer } from "./viewer.js";
import { Alert, Badge, Name, Section, Status } from "./components.js";
import { Table } from "./table.js";
import { Action, Field, requireTypedName } from "./actions.js";
import { Connections } from "./protection.js";

const primaryAliveSeconds = 10; // a primary that responded more recently is probably still serving
const drainSeconds = 5; // as on the command line
const steps = [
  ["draining", "The primary stops delivering, and consumers acknowledge their messages"],
  ["fencing", "The primary is fenced"],
  ["accepted", "This standby has all messages and is promoted"],
  ["serving", "This cluster serves clients"],
];

export function Failover() {
  const { admin } = useViewer();
  /** @type {import("./live.js").Live<api.LinkPlan>} */
  const { data: plan } = useLive("link/plan", { intervalMs: 2_000 });
  const step = plan?.switch?.step ?? "";
  const inProgress = plan?.running || ["draining", "fencing", "fenced", "accepted"].includes(step);
  useEffect(() => void refresh(), [plan?.role]); // a promotion changes the whole page
  if (!plan || plan.role !== "standby") return null;
  if (inProgress) return html`<${Progress} step=${step} />`;
  const alive = plan.silent_seconds !== null && plan.silent_seconds <= primaryAliveSeconds;
  const loss = plan.loss_seconds === null ? "The recovery point is unknown, so any number of messages may be lost."
    : plan.loss_seconds === 0 ? "No confirmed message is lost."
    : `Messages that the primary confirmed in the last ${duration(plan.loss_seconds)} may be lost.`;
  const forced = alive || (plan.next?.words.includes("--force") ?? false);
  /** @param {string} path @returns {import("./actions.js").Submit} */
  const start = (path) => async (form) => {
    requireTypedName(form, plan.source);
    return send("POST", path, { drain_seconds: drainSeconds });
  };
  const confirmation = html`<${Field} title=${`Type the primary's name to confirm: ${plan.source}`} name="confirm" />`;
  const failOver = html`
    <div class="actions"><${Action} title="Fail over" danger onStandby run=${start(forced ? "link/promote?force=true" : "link/promote?wait=false")}>
      ${alive && html`<${Status} tone="bad" label="The primary is still running">It responded ${duration(plan.silent_seconds ?? 0)} ago. Both clusters may serve clients (split brain) until it is fenced.</${Status}>`}
      ${forced && html`<${Status} tone="bad" label="This forces the promotion">Make sure that the primary is down. Otherwise both clusters may confirm messages.</${Status}>`}
      <p>This promotes the standby without the primary, and cannot be undone. ${loss}</p>${confirmation}
    </${Action}></div>`;
  return html`
    <div class="columns">
      <${Section} title="Switchover" id="switchover">
        ${step === "cancelled" && html`<${Status} tone="warn" label="Cancelled">The last switchover was cancelled.</${Status}>`}
        <${Alert} of=${plan.error} />
        ${plan.planned ? html`<${Status} label="Possible now"><${Name} of=${plan.source} /> stops serving and this cluster becomes the primary. No message is lost.</${Status}>`
          : html`<${Status} tone="warn" label="Not possible">${plan.missing.join(" ")}</${Status}>`}
        <${Connections} counts=${plan.connections} />
        ${admin && plan.planned && html`
          <div class="actions"><${Action} title="Switch over" onStandby run=${start("link/switchover?wait=false")}>
            <p>No message is lost. Clients without a sidecar are disconnected for a few seconds, and reconnect here if they know this cluster's address.</p>${confirmation}
          </${Action}></div>`}
      </${Section}>
      <${Section} title="Failover" id="failover">
        ${plan.failover && html`<p>Automatic failover is on. ${plan.failover.summary}</p>`}
        <p>Use it only if the primary is lost. ${loss}</p>
        ${!admin ? html`<p class="quiet">Only administrators can start either.</p>` : alive ? html`<details><summary>The primary is still running</summary>${failOver}</details>` : failOver}
      </${Section}>
    </div>`;
}

/** @param {{ step: string }} p */
function Progress({ step }) {
  const { admin } = useViewer();
  const current = steps.findIndex(([name]) => name === (step === "fenced" ? "fencing" : step));
  return html`
    <${Section} title="Promotion" id="progress">
      ${current < 0 ? html`<p role="status">The promotion has started …</p>` : html`
        <ol class="steps" aria-live="polite">${steps.map(([name, text], i) => html`
          <li key=${name} aria-current=${i === current ? "step" : undefined}><${Badge} tone=${i < current ? "good" : undefined}>${text}</${Badge}></li>`)}</ol>`}
      ${admin && (current === 0 || current === 1) && html`<div class="actions"><${Action} title="Cancel switchover" onStandby run=${() => send("DELETE", "link/switchover")} /></div>`}
    </${Section}>`;
}

/** @type {import("./table.js").Column<api.PromotionGroup>[]} */
const lossColumns = [
  { title: "Raft group", slim: true, cell: (g) => g.group },
  { title: "Known to be missing", number: true, cell: (g) => counted(g.lag_entries, "entry", "entries") },
  { title: "Recovery point", number: true, cell: (g) => (g.missing_since ? time(g.missing_since) : "unknown") },
];

export function PromotionReport() {
  /** @type {import("./live.js").Live<api.Promotion>} */
  const { data: p } = useLive("link/promotion");
  return p && html`
    <${Section} title=${p.kind === "planned" ? "Last switchover" : "Last failover"} id="report">
      <${Status} tone=${p.nothing_can_be_missing ? "good" : "warn"} label=${p.nothing_can_be_missing ? "No message was lost" : "Messages may be missing"}>
        This cluster became the primary at ${time(p.at)}, with ${counted(p.sessions_live, "named session")}.
      </${Status}>
      ${!p.nothing_can_be_missing && html`
        <${Table} caption="Possible loss by Raft group" rows=${p.groups} id=${["group"]} columns=${lossColumns} />
        <p class="quiet"><code>understudy standby lost-tail</code> lists the former primary's unreplicated messages.</p>`}
    </${Section}>`;
}
