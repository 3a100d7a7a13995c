// The login form.

import { html, useEffect, useRef, useState } from "./vendor.js";
import { request, RequestError } from "./http.js";

const isLocalhost = ["localhost", "127.0.0.1", "[::1]"].includes(location.hostname);

/** @param {{ expired: boolean, onLogin: (user: api.Whoami) => void }} p */
export function Login({ expired, onLogin }) {
  const [error, setError] = useState("");
  const [busy, setBusy] = useState(false);
  const name = useRef(/** @type {HTMLInputElement | null} */ (null));
  const password = useRef(/** @type {HTMLInputElement | null} */ (null));
  useEffect(() => {
    document.title = "Log in · Understudy";
    name.current?.focus();
  }, []);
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
        <label>Username<input ref=${name} name="username" autocomplete="username" autocapitalize="none" spellcheck=${false} required /></label>
        <label>Password<input ref=${password} name="password" type="password" autocomplete="current-password" /></label>
        <button disabled=${busy}>${busy ? "Logging in …" : "Log in"}</button>
        <p class="error" role="alert">${error}</p>
        ${isLocalhost && !expired && html`
          <p class="quiet hint">A new node accepts <code>guest</code> with the password <code>guest</code>, from localhost only.
            A package installation has the user <code>admin</code> with the password that you chose.</p>`}
      </form>
    </main>`;
}

/** @param {unknown} error */
function explain(error) {
  if (!(error instanceof RequestError)) return "The node is unreachable. Check that it is running.";
  if (error.status !== 401) return error.message;
  return error.message === "Not management user"
    ? "This user has no access to the web UI. Give it a tag, such as monitoring."
    : "Wrong username or password.";
}
