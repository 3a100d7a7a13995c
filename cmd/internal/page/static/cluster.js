import { html } from "./vendor.js";
import { bytes, count, counted, duration, listed, time } from "./format.js";
import { useLive } from "./live.js";
import { Report, TakeOver } from "./takeover.js";
import { Amount, Mark, Name, Refused, Section, Table } from "./parts.js";

const silentSeconds = 10; // a standby asks several times a second

/** The nodes, their versions and groups, and the standby: of this cluster, or this cluster as one.
 * @param {{ admin: boolean }} p */
export function Cluster({ admin }) {
  /** @type {import("./live.js").Live<api.Cluster>} */
  const cluster = useLive("cluster");
  /** @type {import("./live.js").Live<api.Upgrade>} */
  const upgrade = useLive("upgrade");
  /** @type {import("./live.js").Live<api.Link>} */
  const link = useLive("link");
  if (cluster.refusal) return html`<h1 tabindex="-1">Cluster</h1><${Refused} refusal=${cluster.refusal} what="The cluster" />`;
  const standby = link.data?.role === "standby";
  return html`
    <h1 tabindex="-1">Cluster</h1>
    ${standby && html`<${Standby} link=${link.data} />`}
    ${link.data && (standby || link.data.role === "promoted") && html`<${TakeOver} key="takeover" admin=${admin} />`}
    ${link.data?.role === "promoted" && html`<${Report} />`}
    <${Members} cluster=${cluster.data} upgrade=${upgrade.data} />
    <${Groups} />
    ${link.data && !standby && html`<${Source} link=${link.data} />`}`;
}

/** @typedef {{ member: api.Member, reads?: api.Reads }} MemberRow */

/** @param {{ cluster?: api.Cluster, upgrade?: api.Upgrade }} p */
function Members({ cluster, upgrade }) {
  const rows = cluster?.members.map((member, i) => ({ member, reads: upgrade?.readers[i] })); // the nodes come first there, in the same order
  const old = (/** @type {MemberRow} */ r) => upgrade && r.reads && r.reads.level < upgrade.next;
  return html`
    <${Section} title="Nodes" id="members">
      ${cluster && html`<${Endures} members=${cluster.members} />`}
      ${upgrade && html`<${Upgrading} of=${upgrade} />`}
      <${Table} caption="Nodes" rows=${rows} id=${(/** @type {MemberRow} */ r) => String(r.member.id)}
        columns=${[
          { title: "Node", cell: (/** @type {MemberRow} */ r) => html`Node ${r.member.id}<small>${r.member.address}${r.member.id === cluster?.node ? ", the one that answers you" : ""}</small>` },
          { title: "State", cell: (/** @type {MemberRow} */ r) => html`
            ${r.member.running ? html`<${Mark} tone="good">runs</${Mark}>` : html`<${Mark} tone="bad">silent</${Mark}>`}
            ${r.member.alarms.map((a) => html` <${Mark} tone="bad">short of ${a}</${Mark}>`)}
            ${r.member.role !== "voter" && html`<small>${r.member.role}: has no vote yet</small>`}` },
          { title: "Version", cell: (/** @type {MemberRow} */ r) => html`${r.reads?.version || "–"}${old(r) && html` <${Mark} tone="warn">older</${Mark}>`}` },
          { title: "Leads groups", minor: true, long: true, cell: (/** @type {MemberRow} */ r) => r.member.leads.join(", ") || "none" },
        ]} />
    </${Section}>`;
}

/** How many nodes the cluster can lose now.
 * @param {{ members: api.Member[] }} p */
function Endures({ members }) {
  const voters = members.filter((m) => m.role === "voter"), running = voters.filter((m) => m.running).length;
  const spare = running - (Math.floor(voters.length / 2) + 1);
  if (voters.length === 1) return html`<p class="state">One node by itself. Three survive the loss of any one: <code>understudy serve --join</code> adds more.</p>`;
  if (spare < 0) return html`<p class="state"><${Mark} tone="bad">No majority</${Mark}> ${running} of ${voters.length} nodes run: clients are served again as soon as one more does.</p>`;
  if (spare === 0) return html`<p class="state"><${Mark} tone="warn">No node to spare</${Mark}> ${running} of ${voters.length} nodes run: if one more is lost, clients are not served.</p>`;
  return html`<p class="state"><${Mark} tone="good">${spare === 1 ? "Any one node" : `Any ${spare} nodes`} may be lost</${Mark}> ${running} of ${voters.length} run.</p>`;
}

/** How far the cluster is on its way to a newer version; nothing where it is not.
 * @param {{ of: api.Upgrade }} p */
function Upgrading({ of: u }) {
  if (u.held_by.length > 0) return html`<p class="state"><${Mark} tone="warn">Upgrade under way</${Mark}> ${listed(u.held_by)} ${u.held_by.length === 1 ? "is" : "are"} still of an older version. Until all are upgraded, what is new is not used, and each node can go back.</p>`;
  if (u.level >= u.next) return null;
  return html`<p class="state"><${Mark} tone="warn">Upgrade to be finished</${Mark}> All nodes are of the newer version. ${u.at ? `It is final at ${time(u.at)}` : "It is final a day after the last one"}, or at once with <code>understudy upgrade finish</code>; until then each node can go back.</p>`;
}

function Groups() {
  /** @type {import("./live.js").Live<api.Group[]>} */
  const groups = useLive("groups");
  return html`
    <${Section} title="Groups" id="groups" aside=${html`<span class="quiet">each vhost lives in one; group 0 has the users</span>`}>
      <${Table} caption="Groups" rows=${groups.data} id=${(/** @type {api.Group} */ g) => String(g.group)}
        columns=${[
          { title: "Group", slim: true, cell: (/** @type {api.Group} */ g) => g.group },
          { title: "Leader", cell: (/** @type {api.Group} */ g) => (g.error ? html`<${Mark} tone="bad">stopped</${Mark}><small>${g.error}</small>` : g.leader ? `Node ${g.leader}` : html`<${Mark} tone="bad">none</${Mark}>`) },
          { title: "Voters", minor: true, cell: (/** @type {api.Group} */ g) => g.voters.join(", ") },
          { title: "Applied", number: true, cell: (/** @type {api.Group} */ g) => count(g.applied) },
          { title: "Log keeps", number: true, minor: true, cell: (/** @type {api.Group} */ g) => counted(g.last_index - g.first_index + 1, "entry", "entries") },
        ]} />
    </${Section}>`;
}

/** This cluster as a standby: what a take-over would lose now.
 * @param {{ link: api.Link }} p */
function Standby({ link }) {
  const ages = link.groups.map((g) => g.complete_age_seconds), known = ages.filter((a) => a !== null);
  const halted = link.groups.filter((g) => g.state === "halted");
  /** @type {import("./live.js").Live<api.Page>} */
  const sessions = useLive("sessions?page=1&page_size=1");
  return html`
    <div class=${"headline " + (halted.length ? "bad" : known.length < ages.length ? "unknown" : "good")}>
      <p class="verdict">${halted.length ? "This standby does not follow its source" : known.length < ages.length ? "This cluster is a standby" : html`A take-over now loses at most the last ${duration(Math.max(...known))}`}</p>
      ${halted[0]?.error && html`<p>${halted[0].error}</p>`}
      <p>It serves no clients and replays what its source does. ${sessions.data && `${counted(sessions.data.total_count, "named session")} would go on here.`}</p>
    </div>
    <${Section} title="What it has of its source" id="follows">
      <${Table} caption="Groups of the standby" rows=${link.groups} id=${(/** @type {api.LinkGroup} */ g) => String(g.group)}
        columns=${[
          { title: "Group", slim: true, cell: (/** @type {api.LinkGroup} */ g) => g.group },
          { title: "State", cell: (/** @type {api.LinkGroup} */ g) => html`<${Mark} tone=${({ halted: "bad", waiting: "warn", following: "good" })[g.state]}>${g.state}</${Mark}>${g.error && html`<small>${g.error}</small>`}` },
          { title: "Whole up to", number: true, cell: (/** @type {api.LinkGroup} */ g) => (g.complete_age_seconds === null ? "not known" : html`${duration(g.complete_age_seconds)}<small>ago</small>`) },
          { title: "Behind", number: true, cell: (/** @type {api.LinkGroup} */ g) => html`${counted(g.lag_entries, "entry", "entries")}<small>${duration(g.lag_seconds)}</small>` },
        ]} />
      <${Table} caption="Nodes of the source" rows=${link.sources} id=${(/** @type {api.LinkSource} */ s) => s.address} empty="No node of the source is known."
        columns=${[
          { title: "Node of the source", cell: (/** @type {api.LinkSource} */ s) => html`${s.address}${s.error && html`<small>${s.error}</small>`}` },
          { title: "Answered", number: true, cell: (/** @type {api.LinkSource} */ s) => (s.contact_age_seconds === null ? html`<${Mark} tone="warn">never</${Mark}>` : html`${duration(s.contact_age_seconds)}<small>ago</small>`) },
          { title: "Keeps its log", minor: true, long: true, cell: (/** @type {api.LinkSource} */ s) => (s.hold ? html`<${Keeps} of=${s.hold} />` : "–") },
        ]} />
    </${Section}>`;
}

/** What a node keeps of its log for a standby.
 * @param {{ of: api.LinkHold }} p */
const Keeps = ({ of: h }) => html`
  ${h.state === "lost" ? html`<${Mark} tone="bad">no longer</${Mark}>` : html`<${Amount} of=${bytes(h.held_bytes)} />`}
  <small>${h.state === "lost" ? "it needs a new seed" : h.left_bytes >= 0 ? html`room for <${Amount} of=${bytes(h.left_bytes)} /> more` : ""}${h.reason && ` ${h.reason}`}</small>`;

/** Whether somebody would take over, and how far behind it is.
 * @param {{ readers: api.LinkReader[] }} p */
function Follows({ readers }) {
  const near = readers.filter((r) => r.idle_seconds < silentSeconds);
  if (near.length === 0) return html`<p class="state"><${Mark} tone="warn">The standby is silent</${Mark}> Nobody has read here for ${readers.length ? duration(Math.min(...readers.map((r) => r.idle_seconds))) : "as long as this node runs"}. Another node may be asked instead.</p>`;
  const behind = Math.min(...near.map((r) => Math.max(0, ...r.positions.map((p) => p.behind_entries))));
  return html`<p class="state"><${Mark} tone="good">A standby follows</${Mark}> ${behind === 0 ? "It has everything." : `It is ${counted(behind, "entry", "entries")} behind.`}</p>`;
}

/** Who stands by for this cluster.
 * @param {{ link: api.Link }} p */
function Source({ link }) {
  const none = link.readers.length + link.holds.length === 0;
  return html`
    <${Section} title="Standby" id="standby">
      ${link.fenced && html`<p class="state"><${Mark} tone="bad">Fenced</${Mark}> Another cluster has taken over: ${link.fenced_reason}</p>`}
      ${link.split_brain_suspected && html`<p class="state"><${Mark} tone="bad">Two clusters may serve</${Mark}> ${link.split_brain_reason}</p>`}
      ${none ? html`
        <div class="empty"><p><strong>No standby follows this cluster.</strong> Its nodes survive the loss of a machine; a standby elsewhere survives the loss of them all.</p>
          <p class="quiet">Start a second cluster with <code>--standby --link-source</code> and this cluster's <code>--link</code> address; <code>understudy help serve</code> has the flags.</p></div>` : html`
        <${Follows} readers=${link.readers} />
        <p class="quiet">To hand over to it, open this page on the standby, or give <code>understudy link switchover</code> there.</p>
        <${Table} caption="Standbys" rows=${link.readers} id=${(/** @type {api.LinkReader} */ r) => r.name} empty="None has asked this node since it started."
          columns=${[
            { title: "Read by", cell: (/** @type {api.LinkReader} */ r) => html`<${Name} of=${r.name} />` },
            { title: "Behind", number: true, cell: (/** @type {api.LinkReader} */ r) => counted(Math.max(0, ...r.positions.map((p) => p.behind_entries)), "entry", "entries") },
            { title: "Asked", number: true, cell: (/** @type {api.LinkReader} */ r) => html`${duration(r.idle_seconds)}<small>ago</small>` },
          ]} />
        <${Table} caption="What the log keeps for standbys" rows=${link.holds} id=${(/** @type {api.LinkHold} */ h) => h.name} empty="The log is kept for none."
          columns=${[
            { title: "Log kept for", cell: (/** @type {api.LinkHold} */ h) => html`<${Name} of=${h.name} />` },
            { title: "Kept", number: true, cell: (/** @type {api.LinkHold} */ h) => html`<${Keeps} of=${h} />` },
            { title: "Silent for", number: true, minor: true, cell: (/** @type {api.LinkHold} */ h) => duration(h.silent_seconds) },
          ]} />`}
    </${Section}>`;
}
