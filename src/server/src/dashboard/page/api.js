// Asks the node, with the key if there is one. Without a majority it asks for what the node has itself.

/** Several clusters may stand behind one proxy. */
const KEY_ITEM = `hourmark-key:${location.pathname}`;
const ANSWER_MS_MAX = 60_000;

/** An answer other than 200, or with status 0 none at all. */
export class Refusal extends Error {
  /** @param {number} status @param {string} code @param {string} detail */
  constructor(status, code, detail) {
    super(detail);
    this.status = status;
    this.code = code;
  }
}

/** A browser may forbid storage; the key then lasts as long as the page. @template T @param {() => T} use */
function withStorage(use) {
  try {
    return use();
  } catch {
    return undefined;
  }
}

export const session = {
  key: withStorage(() => sessionStorage.getItem(KEY_ITEM) ?? localStorage.getItem(KEY_ITEM)) ?? "",
  /** Whether answers come from this node's own replicas, which may be behind. */
  isLocal: false,
  isProbing: false,
};

/** @param {string} key the empty one forgets it @param {boolean} outlastsTab */
export function keepKey(key, outlastsTab) {
  session.key = key;
  withStorage(() => {
    [sessionStorage, localStorage].forEach(storage => storage.removeItem(KEY_ITEM));
    if (key) (outlastsTab ? localStorage : sessionStorage).setItem(KEY_ITEM, key);
  });
}

/** Where the node is for this browser. Without a login in the address, which `fetch` would refuse. */
export function server() {
  return new URL(".", location.origin + location.pathname);
}

/** @param {string} path @param {Question} question @param {AbortSignal} [signal] @returns {Promise<any>} */
export async function get(path, question, signal) {
  const url = new URL(path, server());
  Object.entries(question)
    .filter(([, value]) => value !== "")
    .forEach(([name, value]) => url.searchParams.set(name, String(value)));
  // With `X-Requested-With` the node's 401 does not open the browser's dialog.
  const headers = new Headers({ Accept: "application/json", "X-Requested-With": "fetch" });
  if (session.key) headers.set("Authorization", `Bearer ${session.key}`);
  const limits = [AbortSignal.timeout(ANSWER_MS_MAX), ...(signal ? [signal] : [])];
  const response = await fetch(url, { headers, signal: AbortSignal.any(limits) }).catch(() => undefined);
  const body = await response?.json().catch(() => undefined);
  signal?.throwIfAborted();
  if (!response) throw new Refusal(0, "", "the node is not responding");
  if (response.ok && body) return body;
  throw new Refusal(response.status, body?.code ?? "", body?.detail ?? `unexpected HTTP ${response.status} response; check your proxy`);
}

/** A question about response times. @param {string} path @param {Question} question @param {AbortSignal} signal */
export async function ask(path, question, signal) {
  if (!session.isLocal) {
    try {
      return await get(path, question, signal);
    } catch (error) {
      if (!(error instanceof Refusal && error.code === "unavailable")) throw error;
      session.isLocal = true;
    }
  }
  probe();
  return get(path, { ...question, consistency: "local" }, signal);
}

/** Finds out on the side whether the majority is back: a question that waits for it in vain takes seconds. */
function probe() {
  if (session.isProbing) return;
  session.isProbing = true;
  get("v1/apps", { limit: 1 })
    // Beside nodes that are not updated there is a majority, and still no confirmed answer over many apps.
    .then(() => get("v1/top", { prefix: "~", limit: 1 }))
    .then(
      () => {
        session.isLocal = false;
      },
      () => {},
    )
    .finally(() => {
      session.isProbing = false;
    });
}

/** No answer instead of a refusal with this status. @template T @param {number} status @param {Promise<T>} answer */
export function unless(status, answer) {
  return answer.catch(error => {
    if (error instanceof Refusal && error.status === status) return undefined;
    throw error;
  });
}
