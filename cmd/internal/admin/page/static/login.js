// The login form.

import { html, useEffect, useRef, useState } from "./vendor.js";
import { request, RequestError } from "./http.js";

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

/** @param {{ expired: boolean, onLogin: (user: api.Whoami) => void }} p */
export function Login({ expired, onLogin }) {
  const [error, setError] = useState(signInError);
  const [providers, setProviders] = useState(/** @type {api.SignInOption[]} */ ([]));
  const [busy, setBusy] = useState(false);
  const name = useRef(/** @type {HTMLInputElement | null} */ (null));
  const password = useRef(/** @type {HTMLInputElement | null} */ (null));
  useEffect(() => {
    document.title = "Log in · Understudy";
    name.current?.focus();
    signInError = "";
    request("sign-in").then(setProviders, () => {}); // passwords work without the list
  }, []);
  /** @param {string} id */
  async function signIn(id) {
    setError("");
    try {
      const page = location.origin + location.pathname.replace(/[^/]*$/, "") + location.hash;
      /** @type {api.Redirect} */
      const { url } = await request("sign-in", { method: "POST", body: { id, page } });
      location.assign(url);
    } catch (x) {
      setError(x instanceof RequestError && x.status === 503 ? signInErrors.get("unavailable") ?? "" : explain(x));
    }
  }
  /** @param {Event} e */
  async function submit(e) {
    e.preventDefault();
    setBusy(true);
    setError("");
    try {
      onLogin(await request("login", { method: "POST", body: { username: name.current?.value, password: password.current?.value } }));
    } catch (x) {
      setBusy(false);
      setError(explain(x));
      if (x instanceof RequestError && x.status === 401) password.current?.select();
    }
  }
  return html`
    <main class="login">
      <form onSubmit=${submit}>
        <img src="static/icon.svg" alt="" width="40" height="40" />
        <h1>Understudy</h1>
        <p class="quiet">${expired ? "Your login has expired. Log in again to continue." : `Log in to ${location.host}`}</p>
        ${providers.map((p) => html`
          <button key=${p.id} type="button" onClick=${() => signIn(p.id)}>${titleOf(p, providers.length)}</button>`)}
        ${providers.length > 0 && html`<p class="quiet or">or</p>`}
        <label>Username<input ref=${name} name="username" autocomplete="username" autocapitalize="none" spellcheck=${false} required /></label>
        <label>Password<input ref=${password} name="password" type="password" autocomplete="current-password" /></label>
        <button class=${providers.length > 0 ? "second" : ""} disabled=${busy}>${busy ? "Logging in …" : "Log in"}</button>
        <p class="error" role="alert">${error}</p>
        ${isLocalhost && !expired && providers.length === 0 && html`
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

/** @param {unknown} error */
function explain(error) {
  if (!(error instanceof RequestError)) return "The node is unreachable. Check that it is running.";
  if (error.status !== 401) return error.message;
  return error.message === "Not management user"
    ? "This user has no access to the web UI. Give it a tag, such as monitoring."
    : "Wrong username or password.";
}
