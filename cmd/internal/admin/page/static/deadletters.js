// Moves messages to another queue, and sends dead letters back to their original queues.

import { html, useEffect, useState } from "./vendor.js";
import { count, counted } from "./format.js";
import { isTransient, send } from "./http.js";
import { Name, Section, Status } from "./components.js";
import { Table } from "./table.js";
import { Action, Field, text } from "./actions.js";

/** @typedef {api.Moved | number | null} Progress the result, or the count so far */

const retryForMs = 60_000; // a move is safe to repeat, and another node may take the request

/** Repeats a move until no messages are left.
 * @param {string} path of the queue @param {Partial<api.Move>} selection @param {(progress: Progress) => void} report */
async function move(path, selection, report) {
  let moved = 0, until = 0, failingSince = 0;
  for (;;) {
    try {
      /** @type {api.Moved} */
      const result = await send("POST", path + "/move", { ...selection, until });
      moved += result.messages;
      report(result.more ? moved : { ...result, messages: moved });
      if (!result.more) return;
      until = result.until;
      failingSince = 0;
    } catch (error) {
      failingSince ||= Date.now();
      if (!isTransient(error) || Date.now() - failingSince > retryForMs) throw error;
      await new Promise((resolve) => setTimeout(resolve, 1_000));
    }
  }
}

/** @param {{ progress: Progress }} p */
function MoveResult({ progress }) {
  if (progress === null) return null;
  if (typeof progress === "number") return html`<p role="status">${counted(progress, "message")} moved so far …</p>`;
  const incomplete = progress.queues.filter((q) => q.left);
  return html`
    <div role="status"><${Status} tone=${incomplete.length ? "warn" : "good"} label=${`${counted(progress.messages, "message")} moved`}>
      ${incomplete.map((q) => html`${count(q.left)} not moved${q.name && html` to <${Name} of=${q.name} />`}: ${q.why}. `)}
    </${Status}></div>`;
}

/** @param {{ path: string, ready: number }} p */
export function MoveMessages({ path, ready }) {
  const [progress, report] = useState(/** @type {Progress} */ (null));
  return html`
    ${(ready > 0 || typeof progress === "number") && html`
      <${Action} title="Move messages" run=${(/** @type {FormData} */ form) => move(path, { to: text(form, "to") }, report)}>
        <p>This moves ${counted(ready, "ready message")} to the end of another queue in this vhost. No message is lost.</p>
        <${Field} title="Destination queue" name="to" />
      </${Action}>`}
    <${MoveResult} progress=${progress} />`;
}

/** Lists a queue's dead letters by original queue and reason.
 * @param {{ path: string }} p */
export function DeadLetters({ path }) {
  const [plan, setPlan] = useState(/** @type {api.Moved | null} */ (null));
  const [progress, report] = useState(/** @type {Progress} */ (null));
  const load = () => { send("POST", path + "/move?dry-run=true", { back: true }).then(setPlan, () => {}); };
  useEffect(load, [path]);
  const rows = plan?.queues.filter((q) => q.name) ?? [];
  if (!plan || (!rows.length && progress === null)) return null;
  /** @param {string} label @param {Partial<api.Move>} selection @param {number} n @param {any} destination */
  const sendBack = (label, selection, n, destination) => n > 0 && html`
    <${Action} title="Send back" label=${label} run=${() => move(path, { back: true, ...selection }, report)} onDone=${load}>
      <p>This returns ${counted(n, "dead letter")} to ${destination}, as originally published. Consumers there receive them again.</p>
    </${Action}>`;
  /** @type {import("./table.js").Column<api.MovedTo>[]} */
  const columns = [
    { title: "Original queue", cell: (q) => html`<${Name} of=${q.name} />${q.why && html`<small>${q.why}</small>`}` },
    { title: "Reason", long: true, cell: (q) => q.reason.replace("_", " ") },
    { title: "Messages", number: true, cell: (q) => count(q.messages + q.left) },
    { title: "", cell: (q) => sendBack("Send back", { from: q.name, reason: q.reason }, q.messages, html`<${Name} of=${q.name} />`) },
  ];
  return html`
    <${Section} title="Dead letters" id="dead-letters" aside=${html`<span class="actions end">${sendBack("Send all back", {}, plan.messages, "their original queues")}</span>`}>
      <${MoveResult} progress=${progress} />
      <${Table} caption="Dead letters by original queue" rows=${rows} id=${["name", "reason"]} columns=${columns} empty="No dead letters are left." />
      ${plan.more && html`<p class="quiet">The queue has more dead letters than are counted here.</p>`}
    </${Section}>`;
}
