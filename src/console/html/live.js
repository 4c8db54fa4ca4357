// Keeps a page up to date: at each event of the server, and every five seconds for what nodes report.
"use strict";
const main = document.getElementById("main");
const stale = document.getElementById("stale");
const live = document.getElementById("live");
let shown = main.innerHTML;
let since = new Date();
let isBusy = false;

// Nothing is taken away from somebody who fills in a form or copies a text.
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
  let reason = "the server does not answer";
  try {
    const headers = { Accept: "text/html", "Ecconfigd-Refresh": "1" };
    const answer = await fetch(location.href, { headers, signal: AbortSignal.timeout(10000) });
    reason = answer.redirected ? "your session has ended; load the page again" : `the server answers ${answer.status}`;
    if (!answer.ok || answer.redirected) throw new Error(reason);
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    const fresh = page.getElementById("main");
    reason = "it is not updated while text is selected or a form is in use";
    if (fresh.innerHTML !== shown && isInUse()) throw new Error(reason);
    if (fresh.innerHTML !== shown) show(fresh);
    since = new Date();
    stale.textContent = "";
  } catch {
    const sentence = `This is as it was at ${since.toLocaleTimeString()}: ${reason}.`;
    if (stale.textContent !== sentence) stale.textContent = sentence;
  }
  setTimeout(() => (isBusy = false), 500);
}

live.hidden = false;
setInterval(refresh, 5000);
document.addEventListener("visibilitychange", refresh);
new EventSource("/console/events").onmessage = refresh;
