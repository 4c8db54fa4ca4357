// Refreshes the page on every server event, and every five seconds to pick up node reports.
"use strict";
const main = document.getElementById("main");
const stale = document.getElementById("stale");
const live = document.getElementById("live");
let shown = main.innerHTML;
let since = new Date();
let isBusy = false;
let listening;
const changes = new BroadcastChannel("changes");

// Do not replace the content while the user is filling in a form or selecting text.
function isInUse() {
  return main.querySelector("form:focus-within") || !getSelection().isCollapsed;
}

function show(fresh) {
  const focused = main.querySelector("a:focus")?.href;
  shown = fresh.innerHTML;
  main.replaceChildren(...fresh.childNodes);
  if (focused) {
    ([...main.querySelectorAll("a")].find((link) => link.href === focused) ?? main).focus({ preventScroll: true });
  }
}

async function refresh() {
  if (isBusy || document.hidden || !live.control.checked) return;
  isBusy = true;
  let reason = "the server is not responding";
  try {
    const headers = { Accept: "text/html", "Ecconfigd-Refresh": "1" };
    const response = await fetch(location.href, { headers, signal: AbortSignal.timeout(10000) });
    reason = response.redirected ? "your session has expired; reload the page" : `the server returned ${response.status}`;
    if (!response.ok || response.redirected) throw new Error(reason);
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const fresh = page.getElementById("main");
    showLocalTimes(fresh);
    reason = "updates are paused while text is selected or a form is in use";
    if (fresh.innerHTML !== shown && isInUse()) throw new Error(reason);
    if (fresh.innerHTML !== shown) show(fresh);
    for (const link of page.querySelectorAll("#navigation a")) {
      document.querySelector(`#navigation .${link.className}`)?.replaceChildren(...link.childNodes);
    }
    document.title = page.title;
    since = new Date();
    stale.textContent = "";
  } catch {
    const message = `Last updated at ${formatLocal(since, "%T %Z")}: ${reason}.`;
    if (stale.textContent !== message) stale.textContent = message;
  }
  setTimeout(() => (isBusy = false), 500);
}

// Returns when the signal is aborted.
function listen(signal) {
  const events = new EventSource("/console/events");
  events.onmessage = () => {
    changes.postMessage(null);
    refresh();
  };
  return new Promise((resolve) => (signal.onabort = resolve)).then(() => events.close());
}

// A browser opens at most six connections to a server, and an event stream occupies one. So one visible page listens
// for all.
function listenWhileVisible() {
  listening?.abort();
  if (document.hidden) return;
  listening = new AbortController();
  const { signal } = listening;
  // The request is rejected if the page is hidden before it gets the lock.
  navigator.locks.request("events", { signal }, () => listen(signal)).catch(() => {});
}

live.hidden = false;
changes.onmessage = refresh;
setInterval(refresh, 5000);
document.addEventListener("visibilitychange", refresh);
document.addEventListener("visibilitychange", listenWhileVisible);
listenWhileVisible();
