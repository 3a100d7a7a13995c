// Moves or purges a queue's messages, and sends dead letters back. A dialog shows a dry run, and then acts on exactly its messages.

import { html, useState } from "./vendor.js";
import { count, counted } from "./format.js";
import { isTransient, RequestError, send, tryOut } from "./http.js";
import { useLive } from "./live.js";
import { Alert, Name, Section, Status } from "./components.js";
import { Table } from "./table.js";
import { Action, Field, text } from "./actions.js";
import { KeptInHistory } from "./kept.js";

/** @typedef {Partial<api.Move>} Selection */
/** @typedef {(progress: api.Moved) => void} Report gets the result so far, which has more set until it is complete */

const retryForMs = 60_000; // a move is safe to repeat, and another node may take the request

/** Repeats a move until none of the messages that its dialog has shown are left.
 * @param {string} path of the queue @param {Selection} selection @param {FormData} form @param {Report} report */
async function move(path, selection, form, report) {
  const preview = text(form, "preview");
  if (!preview) throw new RequestError("Nothing was changed, because no messages are counted above.");
  let total = 0, failingSince = 0;
  for (;;) {
    try {
      /** @type {api.Moved} */
      const result = await send("POST", path + "/move", { ...selection, preview });
      total = Math.max(result.total, total + result.messages); // the node keeps no total until an upgrade is finalized
      report({ ...result, total });
      if (!result.more) return;
      failingSince = 0;
    } catch (error) {
      failingSince ||= Date.now();
      if (!isTransient(error) || Date.now() - failingSince > retryForMs) throw error;
      await new Promise((resolve) => setTimeout(resolve, 1_000));
    }
  }
}

/** Shows the dry run of an action, and gives its form the field "preview".
 * @param {{ path: string, selection: Selection, verb: string, noun?: string, effect: string }} p */
function Preview({ path, selection, verb, noun = "message", effect }) {
  /** @type {import("./live.js").Live<api.Moved>} */
  const { data: plan, error, failed } = useLive(path + JSON.stringify(selection), {
    once: true, load: () => tryOut("POST", path + "/move?dry-run=true", selection),
  });
  if (error || failed) return html`<${Alert} of=${failed ?? error?.message} />`;
  if (!plan) return html`<p role="status">Counting the messages …</p>`;
  return html`
    <input type="hidden" name="preview" value=${plan.preview} />
    <p role="status">This ${verb} ${plan.more && "at least "}${counted(plan.messages, noun)} ${effect} Messages that arrive from now on stay.</p>
    ${plan.more && html`<p>The queue is too long to count. The matching messages behind these are included.</p>`}
    <ul class="pairs">
      ${plan.queues.filter((q) => q.name).map((q) => html`
        <li>${count(q.messages)} to <${Name} of=${q.name} />${q.left > 0 && html`<small>${count(q.left)} not moved: ${q.why}</small>`}</li>`)}
    </ul>`;
}

/** @param {{ progress: api.Moved | undefined, past?: string }} p */
function MoveResult({ progress, past = "moved" }) {
  if (!progress) return null;
  const label = `${counted(progress.total, "message")} ${past}`, incomplete = progress.queues.filter((q) => q.left);
  if (progress.more) return html`<p role="status">${label} so far …</p>`;
  return html`
    <div role="status"><${Status} tone=${incomplete.length ? "warn" : "good"} label=${label}>
      ${incomplete.map((q) => html`${count(q.left)} not moved${q.name && html` to <${Name} of=${q.name} />`}: ${q.why}. `)}
    </${Status}></div>`;
}

const useProgress = () => useState(/** @type {api.Moved | undefined} */ (undefined));

/** The preview has no destination yet, and selects like a purge.
 * @param {{ path: string, offered: boolean }} p */
export function MoveMessages({ path, offered }) {
  const [progress, report] = useProgress();
  return html`
    ${(offered || progress?.more) && html`
      <${Action} title="Move messages" run=${(/** @type {FormData} */ form) => move(path, { to: text(form, "to") }, form, report)}>
        <${Preview} path=${path} selection=${{ purge: true }} verb="moves" effect="to the end of another queue in this vhost." />
        <${Field} title="Destination queue" name="to" />
      </${Action}>`}
    <${MoveResult} progress=${progress} />`;
}

/** @param {{ path: string, offered: boolean }} p */
export function Purge({ path, offered }) {
  const [progress, report] = useProgress();
  return html`
    ${(offered || progress?.more) && html`
      <${Action} title="Purge queue" label="Purge" danger run=${(/** @type {FormData} */ form) => move(path, { purge: true }, form, report)} notice="Queue purged.">
        <${Preview} path=${path} selection=${{ purge: true }} verb="deletes" effect="from this queue. Unacked and delayed messages stay." />
        <${KeptInHistory} />
      </${Action}>`}
    <${MoveResult} progress=${progress} past="deleted" />`;
}

/** Lists a queue's dead letters by the queue that gave them up, and by the reason.
 * @param {{ path: string }} p */
export function DeadLetters({ path }) {
  /** @type {import("./live.js").Live<api.Moved>} */
  const { data: list } = useLive(path + "/dead-letters");
  const [progress, report] = useProgress();
  const rows = list?.queues.filter((q) => q.name) ?? [];
  if (!list || (!rows.length && !progress)) return null;
  /** @param {string} label @param {Selection} selection @param {number} n */
  const sendBack = (label, selection, n) => n > 0 && html`
    <${Action} title="Send back" label=${label} run=${(/** @type {FormData} */ form) => move(path, selection, form, report)}>
      <${Preview} path=${path} selection=${selection} verb="returns" noun="dead letter" effect="to these queues, whose consumers receive them again." />
    </${Action}>`;
  /** @type {import("./table.js").Column<api.MovedTo>[]} */
  const columns = [
    { title: "Given up by", cell: (q) => html`<${Name} of=${q.name} />${q.why && html`<small>${q.why}</small>`}` },
    { title: "Reason", long: true, cell: (q) => q.reason.replace("_", " ") },
    { title: "Messages", number: true, cell: (q) => count(q.messages + q.left) },
    { title: "", cell: (q) => sendBack("Send back", { back: true, from: q.name, reason: q.reason }, q.messages) },
  ];
  return html`
    <${Section} title="Dead letters" id="dead-letters" aside=${html`<span class="actions end">${sendBack("Send all back", { back: true }, list.messages)}</span>`}>
      <${MoveResult} progress=${progress} />
      <${Table} caption="Dead letters by the queue that gave them up" rows=${rows} id=${["name", "reason"]} columns=${columns} empty="No dead letters are left." />
      ${list.more && html`<p class="quiet">The queue has more messages than are counted here.</p>`}
    </${Section}>`;
}
