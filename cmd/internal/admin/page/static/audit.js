// The audit log.

import { html } from "./vendor.js";
import { nodeName, time } from "./format.js";
import { useLive } from "./live.js";
import { setQuery } from "./router.js";
import { Dotted, LoadError, Name } from "./components.js";
import { Table } from "./table.js";

/** @type {import("./table.js").Column<api.AuditLine>[]} */
const columns = [
  { title: "Event", cell: (l) => html`
    ${l.event.replaceAll("_", " ")}${l.user && html` <${Name} of=${l.user} />`}
    <small><${Dotted} list=${[l.outcome !== "done" && l.outcome, l.vhost && html`vhost <${Name} of=${l.vhost} />`, l.text && html`<${Name} of=${l.text} />`]} /></small>` },
  { title: "User", long: true, cell: (l) => html`
    <${Name} of=${l.by || l.user || ""} none="–" />
    <small><${Dotted} list=${[l.principal && html`<${Name} of=${l.principal} />`, l.peer]} /></small>` },
  { title: "Time", number: true, cell: (l) => html`${time(Date.parse(l.time))}<small>${l.site} ${nodeName(l.node)}</small>` },
];

/** @param {{ route: import("./router.js").Route }} p */
export function Audit({ route }) {
  const all = route.query.get("all") === "yes";
  /** @type {import("./live.js").Live<api.AuditLine[]>} */
  const live = useLive(`audit?count=200&changes=${!all}`);
  if (live.error) return html`<${LoadError} error=${live.error} subject="the audit log" />`;
  return html`
    <label class="check"><input type="checkbox" checked=${all} onChange=${() => setQuery({ all: all ? "" : "yes" })} />Include logins and denied requests</label>
    <${Table} caption="Audit log, newest first" rows=${live.data} id=${["time", "node", "event", "text"]} query=${live.path} columns=${columns} empty="The audit log is empty." />`;
}
