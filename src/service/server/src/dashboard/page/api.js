// Sends requests to the node, with the API key if there is one. Without a majority, queries fall back to the node's local data.

import { queryString } from "./state.js";

/** Several clusters may be behind one proxy. */
export const KEY_ITEM = `hourmark-key:${location.pathname}`;
const RESPONSE_MS_MAX = 60_000;
/** These are codes and not statuses, because a proxy's 401 is not about an API key. */
const KEY_ERROR_CODES = ["key_required", "unknown_key", "key_expired", "not_allowed"];
/** With these statuses, a proxy says that it cannot reach the node. */
const PROXY_STATUSES = [502, 503, 504];
const SESSION_EXPIRED = "your session has expired";
/** A browser opens six connections to a host. The other two stay free for the health check. */
const READS_MAX = 4;

let readCount = 0;
/** @type {((value?: unknown) => void)[]} */
const waitingReads = [];

/** An error response. The status is 0 if there was no response. */
export class ApiError extends Error {
  /** @param {number} status @param {string} code @param {string} detail */
  constructor(status, code = "", detail = "the node is not responding") {
    super(detail);
    this.status = status;
    this.code = code;
    this.needsKey = KEY_ERROR_CODES.includes(code);
    /** The proxy in front of the node wants the user to sign in. */
    this.needsSession = status === 401 && !this.needsKey;
    /** The node serves no other host until it has an admin key. */
    this.needsAdminKey = code === "admin_key_required";
    /** The node's own errors have a code. */
    this.isUnreached = status === 0 || (!code && PROXY_STATUSES.includes(status));
    /** No other request would get through either. */
    this.affectsAll = this.isUnreached || status === 401 || this.needsAdminKey;
    this.isTransient = status === 0 || status === 429 || status >= 500;
  }
}

/** A browser may forbid storage. The key then lasts as long as the page. @template T @param {() => T} use */
export function withStorage(use) {
  try {
    return use();
  } catch {
    return undefined;
  }
}

export const session = {
  key: withStorage(() => sessionStorage.getItem(KEY_ITEM) ?? localStorage.getItem(KEY_ITEM)) ?? "",
  /** Why the node says that the cluster can confirm no query. @type {Outage | null | undefined} */
  outage: undefined,
  /** Whether the view has results from this node's own replicas, which may be behind. */
  isLocal: false,
  /** Whether `hourmark dev --demo` is still sending its history, so that an empty range means nothing. */
  isDemoLoading: false,
  /** How far the node's clock is ahead of the browser's. */
  clockOffsetMs: 0,
};

/** The signals of the requests whose results may lack quarantined events. @type {WeakSet<AbortSignal>} */
export const lacksQuarantined = new WeakSet();
/** The signals of the queries that have read local data. @type {WeakSet<AbortSignal>} */
export const readsLocalData = new WeakSet();

/** @param {string} key an empty key signs out @param {"tab" | "device"} scope */
export function storeKey(key, scope = "tab") {
  session.key = key;
  withStorage(() => {
    [sessionStorage, localStorage].forEach(storage => storage.removeItem(KEY_ITEM));
    if (key) (scope === "device" ? localStorage : sessionStorage).setItem(KEY_ITEM, key);
  });
}

/** Returns the node's URL, without the credentials that `fetch` would reject. */
export function serverUrl() {
  return new URL(".", location.origin + location.pathname);
}

/** Returns the time on the node. A wrong clock in the browser must not distort rates. */
export function serverNow() {
  return Date.now() + session.clockOffsetMs;
}

/**
 * Sends a request and returns the successful response.
 * @param {string} path @param {Params} params empty values are omitted @param {RequestInit} init
 * @throws {ApiError}
 */
export async function request(path, params, init) {
  const url = new URL(path, serverUrl());
  url.search ||= queryString(params);
  // With `X-Requested-With`, the node's 401 does not open the browser's login dialog, and a proxy can tell a query from a page load.
  const headers = new Headers({ Accept: "application/json", "X-Requested-With": "fetch", ...init.headers });
  if (session.key) headers.set("Authorization", `Bearer ${session.key}`);
  const signal = AbortSignal.any([AbortSignal.timeout(RESPONSE_MS_MAX), ...(init.signal ? [init.signal] : [])]);
  const response = await fetch(url, { ...init, headers, signal, redirect: "manual" }).catch(() => undefined);
  init.signal?.throwIfAborted();
  if (!response) throw new ApiError(0);
  // A node never redirects, but many proxies send every request without a session to their login form.
  if (response.type === "opaqueredirect") throw new ApiError(401, "", SESSION_EXPIRED);
  // The header has whole seconds, so a small offset is only rounding.
  const offsetMs = Date.parse(response.headers.get("Date") ?? "") - Date.now();
  session.clockOffsetMs = Math.abs(offsetMs) > 3000 ? offsetMs : 0;
  if (init.signal && response.headers.has("Hourmark-Lacks-Quarantined")) lacksQuarantined.add(init.signal);
  if (response.ok) return response;
  const problem = await response.json().catch(() => undefined);
  if (response.status === 401 && !KEY_ERROR_CODES.includes(problem?.code)) throw new ApiError(401, "", SESSION_EXPIRED);
  const { status } = response;
  const guess = PROXY_STATUSES.includes(status) ? "the proxy cannot reach the node" : "the response is unexpected; check your proxy";
  const detail = problem?.detail ?? `${guess} (HTTP ${status})`;
  const reason = problem?.errors?.[0]?.message ?? "";
  throw new ApiError(status, problem?.code, detail.includes(reason) ? detail : `${detail} (${reason})`);
}

/** Takes its turn among the view's requests. @param {string} path @param {Params} params @param {AbortSignal} [signal] */
export async function get(path, params, signal) {
  if (++readCount > READS_MAX) await new Promise(resolve => waitingReads.push(resolve));
  return getNow(path, params, signal).finally(() => {
    readCount--;
    waitingReads.shift()?.();
  });
}

/** @param {string} path @param {Params} params @param {AbortSignal} [signal] @returns {Promise<any>} */
export async function getNow(path, params, signal) {
  const response = await request(path, params, { signal });
  const body = await response.json().catch(() => undefined);
  signal?.throwIfAborted();
  if (!body) throw new ApiError(0, "", "the response is incomplete or not JSON; check your proxy");
  return body;
}

/**
 * Turns an error response into `undefined`, unless it affects all requests.
 * @template T @param {Promise<T>} response
 */
export function ifAvailable(response) {
  return response.catch(error => {
    if (error instanceof ApiError && !error.affectsAll) return undefined;
    throw error;
  });
}

/**
 * Returns a part that the view can do without.
 * @param {string} path @param {Params} params @param {Pick<Source<any>, "keepMs"> & {read?: typeof get}} options @returns {Source<any>}
 */
export function optionalSource(path, params = {}, { keepMs, read = get } = {}) {
  return { key: [path, params], isOptional: true, keepMs, load: signal => ifAvailable(read(path, params, signal)) };
}

/** Runs a query, on local data if the cluster cannot confirm it. @param {string} path @param {Params} params */
export async function query(path, params, signal = new AbortController().signal) {
  if (!session.outage && !readsLocalData.has(signal)) {
    try {
      return await get(path, params, signal);
    } catch (error) {
      if (!(error instanceof ApiError && error.code === "unavailable")) throw error;
    }
  }
  readsLocalData.add(signal);
  return get(path, { ...params, consistency: "local" }, signal);
}

/** Turns an error with this status into `undefined`. @template T @param {number} status @param {Promise<T>} response */
export function unless(status, response) {
  return response.catch(error => {
    if (error instanceof ApiError && error.status === status && !error.affectsAll) return undefined;
    throw error;
  });
}
