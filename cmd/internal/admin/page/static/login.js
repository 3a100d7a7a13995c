// The login form.

import { html, useEffect, useRef } from "./vendor.js";
import { request, RequestError } from "./http.js";
import { useLive } from "./live.js";
import { Name, Status } from "./components.js";
import { useAttempt } from "./actions.js";

const isLocalhost = ["localhost", "127.0.0.1", "[::1]"].includes(location.hostname);

/** The texts for the causes with which a failed sign-in returns to this page. */
const signInErrors = new Map([
  ["expired", "The sign-in has expired, or was started in another window. Try again."],
  ["denied", "The identity provider refused the sign-in. The node's log has the reason."],
  ["unavailable", "The identity provider is unavailable. Try again, or log in with a password."],
  ["refused", "The provider's token was not accepted. The node's log has the reason."],
  ["untagged", "You have no access to the web UI. Ask for a scope such as tag:monitoring."],
]);

let signInError = signInErrors.get(new URLSearchParams(location.search).get("sign-in") ?? "") ?? "";
if (signInError) history.replaceState(null, "", location.pathname + location.hash);

/** @param {{ ended: boolean, outcome?: import("./actions.js").Outcome, onLogin: (user: api.Whoami) => void }} p
 * outcome: of the last action before the login ended */
export function Login({ ended, outcome, onLogin }) {
  const { busy, error, attempt } = useAttempt(signInError);
  /** @type {import("./live.js").Live<api.SignInOption[]>} */
  const { data: providers = [] } = useLive("sign-in", { once: true }); // passwords work without the list
  const name = useRef(/** @type {HTMLInputElement | null} */ (null));
  const password = useRef(/** @type {HTMLInputElement | null} */ (null));
  useEffect(() => {
    document.title = "Log in · Understudy";
    name.current?.focus();
    signInError = "";
  }, []);
  /** @param {string} id */
  const signIn = (id) => attempt(async () => {
    const page = location.origin + location.pathname.replace(/[^/]*$/, "") + location.hash;
    /** @type {api.Redirect} */
    const { url } = await request("sign-in", { method: "POST", body: { id, page }, changes: false }).catch((refusal) => {
      throw refusal.status === 503 ? new RequestError(signInErrors.get("unavailable") ?? "") : refusal;
    });
    location.assign(url);
  });
  /** @param {Event} e */
  function submit(e) {
    e.preventDefault();
    const body = { username: name.current?.value, password: password.current?.value };
    attempt(() => request("login", { method: "POST", body, changes: false }).then(onLogin, (refusal) => {
      if (refusal.status !== 401) throw refusal;
      password.current?.select();
      throw new RequestError(refusal.message === "Not management user"
        ? "This user has no access to the web UI. Give it a tag, such as monitoring." : "Wrong username or password.");
    }));
  }
  return html`
    <main class="login">
      <form onSubmit=${submit}>
        <img src="static/icon.svg" alt="" width="40" height="40" />
        <h1>Understudy</h1>
        ${outcome?.text && html`<${Status} tone=${outcome.failed ? "bad" : "good"} label=${outcome.failed ? "Failed" : "Done"}><${Name} of=${outcome.text} /></${Status}>`}
        <p class="quiet">${ended ? "Your login has ended. Log in again to continue." : `Log in to ${location.host}`}</p>
        ${providers.map((p) => html`
          <button key=${p.id} type="button" onClick=${() => signIn(p.id)}>${titleOf(p, providers.length)}</button>`)}
        ${providers.length > 0 && html`<p class="quiet or">or</p>`}
        <label>Username<input ref=${name} name="username" autocomplete="username" autocapitalize="none" spellcheck=${false} required /></label>
        <label>Password<input ref=${password} name="password" type="password" autocomplete="current-password" /></label>
        <button class=${providers.length > 0 ? "second" : ""} disabled=${busy}>${busy ? "Logging in …" : "Log in"}</button>
        <p class="error" role="alert">${error}</p>
        ${isLocalhost && !ended && providers.length === 0 && html`
          <p class="quiet hint">A new node accepts <code>guest</code> with the password <code>guest</code>, from localhost only.
            A package installation has the user <code>admin</code> with the password that you chose.</p>`}
      </form>
    </main>`;
}

/** @param {api.SignInOption} provider @param {number} count of providers */
function titleOf({ id, label }, count) {
  const name = label || (count > 1 ? id : "");
  return name ? `Log in with ${name}` : "Log in with single sign-on";
}
