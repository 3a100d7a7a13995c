// The entry point: the login, and the frame around every page.

import { html, render, useEffect, useErrorBoundary, useRef, useState } from "./vendor.js";
import { time, visible } from "./format.js";
import { loginEnded, now, request, RequestError } from "./http.js";
import { setAutoRefresh, useFailure, useLive } from "./live.js";
import { href, useRoute } from "./router.js";
import { rightsOf, useViewer, ViewerContext } from "./viewer.js";
import { Alert, LoadError, Name } from "./components.js";
import { Notice, useAttempt, useOutcome } from "./actions.js";
import { HeaderStatus, shortName, tones, useHealth } from "./status.js";
import { Login } from "./login.js";
import { groups, resolve } from "./pages.js";

const rarely = { intervalMs: 15_000 }, recentMs = 60_000;

/** @typedef {{ user?: api.Whoami, endedAt?: number }} Session endedAt: when the server refused a login that was in use */

function App() {
  /** @type {import("./live.js").Live<api.Whoami>} */
  const first = useLive("whoami", { once: true });
  const [session, set] = useState(/** @type {Session | undefined} */ (undefined)); // undefined until the user logs in or out
  const { user, endedAt } = session ?? { user: first.data }, outcome = useOutcome();
  useEffect(() => {
    const end = () => user && set({ endedAt: now() });
    addEventListener(loginEnded, end);
    return () => removeEventListener(loginEnded, end);
  }, [user]);
  if (!first.path) return html`<main class="alone" role="status">${first.failed && `${first.failed} Retrying …`}</main>`;
  if (user) return html`<${Frame} user=${user} onLogout=${() => set({})} />`;
  // An action, such as an import, can end the login before its outcome is read.
  const result = endedAt && outcome && outcome.at > endedAt - recentMs ? outcome : undefined;
  return html`<${Login} ended=${!!endedAt} outcome=${result} onLogin=${(/** @type {api.Whoami} */ user) => set({ user })} />`;
}

/** @param {{ onDone: () => void }} p */
function Logout({ onDone }) {
  const { busy, error, attempt } = useAttempt();
  const logOut = () => attempt(async () => {
    /** @type {api.Redirect | undefined} */
    const provider = await request("login", { method: "DELETE", changes: false }); // it can safely be repeated
    if (provider) location.assign(provider.url); // to end the session there too
    onDone();
  });
  return html`
    <button type="button" class="link" disabled=${busy} onClick=${logOut}>Log out</button>
    <${Alert} of=${error && `The logout has failed, so try again. ${error}`} />`;
}

/** @param {{ user: api.Whoami, onLogout: () => void }} p */
function Frame({ user, onLogout }) {
  const route = useRoute(), health = useHealth(), failure = useFailure();
  const [paused, setPaused] = useState(false);
  useEffect(() => () => setAutoRefresh(true), []);
  /** @type {import("./live.js").Live<api.Vhost[]>} */
  const vhosts = useLive("vhosts?columns=name", rarely);
  /** @type {import("./live.js").Live<api.Permission[]>} */
  const permissions = useLive("whoami/permissions", rarely);
  const viewer = {
    ...rightsOf(user), readOnly: health.status !== undefined && health.status.role !== "primary",
    vhosts: vhosts.data?.map((v) => v.name) ?? [], permissions: permissions.data ?? [], historySeconds: health.status?.history_seconds,
  };
  function togglePause() {
    setAutoRefresh(paused);
    setPaused(!paused);
  }
  const warning = paused ? "Auto-refresh is off, so the data on this page is out of date."
    : failure && `The data on this page is from ${time(failure.since)}. ${failure.reason} Retrying …`;
  // In a stale frame, the style sheet turns everything green to grey.
  return html`
    <${ViewerContext.Provider} value=${viewer}>
      <div class=${warning || health.stale ? "stale" : ""}>
        <${Header} route=${route} health=${health} tags=${user.tags} onLogout=${onLogout} />
        <${Main} route=${route} health=${health} />
        <footer class="bottom"><label class="check"><input type="checkbox" checked=${!paused} onChange=${togglePause} />Auto-refresh</label></footer>
        <aside class="messages" aria-label="Notifications"><${Notice} /><p class="outage" role="status">${warning}</p></aside>
      </div>
    </${ViewerContext.Provider}>`;
}

/** @param {{ route: import("./router.js").Route, health: import("./status.js").Health, tags: string[], onLogout: () => void }} p */
function Header({ route, health, tags, onLogout }) {
  const viewer = useViewer(), { group } = resolve(route.path), problems = health.status?.problems ?? [];
  /** @type {import("./live.js").Live<api.Name>} */
  const cluster = useLive("cluster-name", rarely);
  const skip = (/** @type {Event} */ e) => {
    e.preventDefault();
    document.getElementById("main")?.focus();
  };
  return html`
    <header class="top">
      <a class="skip" href="#main" onClick=${skip}>Skip to content</a>
      <div class="identity">
        <a class="brand" href="#/"><img src="static/icon.svg" alt="" width="22" height="22" /><${Name} of=${shortName(cluster.data?.name ?? "Understudy")} /></a>
        <${HeaderStatus} health=${health} />
      </div>
      <nav aria-label="Main">
        ${groups.filter((g) => !g.needs || viewer[g.needs]).map((g) => html`
          <a key=${g.title} href=${href([g.pages[0].name])} aria-current=${g === group ? "page" : undefined}>
            ${g.title}${g.title === "Problems" && problems.length > 0 && html`<span class=${"count " + tones[problems[0].severity]}>${problems.length}</span>`}
          </a>`)}
      </nav>
      <div class="user">
        <span title=${`Tags: ${tags.join(", ")}`}><span class="unseen">Logged in as </span><${Name} of=${viewer.name} /></span>
        <${Logout} onDone=${onLogout} />
      </div>
    </header>`;
}

/** @param {{ route: import("./router.js").Route, health: import("./status.js").Health }} p */
function Main({ route, health }) {
  const viewer = useViewer(), { group, page, View } = resolve(route.path), key = route.path.join("\n");
  const main = useRef(/** @type {HTMLElement | null} */ (null)), first = useRef(true);
  useEffect(() => {
    document.title = [...route.path.slice(1).slice(-1).map(visible), page?.title ?? "Not found", "Understudy"].join(" · ");
    if (!first.current) {
      scrollTo(0, 0);
      main.current?.querySelector("h1")?.focus();
    }
    first.current = false;
  }, [key]);
  const content = () => {
    if (!group || !View) return html`<h1 tabindex="-1">Page not found</h1><p><a href="#/">Go to the overview</a></p>`;
    if (group.needs && !viewer[group.needs]) {
      const error = new RequestError(`It needs the ${group.needs === "admin" ? "administrator" : "monitoring"} tag.`, 403);
      return html`<h1 tabindex="-1">${group.title}</h1><${LoadError} error=${error} subject="this page" />`;
    }
    return html`
      ${group.pages.length > 1 && View === page?.views[0] && html`
        <header class="bar">
          <h1 tabindex="-1">${group.title}</h1>
          <nav class="tabs" aria-label=${group.title}>
            ${group.pages.map((p) => html`<a key=${p.name} href=${href([p.name])} aria-current=${p === page ? "page" : undefined}>${p.title}</a>`)}
          </nav>
        </header>`}
      <${View} route=${route} health=${health} />`;
  };
  return html`<main id="main" tabindex="-1" ref=${main}><${ErrorBoundary} key=${key}>${content()}</${ErrorBoundary}></main>`;
}

/** @param {{ children?: any }} p */
function ErrorBoundary({ children }) {
  const [error] = useErrorBoundary((e) => console.error(e));
  return !error ? children : html`
    <h1 tabindex="-1">This page failed</h1>
    <p>This is a bug in the web UI; the broker is not affected. ${String(error)}</p>
    <p><button type="button" onClick=${() => location.reload()}>Reload</button></p>`;
}

render(html`<${App} />`, /** @type {HTMLElement} */ (document.getElementById("page")));
