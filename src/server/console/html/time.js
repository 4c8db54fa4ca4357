// Shows times in the browser's time zone, and lets date fields use it. Without this script, both are in UTC.
"use strict";
const localClock = new Intl.DateTimeFormat("en-US", {
  weekday: "short", year: "numeric", month: "2-digit", day: "2-digit",
  hourCycle: "h23", hour: "2-digit", minute: "2-digit", second: "2-digit", timeZoneName: "short",
});

function formatLocal(date, format) {
  const parts = Object.fromEntries(localClock.formatToParts(date).map((part) => [part.type, part.value]));
  const values = {
    "%F": `${parts.year}-${parts.month}-${parts.day}`,
    "%T": `${parts.hour}:${parts.minute}:${parts.second}`,
    "%R": `${parts.hour}:${parts.minute}`,
    "%a": parts.weekday,
    "%Z": parts.timeZoneName.replace("GMT", "UTC"),
  };
  return format.replace(/%./g, (directive) => values[directive]);
}

// live.js calls this for each update.
function showLocalTimes(root) {
  for (const element of root.querySelectorAll("[data-time]")) {
    const date = new Date(element.dataset.time * 1000);
    // A commit can claim any time.
    if (Number.isNaN(date.getTime())) continue;
    if (element.dataset.format) {
      element.textContent = formatLocal(date, element.dataset.format);
    } else {
      element.title = formatLocal(date, "%F %T %Z");
    }
  }
}

function useLocalZone(form) {
  const zone = localClock.resolvedOptions().timeZone;
  form.elements.zone.value = zone;
  form.elements.offset.value = -60 * new Date().getTimezoneOffset();
  for (const label of form.querySelectorAll(".zone")) label.textContent = zone;
}

showLocalTimes(document);
for (const { form } of document.querySelectorAll("input[name=zone]")) {
  const dates = [form.elements.since, form.elements.until];
  // The dates of a link keep their zone until they are edited, because the results on the page are for that zone.
  if (dates.every((field) => !field.defaultValue)) useLocalZone(form);
  for (const field of dates) field.addEventListener("input", () => useLocalZone(form));
}
