// Buttons that change something, the dialogs that confirm them, and form fields.

import { html, useEffect, useId, useLayoutEffect, useRef, useState } from "./vendor.js";
import { errorOf, lookUp, now, RequestError } from "./http.js";
import { refresh } from "./live.js";
import { useViewer } from "./viewer.js";
import { Alert } from "./components.js";

/** @typedef {import("./components.js").Child} Child */
/** @typedef {(form: FormData) => Promise<unknown>} Submit */

/** @typedef {{ at: number, text: string, failed: boolean }} Outcome */

/** @typedef {object} Subject the object that a dialog edits or deletes
 * @property {string} path where it is read
 * @property {unknown} shown the object as the page has it
 * @property {(response: any) => unknown} [pick] finds it, if the path has more */

const outcomeEvent = "outcome", noticeMs = 5_000, settleMs = 1_500;

/** @param {string} text @param {boolean} failed */
const announce = (text, failed) => dispatchEvent(new CustomEvent(outcomeEvent, { detail: { at: now(), text, failed } }));

/** Returns the outcome of the last action since the component was mounted. */
export function useOutcome() {
  const [outcome, set] = useState(/** @type {Outcome | undefined} */ (undefined));
  useEffect(() => {
    const update = (/** @type {Event} */ e) => set(/** @type {CustomEvent} */ (e).detail);
    addEventListener(outcomeEvent, update);
    return () => removeEventListener(outcomeEvent, update);
  }, []);
  return outcome;
}

/** Shows the confirmation of the last action for a few seconds. */
export function Notice() {
  const outcome = useOutcome(), [expired, setExpired] = useState(outcome);
  useEffect(() => {
    const timer = setTimeout(() => setExpired(outcome), noticeMs);
    return () => clearTimeout(timer);
  }, [outcome]);
  return html`<p class="notice" role="status">${outcome !== expired && !outcome?.failed && outcome?.text}</p>`;
}

/** @param {unknown} error */
export const messageOf = (error) => errorOf(error).message;

/** Keeps the state of what a user has started. Every button and form that sends a request uses it.
 * @param {string} [initialError] */
export function useAttempt(initialError = "") {
  const [state, set] = useState({ busy: false, error: initialError });
  /** @param {() => Promise<unknown>} work */
  async function attempt(work) {
    set({ busy: true, error: "" });
    const error = await work().then(() => "", messageOf);
    set({ busy: false, error });
    return error;
  }
  return { ...state, attempt, forget: () => set((old) => ({ ...old, error: "" })) };
}

/** Throws unless an object is as a dialog has shown it. Otherwise the dialog would undo a change that its user has not seen.
 * @param {Subject} subject */
async function requireUnchanged({ path, shown, pick = (x) => x }) {
  const current = pick(await lookUp(path));
  if (JSON.stringify(current) === JSON.stringify(shown)) return;
  throw new RequestError(current === undefined ? "Nothing was done, because this has been deleted since you opened the dialog."
    : "Nothing was done, because this has been changed since you opened the dialog. Open it again to see the change.");
}

/** A button that runs an action. With children it first opens a dialog: they are its fields, or
 * say what will be lost. It is hidden where the cluster accepts no changes.
 * @param {object} p
 * @param {string} p.title of the dialog and of its submit button
 * @param {string} [p.label] of the button, if shorter than the title
 * @param {string} [p.submitLabel] if it differs from the title
 * @param {Submit} p.run
 * @param {Subject} [p.subject] the action is refused if this changes while the dialog is open
 * @param {string | ((result: any) => string)} [p.notice] shown on success
 * @param {(result: any) => void} [p.onDone]
 * @param {boolean} [p.danger] something is lost
 * @param {boolean} [p.onStandby] offered on a read-only cluster too
 * @param {Child} [p.children] */
export function Action({ title, label = title, submitLabel = title, run, subject, notice, onDone, danger, onStandby, children }) {
  const { readOnly } = useViewer();
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const [open, setOpen] = useState(false);
  const { busy, error, attempt, forget } = useAttempt();
  const opened = useRef(subject);
  if (!open) opened.current = subject;
  useLayoutEffect(() => dialog.current?.showModal(), [open]);
  /** @param {Event} e */
  async function submit(e) {
    e.preventDefault();
    const form = new FormData(e.currentTarget instanceof HTMLFormElement ? e.currentTarget : undefined);
    const failure = await attempt(async () => {
      if (opened.current) await requireUnchanged(opened.current);
      const result = await run(form);
      dialog.current?.close();
      announce((typeof notice === "function" ? notice(result) : notice) ?? "", false);
      onDone?.(result);
      refresh();
      setTimeout(refresh, settleMs); // a shovel takes a moment to start, a connection to close
    });
    if (failure) announce(`${title}: ${failure}`, true);
  }
  /** @param {boolean} to */
  function toggle(to) {
    if (error) refresh(); // a failure may mean that the page is out of date
    forget();
    setOpen(to);
  }
  if (readOnly && !onStandby && !open) return null;
  const alert = html`<${Alert} of=${error} />`;
  if (!children) return html`<button type="button" disabled=${busy} onClick=${submit}>${label}</button>${alert}`;
  return html`
    <button type="button" class=${danger ? "danger" : ""} onClick=${() => toggle(true)}>${label}</button>
    ${open ? html`
      <dialog ref=${dialog} aria-label=${title} onClose=${() => toggle(false)}>
        <form onSubmit=${submit}>
          <h2>${title}</h2>
          ${children}
          <footer>
            ${alert}
            <p class="actions">
              <button type="button" onClick=${() => dialog.current?.close()}>${busy ? "Close" : "Cancel"}</button>
              <button class=${danger ? "danger" : "primary"} disabled=${busy}>${busy ? "Working …" : submitLabel}</button>
            </p>
          </footer>
        </form>
      </dialog>` : alert}`;
}

/** Labels a control, which it renders with the attributes that connect the two.
 * @param {{ title: string, note?: Child, control: (attributes: object) => Child }} p */
function Labelled({ title, note, control }) {
  const id = useId();
  return html`
    <div class="field">
      <label for=${id}>${title}</label>
      ${control({ id, "aria-describedby": note ? id + "-note" : undefined })}
      ${note && html`<small id=${id + "-note"}>${note}</small>`}
    </div>`;
}

/** @param {{ title: string, name: string, value?: string, type?: string, optional?: boolean, rows?: number, note?: Child, suggestions?: string[] }} p */
export function Field({ title, name, value = "", type = "text", optional, rows, note, suggestions }) {
  const list = useId(), initial = useRef(value).current; // a refresh must not change an open form
  const common = { name, defaultValue: initial, required: !optional, spellcheck: false, autocapitalize: "none" };
  return html`<${Labelled} title=${title} note=${note} control=${(/** @type {object} */ attributes) => (rows
    ? html`<textarea ...${attributes} ...${common} rows=${rows} />`
    : html`<input ...${attributes} ...${common} type=${type} list=${suggestions && list} autocomplete=${type === "password" ? "new-password" : "off"} />
      ${suggestions && html`<datalist id=${list}>${suggestions.map((s) => html`<option key=${s} value=${s} />`)}</datalist>`}`)} />`;
}

/** @param {{ title: string, name: string, options: (string | string[])[], value?: string, note?: Child, onChange?: (value: string) => void }} p
 * options: values, or pairs of value and text */
export function Select({ title, name, options, value, note, onChange }) {
  const [chosen, setChosen] = useState(value);
  const pairs = options.map((o) => (Array.isArray(o) ? o : [o, o]));
  const current = pairs.find(([v]) => v === chosen) ?? pairs[0];
  const change = (/** @type {{ currentTarget: HTMLSelectElement }} */ e) => {
    setChosen(e.currentTarget.value);
    onChange?.(e.currentTarget.value);
  };
  return html`<${Labelled} title=${title} note=${note} control=${(/** @type {object} */ attributes) => html`
    <select ...${attributes} name=${name} value=${current?.[0]} onChange=${change}>
      ${pairs.map(([v, text]) => html`<option key=${v} value=${v}>${text}</option>`)}
    </select>`} />`;
}

/** Selects a vhost.
 * @param {{ value?: string, among?: string[] }} p among: by default all that the user can see */
export function VhostField({ value, among }) {
  const { vhosts } = useViewer();
  return html`<${Select} title="Vhost" name="vhost" options=${among ?? vhosts} value=${value ?? "/"} />`;
}

/** @param {{ title: string, name: string, value?: string, checked?: boolean, note?: string }} p */
export const Checkbox = ({ title, name, value = "on", checked, note }) => html`
  <label class="check"><input type="checkbox" name=${name} value=${value} defaultChecked=${checked} /><span>${title} ${note && html`<small>${note}</small>`}</span></label>`;

/** Returns the text of a form's field.
 * @param {FormData} form @param {string} name */
export const text = (form, name) => String(form.get(name) ?? "");

/** Throws unless the user has typed the expected name into the field "confirm".
 * @param {FormData} form @param {string} name */
export function requireTypedName(form, name) {
  if (text(form, "confirm") !== name) throw new RequestError(`The name does not match. Type ${name} to confirm.`);
}
