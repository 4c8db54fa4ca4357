// Grows the editor and its gutter with the text, and asks before leaving the page with uncommitted text.
"use strict";
const area = document.getElementById("content");
const gutter = document.querySelector(".gutter");
const countLines = () => area.value.split("\n").length;
const markedLines = countLines();
const warn = (event) => event.preventDefault();

function fit() {
  const lines = countLines();
  while (gutter.childElementCount <= lines) {
    gutter.appendChild(document.createElement("div")).textContent = gutter.childElementCount;
  }
  area.rows = gutter.childElementCount;
  // The marks belong to the lines of the last preview.
  gutter.classList.toggle("shifted", lines !== markedLines);
}

fit();
// A page without a query is the response to a form, so its text is not committed yet.
if (!location.search) addEventListener("beforeunload", warn);
area.addEventListener("input", () => {
  fit();
  addEventListener("beforeunload", warn);
});
area.form.addEventListener("submit", () => removeEventListener("beforeunload", warn));
