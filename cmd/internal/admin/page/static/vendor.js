// The libraries in vendor/ are plain scripts that define globals. This module exports them, typed.

const globals = /** @type {any} */ (window);

/** @type {typeof import("preact")} */
const preact = globals.preact;
/** @type {typeof import("preact/hooks")} */
const hooks = globals.preactHooks;
/** @type {typeof import("htm").default} */
const htm = globals.htm;
/** @type {typeof import("uplot")} */
export const uPlot = globals.uPlot;

export const { createContext, render } = preact;
export const { useContext, useEffect, useErrorBoundary, useId, useLayoutEffect, useMemo, useReducer, useRef, useState } = hooks;

/** Turns a template into elements. Interpolated strings stay text. */
export const html = htm.bind(/** @type {any} */ (preact.h));
