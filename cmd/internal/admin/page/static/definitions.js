// Exports definitions, and imports them after a preview.

import { html, useState } from "./vendor.js";
import { count, counted } from "./format.js";
import { send } from "./http.js";
import { useViewer } from "./viewer.js";
import { Name, Section, Status } from "./components.js";
import { Table } from "./table.js";
import { Action, messageOf } from "./actions.js";

/** @typedef {api.Defined & { change: string, index: number }} Change */

const changesShownMax = 500;

/** @type {import("./table.js").Column<Change>[]} */
const columns = [
  { title: "Name", cell: (x) => html`<${Name} of=${x.name} />${x.vhost && html`<small>in vhost <${Name} of=${x.vhost} /></small>`}` },
  { title: "Kind", long: true, cell: (x) => x.kind },
  { title: "Change", cell: (x) => x.change },
];

export function Definitions() {
  const { readOnly } = useViewer();
  const [file, setFile] = useState(/** @type {{ body?: unknown, preview?: api.ImportPreview, error?: string }} */ ({}));
  /** @param {{ currentTarget: HTMLInputElement }} e */
  async function preview(e) {
    const chosen = e.currentTarget.files?.[0];
    if (!chosen) return setFile({});
    try {
      const body = JSON.parse(await chosen.text());
      return setFile({ body, preview: await send("POST", "definitions?dry-run=true", body) });
    } catch (x) {
      return setFile({ error: x instanceof SyntaxError ? `This file is not valid JSON: ${x.message}` : messageOf(x) });
    }
  }
  return html`
    <${Section} title="Export" id="export">
      <p>Download <a href="api/definitions" download="definitions.json">definitions.json</a>. It has the users with their password hashes,
        ${" "}vhosts, permissions, policies, queues, exchanges and bindings, but no messages.</p>
    </${Section}>
    ${!readOnly && html`
      <${Section} title="Import" id="import">
        <label class="choice">Definitions file from Understudy or RabbitMQ<input type="file" accept=".json,application/json" onChange=${preview} /></label>
        ${file.error && html`<p class="error" role="alert">${file.error}</p>`}
        ${file.preview && html`<${Preview} preview=${file.preview} body=${file.body} onDone=${() => setFile({})} />`}
      </${Section}>`}`;
}

/** @param {{ preview: api.ImportPreview, body: unknown, onDone: () => void }} p */
function Preview({ preview: p, body, onDone }) {
  const rows = [...p.made.map((x) => ({ ...x, change: "create" })), ...p.changed.map((x) => ({ ...x, change: "update" }))].map((x, index) => ({ ...x, index }));
  const summary = `creates ${counted(p.made.length, "object")} and updates ${count(p.changed.length)}`;
  return html`
    <${Status} tone=${p.changed.length ? "warn" : undefined} label="Preview">The import ${summary}; ${count(p.left)} ${p.left === 1 ? "is" : "are"} unchanged.</${Status}>
    ${p.left_out?.map((reason) => html`<${Status} tone="warn" label="Skipped">${reason}</${Status}>`)}
    ${rows.length > 0 && html`
      <div class="actions">
        <${Action} title="Import definitions" run=${() => send("POST", "definitions", body)} onDone=${onDone} notice="Definitions imported.">
          <p>This ${summary}. Nothing is deleted.</p>
        </${Action}>
      </div>
      <${Table} caption="Changes" rows=${rows.slice(0, changesShownMax)} id=${["index"]} columns=${columns} />`}`;
}
