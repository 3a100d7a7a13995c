// The list of problems, and the warnings that an administrator has accepted.

import { html } from "./vendor.js";
import { lookUp, send } from "./http.js";
import { useViewer } from "./viewer.js";
import { Section } from "./components.js";
import { Action } from "./actions.js";
import { Problem, tones, Verdict } from "./status.js";

const parameter = "global-parameters/accepted-warnings";
const acceptable = ["port-without-tls", "guest", "not-encrypted"]; // the server ignores other ids in the parameter

/** Adds a problem's id to the accepted warnings, or removes it.
 * @param {string} id @param {boolean} accepted */
async function setAccepted(id, accepted) {
  const { value } = await lookUp(parameter) ?? {};
  const others = Array.isArray(value) ? value.filter((x) => x !== id) : [];
  return send("PUT", parameter, { value: accepted ? [...others, id] : others });
}

/** @param {api.Problem} p */
const keyOf = (p) => JSON.stringify([p.id, p.node, p.about]);

/** @param {{ health: import("./status.js").Health }} p */
export function Problems({ health }) {
  const { admin } = useViewer();
  const problems = health.status?.problems ?? [], accepted = health.status?.accepted ?? [];
  return html`
    <h1 tabindex="-1">Problems</h1>
    ${(problems.length === 0 || health.stale) && html`<${Verdict} health=${health} />`}
    <ul class="problems">
      ${problems.map((p) => html`
        <li key=${keyOf(p)} class=${"banner " + tones[p.severity]}>
          <${Problem} problem=${p} />
          ${admin && acceptable.includes(p.id) && html`
            <div class="actions"><${Action} title="Accept warning" run=${() => setAccepted(p.id, true)} notice="Warning accepted.">
              <p>This warning will no longer affect the cluster's status, for any user or monitor. It stays listed on this page.</p>
            </${Action}></div>`}
        </li>`)}
    </ul>
    ${accepted.length > 0 && html`
      <${Section} title="Accepted warnings" id="accepted">
        <ul class="problems">
          ${accepted.map((p) => html`
            <li key=${keyOf(p)} class="banner">
              <${Problem} problem=${p} />
              ${admin && html`<div class="actions"><${Action} title="Warn again" run=${() => setAccepted(p.id, false)} /></div>`}
            </li>`)}
        </ul>
      </${Section}>`}
    <p class="quiet">For monitors, <code>understudy problems --check</code> returns the same verdict as an exit code.</p>`;
}
