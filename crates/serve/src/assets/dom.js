// Elements of the page. Everything that came from outside becomes text, never markup.

/** Replaces the controls that would change the direction of the text after them with their escape sequences. */
const harmless = (text) => text.replace(/[\u202a-\u202e\u2066-\u2069]/g, (control) => `\\u${control.charCodeAt(0).toString(16)}`);

/** Makes an element: `make("p", {class: "x", onclick: f}, "text", child)`. */
export function make(tag, properties = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (value === undefined || value === null || value === false) continue;
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (name === "colour") element.style.setProperty("--colour", value);
    else if (name === "title") element.title = harmless(value);
    else element.setAttribute(name, value === true ? "" : value);
  }
  const present = children.filter((child) => child !== undefined && child !== null);
  element.append(...present.map((child) => typeof child === "string" ? harmless(child) : child));
  return element;
}

/** The parts of a sentence, with the text between backticks as code. */
export const prose = (text) => text.split(/`([^`]+)`/).map((part, index) => make(index % 2 ? "code" : "span", {}, part));

/** What went wrong with a question. If it says where in the expression: its line, with a mark under the place. */
export function failure({ message, query }) {
  const [, line, column, why] = /(\d+):(\d+): parse error: ([^]*)$/.exec(message) ?? [];
  const text = query?.split("\n")[line - 1];
  if (text === undefined) return make("p", { class: "error", role: "alert" }, message);
  // A tab stays one, so that the mark stands under its character.
  const before = [...text].slice(0, column - 1).map((character) => character === "\t" ? "\t" : " ").join("");
  const caret = make("span", {}, "^");
  const code = make("pre", {}, `${text}\n${before}`, caret);
  // A long line scrolls, and must show its mark.
  requestAnimationFrame(() => { code.scrollLeft = caret.offsetLeft - code.offsetLeft - code.clientWidth / 2; });
  return make("div", { class: "error", role: "alert" }, make("p", {}, why), code);
}

/** What is to be said of answers, each text once: the first line of it, and all on a click. */
export function notes(answers) {
  const all = (name) => [...new Set(answers.flatMap((one) => one?.[name] ?? []))];
  const [warnings, infos] = [all("warnings"), all("infos")];
  const texts = [...warnings, ...infos].map((text) => text.replace(/^PromQL (warning|info): /, ""));
  if (texts.length === 0) return null;
  const more = texts.length > 1 ? ` (and ${texts.length - 1} more)` : "";
  return make("details", { class: warnings.length ? "notes warning" : "notes" },
    make("summary", {}, `${warnings.length ? "⚠" : "ⓘ"} ${texts[0]}${more}`), ...texts.map((text) => make("p", {}, text)));
}

/** @type {(id: string) => HTMLElement} */
export const byId = (id) => document.getElementById(id);

/** Makes a table. Each heading is its text, its class and its tooltip. */
export function tableOf(headings, body) {
  const cells = headings.map(([text, kind, title]) => make("th", { scope: "col", class: kind, title }, text));
  return make("table", {}, make("thead", {}, make("tr", {}, ...cells)), body);
}

/** Moves the focus to `input` when `key` is pressed outside of any text field. */
export function onShortcut(key, input) {
  addEventListener("keydown", (event) => {
    const isTyping = /^(input|textarea|select)$/i.test(document.activeElement?.tagName ?? "");
    if (event.key !== key || isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    input.focus();
    input.select();
  });
}

/** Sets a text, only if it is another one: screen readers read what changes. */
export function say(element, text) {
  const shown = harmless(text);
  if (element.textContent !== shown) element.textContent = shown;
}

let colours = new Map();

/** A colour of the style sheet, as the theme in force has it. */
export function colour(name) {
  if (!colours.has(name)) {
    colours.set(name, getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim());
  }
  return colours.get(name);
}

export const forgetColours = () => { colours = new Map(); };

/** The colour of the n-th series. */
export const seriesColour = (index) => colour(`series-${index % 8}`);
