// The migrations from RabbitMQ: where each queue's messages and consumers are, and the work that remains.

import { html } from "./vendor.js";
import { count } from "./format.js";
import { useLive } from "./live.js";
import { useViewer } from "./viewer.js";
import { Badge, Name, Section } from "./components.js";
import { Table } from "./table.js";
import { BridgeState } from "./bridges.js";

/** @type {Record<string, string>} */
const modes = {
  try: "Trial with copies from", tried: "Ended trial of", move: "Forwarding to and from",
  finish: "Emptying", return: "Returning to", stop: "Disconnecting from",
};

/** @type {Record<string, string>} */
const directions = { here: "to this cluster", there: "to RabbitMQ" };

/** @param {number} ready @param {number} consumers */
const half = (ready, consumers) => html`${count(ready)} ready<small>${count(consumers)} ${consumers === 1 ? "consumer" : "consumers"}</small>`;

/** @type {import("./table.js").Column<api.MigratingQueue>[]} */
const columns = [
  { title: "Queue", long: true, cell: (q) => html`<b><${Name} of=${q.name} /></b>` },
  { title: "At RabbitMQ", number: true, cell: (q) => half(q.ready_there, q.consumers_there) },
  { title: "Here", number: true, cell: (q) => half(q.ready_here, q.consumers_here) },
  { title: "Forwarding", long: true, cell: (q) => html`
    ${q.stranded > 0 ? html`<${Badge} tone="warn">${count(q.stranded)} stranded</${Badge}>` : directions[q.towards ?? ""]}
    ${q.obstacle && html`<small><${Name} of=${q.obstacle} /></small>`}` },
];

/** @param {{ title: string, lines: string[] }} p */
const Lines = ({ title, lines }) => lines.length > 0 && html`
  <h3>${title}</h3><ul>${lines.map((line) => html`<li><${Name} of=${line} /></li>`)}</ul>`;

export function Migration() {
  const { monitor } = useViewer();
  /** @type {import("./live.js").Live<api.Migration[]>} */
  const live = useLive(monitor ? "migrations" : null);
  if (!live.data?.length) {
    const empty = monitor
      ? html`No migration runs. Copy RabbitMQ's traffic with <code>understudy migrate try</code>, or begin with <code>understudy migrate start</code>.`
      : "Only users with the tag monitoring or administrator see migrations.";
    return html`<${Table} caption="Migrations" rows=${monitor ? live.data : []} id=${["name"]} columns=${columns} empty=${empty} />`;
  }
  return live.data.map((m, i) => html`
    <${Section} key=${m.vhost} title=${html`Vhost <${Name} of=${m.vhost} />`} id=${`migration-${i}`}>
      <p>
        ${modes[m.mode]} <${Name} of=${m.from} />. Messages: ${count(m.moved_here)} to this cluster, ${count(m.moved_there)} to RabbitMQ.
        ${" "}<${BridgeState} state=${m.state} reason=${m.reason} />
      </p>
      <${Table} caption=${`Queues of ${m.vhost}`} rows=${m.queues} id=${["name"]} columns=${columns} empty="No queue has messages or consumers." />
      ${m.queues_unlisted > 0 && html`<p>${count(m.queues_unlisted)} more queues are not listed.</p>`}
      <${Lines} title="Blockers" lines=${m.blockers} />
      <${Lines} title="Not carried" lines=${[...m.not_carried, ...m.notes]} />
      <${Lines} title="Different definitions" lines=${m.differences.filter((line) => !m.stuck.includes(line))} />
      <${Lines} title=${["return", "tried"].includes(m.mode) ? "Remaining here" : "Remaining at RabbitMQ"} lines=${[...m.stuck, ...m.remaining]} />
    </${Section}>`);
}
