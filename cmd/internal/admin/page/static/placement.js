// Where the Raft groups' replicas and leaders are, and the moves in progress.

import { html } from "./vendor.js";
import { count, counted } from "./format.js";
import { Badge, Elapsed, Name, Section } from "./components.js";
import { Table } from "./table.js";

/** @type {Record<string, string>} */
const promises = {
  durable: "A confirmed message is on the disks of a majority.",
  confirmed: "A confirmed message is on the disks of a majority. Deliveries may repeat after a loss of power.",
  memory: "A confirmed message is written by a majority, and on disk within 100 ms.",
  single: "A confirmed message is on one node's disk.",
};

/** Shows a durability class, and marks those that promise less than the default.
 * @param {{ of: string }} p */
export const Durability = ({ of }) => html`<span title=${promises[of]}>${of === "durable" || !of ? of : html`<${Badge} tone="warn">${of}</${Badge}>`}</span>`;

/** Lists a few groups by number, and counts many.
 * @param {number[] | undefined} ids */
export const groupList = (ids = []) => (ids.length > 8 ? counted(ids.length, "group") : ids.join(", ") || "none");

/** @param {api.ReplicaMove} m */
function describe(m) {
  if (m.kind === "add") return `Add node ${m.to}`;
  if (m.kind === "remove") return `Remove node ${m.from}`;
  return `${m.kind === "leader" ? "Leader" : "Replica"} from node ${m.from} to node ${m.to}`;
}

/** @type {import("./table.js").Column<api.ReplicaMove>[]} */
const moveColumns = [
  { title: "Group", slim: true, cell: (m) => m.group },
  { title: "Move", long: true, cell: (m) => html`${describe(m)}<small>${m.reason}</small>` },
  { title: "Step", cell: (m) => m.step },
  { title: "Running for", number: true, minor: true, cell: (m) => m.since && html`<${Elapsed} since=${m.since} />` },
];

/** @param {{ groups?: api.Group[] }} p */
export function Moves({ groups = [] }) {
  const moves = groups.flatMap((g) => g.move ?? []);
  return moves.length > 0 && html`
    <${Section} title="Moves in progress" id="moves">
      <${Table} caption="Moves in progress" rows=${moves} id=${["group"]} columns=${moveColumns} />
    </${Section}>`;
}

/** @param {api.Group} g */
function leader(g) {
  if (g.error) return html`<${Badge} tone="bad">stopped</${Badge}><small>${g.error}</small>`;
  return g.leader ? `Node ${g.leader}` : html`<${Badge} tone="bad">none</${Badge}>`;
}

/** @param {{ groups?: api.Group[], nodes?: api.NodeStatus[] }} p */
export function Groups({ groups, nodes = [] }) {
  const zoneOf = new Map(nodes.map((n) => [n.id, n.zone]));
  const withZone = (/** @type {number} */ id) => (zoneOf.get(id) ? `${id} (${zoneOf.get(id)})` : id);
  /** @type {import("./table.js").Column<api.Group>[]} */
  const columns = [
    { title: "Group", slim: true, cell: (g) => g.group },
    { title: "Leader", cell: leader },
    { title: "Voters", long: true, cell: (g) => html`${g.voters.map(withZone).join(", ") || "unknown"}
      ${g.group > 0 && g.learners.length > 0 && html`<small>learners: ${g.learners.map(withZone).join(", ")}</small>`}` },
    { title: "Rule", minor: true, cell: (g) => g.rule && html`<${Name} of=${g.rule} /><small><${Durability} of=${g.class} /></small>` },
    { title: "Applied index", number: true, minor: true, cell: (g) => count(g.applied) },
    { title: "Log entries", number: true, minor: true, cell: (g) => (g.role === "remote" ? html`<span class="quiet">no replica here</span>` : count(g.last_index - g.first_index + 1)) },
  ];
  return html`
    <${Section} title="Raft groups" id="groups" aside=${html`<span class="quiet">Group 0 holds the users. Each vhost is in one of the others.</span>`}>
      <${Table} caption="Raft groups" rows=${groups} id=${["group"]} columns=${columns} />
    </${Section}>`;
}
