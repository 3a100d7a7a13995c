// Exports definitions, and imports them after a preview.

import { html, useState } from "./vendor.js";
import { count, counted } from "./format.js";
import { RequestError, send, tryOut } from "./http.js";
import { useLive } from "./live.js";
import { useViewer } from "./viewer.js";
import { Alert, Name, Section, Status } from "./components.js";
import { Table } from "./table.js";
import { Action } from "./actions.js";

/** @typedef {api.Defined & { change: string, index: number }} Change */

const changesShownMax = 500;

/** @type {import("./table.js").Column<Change>[]} */
const columns = [
  { title: "Name", cell: (x) => html`<${Name} of=${x.name} />${x.vhost && html`<small>in vhost <${Name} of=${x.vhost} /></small>`}` },
  { title: "Kind", long: true, cell: (x) => x.kind },
  { title: "Change", long: true, cell: (x) => x.change + (x.ends_logins ? " password or tags" : "") },
];

export function Definitions() {
  const { readOnly } = useViewer();
  const [{ file, choice }, set] = useState(/** @type {{ file?: Blob, choice: number }} */ ({ choice: 0 }));
  const preview = (/** @type {Blob=} */ file) => set((old) => ({ file, choice: old.choice + 1 }));
  /** Copies the file, so that the import sends the bytes that were previewed.
   * @param {{ currentTarget: HTMLInputElement }} e */
  async function choose(e) {
    const chosen = e.currentTarget.files?.[0];
    preview(chosen && new Blob([await chosen.arrayBuffer()]));
  }
  /** Lets the user choose a corrected file again, which would otherwise cause no event.
   * @param {{ currentTarget: HTMLInputElement }} e */
  function forgetFile(e) {
    e.currentTarget.value = "";
    preview(undefined);
  }
  return html`
    <${Section} title="Export" id="export">
      <p>Download <a href="api/definitions" download="definitions.json">definitions.json</a>. It has the users with their password hashes,
        ${" "}vhosts, permissions, policies, queues, exchanges and bindings, but no messages.</p>
    </${Section}>
    ${!readOnly && html`
      <${Section} title="Import" id="import">
        <label class="choice">Definitions file from Understudy or RabbitMQ
          <input type="file" accept=".json,application/json" onClick=${forgetFile} onChange=${choose} /></label>
        ${file && html`<${Preview} file=${file} key=${choice} onDone=${() => preview(undefined)} />`}
      </${Section}>`}`;
}

/** @param {api.Imported | undefined} result */
const outcomeOf = (result) => "Definitions imported." + (result?.left_out.length ? ` Skipped: ${result.left_out.join("; ")}` : "");

/** @param {{ file: Blob, onDone: () => void }} p */
function Preview({ file, onDone }) {
  const viewer = useViewer(), [round, setRound] = useState(0);
  /** @returns {Promise<api.ImportPreview>} */
  const load = () => tryOut("POST", "definitions?dry-run=true", file);
  const { data: p, error, failed } = useLive(`preview ${round}`, { load, once: true });
  if (!p) return error || failed ? html`<${Alert} of=${failed ?? error?.message} />` : html`<p role="status">Checking the file …</p>`;
  async function run() {
    if (JSON.stringify(await load()) === JSON.stringify(p)) return send("POST", "definitions", file);
    setRound(round + 1);
    throw new RequestError("Nothing was imported, because the cluster has changed since the preview. Check the new preview.");
  }
  const rows = [...p.made.map((x) => ({ ...x, change: "create" })), ...p.changed.map((x) => ({ ...x, change: "update" }))].map((x, index) => ({ ...x, index }));
  const summary = `creates ${counted(p.made.length, "object")} and updates ${count(p.changed.length)}`;
  return html`
    <${Status} tone=${p.changed.length ? "warn" : undefined} label="Preview">The import ${summary}; ${count(p.left)} ${p.left === 1 ? "is" : "are"} unchanged.</${Status}>
    ${p.left_out?.map((reason) => html`<${Status} tone="warn" label="Skipped">${reason}</${Status}>`)}
    ${rows.length > 0 && html`
      <div class="actions">
        <${Action} title="Import definitions" run=${run} onDone=${onDone} notice=${outcomeOf}>
          <p>This ${summary}. Nothing is deleted.</p>
          ${p.changed.some((x) => x.ends_logins && x.name === viewer.name) && html`
            <${Status} tone="warn" label="This ends your login">
              The file replaces the password or the tags of <${Name} of=${viewer.name} />. Make sure that you know the password of an administrator in the file.
            </${Status}>`}
        </${Action}>
      </div>
      <${Table} caption="Changes" rows=${rows.slice(0, changesShownMax)} id=${["index"]} columns=${columns} />`}`;
}
