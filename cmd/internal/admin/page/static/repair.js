// Removes, moves, cancels and releases single messages. A dialog shows a dry run, and then acts on exactly its messages.

import { html, useLayoutEffect, useRef, useState } from "./vendor.js";
import { count, counted } from "./format.js";
import { apiPath, RequestError, send, tryOut } from "./http.js";
import { useLive } from "./live.js";
import { href } from "./router.js";
import { Alert, Name, Section } from "./components.js";
import { Action, Field, messageOf, Select, text } from "./actions.js";
import { KeptInHistory } from "./kept.js";

const handlesMax = 1000, shownMax = 5;

export const conditions = [["id", "Message id"], ["correlation_id", "Correlation id"], ["header", "Header (NAME=VALUE)"], ["routing_key", "Routing key"]];

/** @typedef {"remove" | "move" | "cancel" | "release"} Verb */
/** @typedef {api.RepairedMessage[]} Rows */

const verbs = {
  remove: { label: "Remove", past: "removed", route: "queued-messages", effect: "from the queue, without dead-lettering. The other messages keep their order." },
  move: { label: "Move", past: "moved", route: "queued-messages", effect: "to the end of another queue in this vhost. The other messages keep their order." },
  cancel: { label: "Cancel", past: "cancelled", route: "delayed-messages", effect: "before delivery. A cancelled message is deleted." },
  release: { label: "Release", past: "released", route: "delayed-messages", effect: "now, before the delay ends. This cannot be undone." },
};

/** @param {api.RepairedMessage} m */
const isDone = (m) => m.outcome === "done";

/** Sends an action's requests until its search has ended or proceed returns false, and adds the messages to rows, by handle.
 * @param {string} vhost @param {Verb} verb @param {api.MessageSelection} selection @param {boolean} dry
 * @param {Map<string, api.RepairedMessage>} rows @param {() => boolean} [proceed] */
async function request(vhost, verb, selection, dry, rows, proceed = () => true) {
  /** @type {api.Repaired | undefined} */
  let part;
  do {
    part = await (dry ? tryOut : send)("POST", `${apiPath(verbs[verb].route, vhost, verb)}?dry-run=${dry}`, { ...selection, after: part?.next });
    for (const m of part?.messages ?? []) rows.set(m.handle, m);
    if (part?.error) throw new RequestError(part.error);
  } while (part?.next && proceed());
}

/** Acts on the planned messages, and throws unless all of them are done. A second try skips those in done.
 * @param {string} vhost @param {Verb} verb @param {api.MessageSelection} place @param {Rows} plan @param {Set<string>} done */
async function act(vhost, verb, place, plan, done) {
  const handles = plan.map((m) => m.handle).filter((handle) => !done.has(handle));
  /** @type {Map<string, api.RepairedMessage>} */
  const rows = new Map();
  let failure = "";
  try {
    for (let at = 0; at < handles.length; at += handlesMax) await request(vhost, verb, { ...place, handles: handles.slice(at, at + handlesMax) }, false, rows);
  } catch (x) {
    failure = messageOf(x);
  }
  for (const m of rows.values()) if (isDone(m)) done.add(m.handle);
  const other = [...rows.values()].find((m) => !isDone(m));
  if (done.size === plan.length && !failure) return;
  const unknown = other?.outcome === "unknown" ? " Others may have been." : "";
  throw new RequestError(`${count(done.size)} of ${counted(plan.length, "message")} ${verbs[verb].past}.${unknown} Reason: ${failure || other?.why}`);
}

/** A button for an action on the selected messages.
 * @param {{ vhost: string, verb: Verb, selection: api.MessageSelection, label?: string }} p */
export function Repair({ vhost, verb, selection, label = verbs[verb].label }) {
  const state = useRef({ plan: /** @type {Rows | null} */ (null), done: new Set() });
  const loses = verb === "remove" || verb === "cancel";
  /** @type {import("./actions.js").Submit} */
  const run = async (form) => {
    const { plan, done } = state.current;
    if (!plan) throw new RequestError("Nothing was changed, because no messages are listed above.");
    await act(vhost, verb, { queue: selection.queue, exchange: selection.exchange, to: text(form, "to") }, plan, done);
  };
  const onPlan = (/** @type {Rows | null} */ plan) => { state.current = { plan, done: new Set() }; };
  return html`
    <${Action} title=${`${verbs[verb].label} messages`} label=${label} submitLabel=${verb === "cancel" ? "Delete messages" : undefined}
      danger=${loses} run=${run} notice=${`Messages ${verbs[verb].past}.`}>
      <${Plan} vhost=${vhost} verb=${verb} selection=${selection} onPlan=${onPlan} />
      ${verb === "move" && html`<${Field} title="Destination queue" name="to" />`}
      ${loses && html`<${KeptInHistory} />`}
    </${Action}>`;
}

/** Shows the dry run of an action. A move has no destination yet, and selects like a removal.
 * @param {{ vhost: string, verb: Verb, selection: api.MessageSelection, onPlan: (plan: Rows | null) => void }} p */
function Plan({ vhost, verb, selection, onPlan }) {
  /** @param {AbortSignal} signal @returns {Promise<Rows>} */
  async function load(signal) {
    const rows = new Map();
    await request(vhost, verb === "move" ? "remove" : verb, selection, true, rows, () => !signal.aborted);
    return [...rows.values()];
  }
  const { data: plan, error, failed } = useLive("plan", { load, once: true }); // of the selection when the dialog opened
  useLayoutEffect(() => onPlan(plan ?? null), [plan]);
  if (error || failed) return html`<${Alert} of=${failed ?? error?.message} />`;
  if (!plan) return html`<p role="status">Searching for the messages …</p>`;
  const left = plan.filter((m) => !isDone(m)), listed = [...left, ...plan.filter(isDone)].slice(0, shownMax);
  return html`
    <p role="status">
      This ${verb}s ${counted(plan.length - left.length, "message")} ${verbs[verb].effect}
      ${left.length > 0 && ` It leaves ${counted(left.length, "selected message")}.`}
    </p>
    <ul class="pairs">
      ${listed.map((m) => html`<li key=${m.handle}><${Name} of=${m.id || m.handle} />${m.why && html`<small>Not ${verbs[verb].past}: <${Name} of=${m.why} /></small>`}</li>`)}
      ${plan.length > shownMax && html`<li>and ${count(plan.length - shownMax)} more</li>`}
    </ul>`;
}

/** The buttons for one message, which is in a queue or else at a delayed exchange.
 * @param {{ vhost: string, queue?: string, handle: string, delayed?: boolean }} p */
export const MessageActions = ({ vhost, queue, handle, delayed = !queue }) => html`
  <span class="actions">
    ${(delayed ? ["release", "cancel"] : ["move", "remove"]).map((verb) => html`
      <${Repair} key=${verb} vhost=${vhost} verb=${verb} selection=${{ queue, handles: [handle] }} />`)}
  </span>`;

/** Selects messages of a queue by their content.
 * @param {{ vhost: string, queue: string }} p */
export function ChooseMessages({ vhost, queue }) {
  const [by, setBy] = useState("id");
  const [value, setValue] = useState("");
  const selection = { queue, [by]: value };
  return html`
    <${Section} title="Single messages" id="single" aside=${html`<a href=${href(["delayed", vhost], { queue })}>Delayed retries</a>`}>
      <form class="find" onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}
        onInput=${(/** @type {{ currentTarget: HTMLFormElement }} */ e) => setValue(text(new FormData(e.currentTarget), "value"))}>
        <${Select} title="Select by" name="by" options=${conditions} onChange=${setBy} />
        <${Field} title="Value" name="value" optional />
      </form>
      <div class="actions">
        ${value === "" ? html`<span class="quiet">Enter a value to remove or move the matching messages.</span>` : html`
          <${Repair} vhost=${vhost} verb="move" label="Move matches" selection=${selection} />
          <${Repair} vhost=${vhost} verb="remove" label="Remove matches" selection=${selection} />`}
      </div>
    </${Section}>`;
}
