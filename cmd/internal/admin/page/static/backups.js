// The state of the cluster's backups.

import { html } from "./vendor.js";
import { counted, duration, nodeName, time } from "./format.js";
import { useLive } from "./live.js";
import { LoadError, Name, Section, Status } from "./components.js";

/** @type {Record<string, [import("./components.js").Tone | undefined, string, unknown]>} the tone, label and explanation of each state */
const states = {
  off: [undefined, "Automatic backups are off", html`<code>understudy backup set</code> turns them on.`],
  starting: [undefined, "Starting", "The current backup is not complete and verified yet."],
  running: ["good", "Running", ""],
  failing: ["bad", "Failing", ""],
  paused: ["warn", "Paused", html`This cluster was restored. <code>understudy go-live</code> resumes its backups.`],
  standby: [undefined, "Not on this site", "Only the primary takes backups."],
};

export function Backups() {
  /** @type {import("./live.js").Live<api.BackupStatus>} */
  const { data: b, error } = useLive("backup", { intervalMs: 5_000 });
  /** @type {import("./live.js").Live<api.Cluster>} */
  const { data: cluster } = useLive("cluster");
  const age = cluster?.backup_age_seconds;
  return html`
    <${Section} title="Backups" id="backups">
      ${error ? html`<${LoadError} error=${error} subject="the backups" />` : b && html`<${State} backup=${b} />`}
      <dl class="facts">
        <dt>Last good backup</dt><dd>${!cluster ? "–" : age === undefined ? "none is known" : `${duration(age)} ago`}</dd>
        ${b?.plan && html`<${Details} backup=${b} plan=${b.plan} />`}
      </dl>
    </${Section}>`;
}

/** @param {{ backup: api.BackupStatus }} p */
function State({ backup: b }) {
  const [tone, label, text] = states[b.state] ?? [undefined, b.state, ""];
  const troubled = b.overdue || b.verify_error || b.damaged?.length;
  return html`
    <${Status} tone=${tone === "good" && troubled ? undefined : tone} label=${label}>${b.error || text}</${Status}>
    ${b.overdue && html`<${Status} tone="warn" label="Overdue">The recovery point is older than the plan allows.</${Status}>`}
    ${b.verify_error && html`<${Status} tone="warn" label="Not verified">${b.verify_error}</${Status}>`}
    ${b.damaged?.map((fault) => html`<${Status} key=${fault} tone="bad" label="Damaged">${fault}</${Status}>`)}`;
}

/** @param {{ backup: api.BackupStatus, plan: api.BackupPlan }} p */
const Details = ({ backup: b, plan }) => html`
  <dt>Destination</dt><dd><${Name} of=${plan.to} /></dd>
  <dt>Plan</dt><dd>A snapshot every ${duration(plan.every_seconds)}${plan.point_in_time && ", and every change in between"}.
    ${" "}Keeps ${plan.keep ? counted(plan.keep, "backup") : "all backups"}.</dd>
  <dt>Encrypted</dt><dd>${plan.encrypt_to?.length ? `for ${counted(plan.encrypt_to.length, "key")}` : "no"}</dd>
  ${b.backup && html`<dt>Current backup</dt><dd><${Name} of=${b.backup} />${b.node && `, taken by ${nodeName(b.node)}`}</dd>`}
  ${b.until && html`<dt>Recovery point</dt><dd>${time(Date.parse(b.until))}</dd>`}
  <dt>Last verified</dt><dd>${b.verified ? time(Date.parse(b.verified)) : "not yet"}</dd>`;
