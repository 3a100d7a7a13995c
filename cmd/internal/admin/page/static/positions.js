// A stream's positions.

import { html } from "./vendor.js";
import { count } from "./format.js";
import { apiPath, send } from "./http.js";
import { useLive } from "./live.js";
import { LoadError, Name, Section } from "./components.js";
import { Table } from "./table.js";
import { Action, Field, text } from "./actions.js";

/** @param {string} to */
const target = (to) => (/^\d+$/.test(to) ? { offset: Number(to) } : { time: to });

/** @param {{ path: string, editable: boolean }} p */
export function Positions({ path, editable }) {
  /** @type {import("./live.js").Live<api.Position[]>} */
  const live = useLive(`${path}/positions`);
  /** @type {import("./table.js").Column<api.Position>[]} */
  const columns = [
    { title: "Name", cell: (p) => html`<${Name} of=${p.name} />` },
    { title: "Offset", number: true, cell: (p) => count(p.offset) },
    { title: "Lag", number: true, cell: (p) => count(p.lag) },
    { title: "Readers", number: true, cell: (p) => count(p.readers) },
    { title: "", cell: (p) => editable && html`
      <${Action} title="Move" run=${(/** @type {FormData} */ form) => send("PUT", `${path}/positions/${apiPath(p.name)}`, target(text(form, "to")))}>
        <${Field} title="Offset or time" name="to" value=${new Date().toISOString()} />
      </${Action}>
      <${Action} title="Delete" danger run=${() => send("DELETE", `${path}/positions/${apiPath(p.name)}`)}>
        <p>Its next reader may skip messages.</p>
      </${Action}>` },
  ];
  return html`
    <${Section} title="Positions" id="positions">
      ${live.error ? html`<${LoadError} error=${live.error} subject="this list" />` : html`
        <${Table} caption="Positions" rows=${live.data} columns=${columns} id=${(/** @type {api.Position} */ p) => p.name} empty="None." />`}
    </${Section}>`;
}
