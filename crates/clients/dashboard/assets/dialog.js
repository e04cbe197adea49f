/**
 * Confirmation dialogs and notifications.
 * @module
 */

import { announce, h, render } from "./dom.js";
import { onRedraw, redraw } from "./redraw.js";
import { withErrors } from "./requests.js";
import { button } from "./ui.js";

/**
 * @typedef {{ title: string, content: () => Child, verb?: string, kind?: string,
 *   act?: () => Promise<void | string>, command?: () => string, isReady?: () => boolean, wide?: boolean }}
 * DialogOptions
 */

/** @type {{ options: DialogOptions, element: HTMLDialogElement, isBusy: boolean, error: string } | null} */
let dialog = null;

/**
 * Shows what will happen, and does it on confirmation. `command` is the equivalent CLI command. The swarm changes while
 * a dialog is open: `content` and `act` look up what they count.
 * @param {DialogOptions} options
 */
export function openDialog(options) {
  closeDialog();
  const element = document.createElement("dialog");
  element.className = options.wide ? "wide-dialog" : "";
  document.body.append(element);
  dialog = { options, element, isBusy: false, error: "" };
  element.addEventListener("close", () => {
    render(element);
    element.remove();
    if (dialog?.element === element) dialog = null;
  });
  drawDialog();
  element.showModal();
  const first = firstToFocus(element, options.kind === "bad");
  first?.focus();
  if (first instanceof HTMLInputElement) first.select();
}

/**
 * The element to focus in a new dialog: its first field, else the submit button, or Cancel for a destructive action.
 * @param {HTMLElement} element @param {boolean} isLoss @returns {HTMLElement | null}
 */
function firstToFocus(element, isLoss) {
  return (
    element.querySelector("[autofocus], input, textarea, select") ??
    (isLoss ? null : element.querySelector("[type=submit]:enabled")) ??
    element.querySelector(".dialog-end button")
  );
}

export function closeDialog() {
  dialog?.element.close();
}

onRedraw(drawDialog);
// A dialog belongs to the view that opened it.
addEventListener("hashchange", closeDialog);

function drawDialog() {
  if (!dialog) return;
  const { options, element, isBusy, error } = dialog;
  const mine = dialog;
  const submit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (mine.isBusy || !options.act || options.isReady?.() === false) return;
    mine.isBusy = true;
    mine.error = "";
    redraw();
    try {
      const said = await options.act();
      if (said) notify(said);
      if (dialog === mine) closeDialog();
    } catch (failure) {
      mine.error = failure instanceof Error ? failure.message : String(failure);
      if (dialog !== mine) notify(mine.error, "bad");
    }
    mine.isBusy = false;
    redraw();
  };
  const command = options.command?.();
  render(
    element,
    h(
      "form",
      { onsubmit: submit },
      h("h2", { id: "dialog-title" }, options.title),
      h("div", { class: "dialog-content" }, withErrors(options.content)),
      command && h("details", { class: "command" }, h("summary", null, "Equivalent command"), copyable(command)),
      error && h("p", { class: "error", role: "alert" }, error),
      isBusy && h("p", { class: "hint" }, "This has begun, and continues if you close the dialog."),
      h(
        "div",
        { class: "dialog-end" },
        // Ending a request does not undo what the daemon has done, so only what has not begun can be cancelled.
        button(options.act && !isBusy ? "Cancel" : "Close", closeDialog, { kind: "plain" }),
        options.act &&
          h(
            "button",
            {
              type: "submit",
              class: `button main ${options.kind ?? ""}`,
              disabled: isBusy || options.isReady?.() === false,
            },
            isBusy ? "…" : (options.verb ?? "OK"),
          ),
      ),
    ),
  );
  element.setAttribute("aria-labelledby", "dialog-title");
}

/**
 * A text with a button that copies it.
 * @param {string} text
 */
export function copyable(text) {
  return h(
    "div",
    { class: "copyable" },
    h("code", null, text),
    button("Copy", () => navigator.clipboard?.writeText(text).then(() => notify("Copied.")), { kind: "small" }),
  );
}

/** @type {{ text: string, kind: string, id: number }[]} */
let notifications = [];
let lastNotificationId = 0;

/**
 * Shows a short-lived notification.
 * @param {string} text @param {string} [kind]
 */
export function notify(text, kind = "") {
  const id = ++lastNotificationId;
  notifications.push({ text, kind, id });
  announce(text);
  setTimeout(
    () => {
      notifications = notifications.filter((note) => note.id !== id);
      redraw();
    },
    kind === "bad" ? 9000 : 4000,
  );
  redraw();
}

export function notificationList() {
  return h(
    "div",
    { class: "notes" },
    notifications.map((note) => h("p", { key: note.id, class: `note ${note.kind}` }, note.text)),
  );
}

/**
 * Runs an action without confirmation, and shows its outcome.
 * @param {() => Promise<any>} act @param {string} done
 */
export async function attempt(act, done) {
  try {
    await act();
    if (done) notify(done);
  } catch (error) {
    notify(error instanceof Error ? error.message : String(error), "bad");
  }
}
