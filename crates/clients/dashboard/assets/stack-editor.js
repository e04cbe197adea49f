/**
 * The file of a stack: checked while it is typed, with what it would do, and deployed. What was typed stays until it
 * is deployed or discarded, even while other views are shown.
 * @module
 */

import { DASHBOARD_LABEL } from "./label-table.js";
import { filtersQuery, get, request, requestJson, splitJsonLines } from "./api.js";
import { invalidate } from "./cache.js";
import { notify } from "./dialog.js";
import { h } from "./dom.js";
import { highlighted } from "./highlight.js";
import { redraw } from "./redraw.js";
import { errorLine, errorText, nameError } from "./stack-errors.js";
import { changesOf, planPicture } from "./stack-plan.js";
import { servicesByStack } from "./swarm.js";
import { button, isAllowed, operatorButton } from "./ui.js";

const RECHECK_INTERVAL_MS = 3000;

const NO_FILE = "The client that deployed this stack has not stored its file. Paste it to update the stack.";
const FROM_COMMAND_LINE =
  "This file was deployed from the command line. The values of its variables, and the files that it names, are not stored with it.";

const EXAMPLE_FILE = `services:
  web:
    image: nginx:1.29
    ports: ["8080:80"]
    deploy:
      replicas: 2
`;

/**
 * `name` is that of the stack whose page this is, none for a new one. `mistake` is in the file, `refusal` is why a
 * deployment failed, `kept` is what the swarm has of the file.
 * @typedef {{ name: string, stack: string, file: string, variables: string, prune: boolean, plan: any, mistake: string,
 *   refusal: string, output: string[], kept: string | null, isChanged: boolean, isDeploying: boolean,
 *   atomic: boolean, isFromCommandLine?: boolean, isChecking?: boolean, timer?: ReturnType<typeof setTimeout> }} Editor
 */

/**
 * Files that are being written, by the page that they are on.
 * @type {Map<string, Editor>}
 */
const editors = new Map();

addEventListener("beforeunload", (event) => {
  if ([...editors.values()].some((editor) => editor.isChanged)) event.preventDefault();
});

/**
 * What a stack was deployed with, if that was done here.
 * @param {"stack" | "variables"} what @param {string} name
 */
async function keptText(what, name) {
  const found = await get("/configs?" + filtersQuery({ label: [`${DASHBOARD_LABEL}.${what}=${name}`] }));
  const newest = found.sort((/** @type {any} */ a, /** @type {any} */ b) => b.CreatedAt.localeCompare(a.CreatedAt))[0];
  if (!newest) return "";
  const bytes = Uint8Array.from(atob(newest.Spec.Data ?? ""), (char) => char.charCodeAt(0));
  return new TextDecoder().decode(bytes);
}

/**
 * The file of the last deployment, by any client. Viewers cannot read it, and a dockerd stores none.
 * @param {string} name @returns {Promise<string>}
 */
async function deployedFile(name) {
  if (!isAllowed("operates")) return "";
  return get(`/stacks/${encodeURIComponent(name)}/source`).catch((error) => {
    if (error.status !== 404) throw error;
    return "";
  });
}

/**
 * Checks what is typed, and requests its plan, once typing pauses.
 * @param {Editor} editor
 */
function checkLater(editor) {
  clearTimeout(editor.timer);
  editor.timer = setTimeout(async () => {
    const { file: text, stack, variables, prune } = editor;
    const isOld = () => editor.file !== text || editor.stack !== stack || editor.variables !== variables;
    editor.isChecking = true;
    try {
      const name = nameError(stack, []) ? "new" : stack || "new";
      const plan = text.trim() ? await requestJson("POST", "/stack/plan", { name, text, variables, prune }) : null;
      if (isOld()) return;
      if (!plan?.Error) editor.plan = plan;
      editor.mistake = errorText(plan?.Error ?? "");
    } catch (error) {
      editor.mistake = error instanceof Error ? error.message : String(error);
    } finally {
      editor.isChecking = false;
    }
    redraw();
  }, 350);
}

/**
 * Sets what was typed, and has it checked.
 * @param {Editor} editor @param {Partial<Editor>} values
 */
function change(editor, values) {
  Object.assign(editor, values, { isChanged: true, refusal: "" });
  redraw();
  checkLater(editor);
}

/** @param {string} name @returns {Editor} */
function openEditor(name) {
  /** @type {Editor} */
  const editor = {
    ...{ name, stack: name, file: name ? "" : EXAMPLE_FILE, variables: "", prune: false, plan: null, mistake: "" },
    ...{ refusal: "", output: [], kept: name ? null : "", isChanged: false, isDeploying: false, atomic: false },
  };
  editors.set(name, editor);
  if (!name) checkLater(editor);
  else
    Promise.all([keptText("stack", name), keptText("variables", name), deployedFile(name)]).then(
      ([typed, variables, deployed]) => {
        const file = deployed || typed;
        editor.kept = typed;
        editor.isFromCommandLine = file !== typed;
        if (!editor.isChanged) Object.assign(editor, { file, variables });
        checkLater(editor);
        redraw();
      },
      (error) => notify(error.message, "bad"),
    );
  return editor;
}

/** @param {string} name */
export function stackEditor(name) {
  const editor = editors.get(name) ?? openEditor(name);
  const attach = () => {
    // The cause of an error may be outside the file, such as a port in use or an election.
    const recheck = setInterval(() => {
      const shown = editors.get(name);
      if (shown?.mistake && !shown.isChecking && !document.hidden) checkLater(shown);
    }, RECHECK_INTERVAL_MS);
    const end = () => {
      clearInterval(recheck);
      // An unedited file is reloaded the next time.
      if (!editor.isChanged && !editor.isDeploying && editors.get(name) === editor) editors.delete(name);
    };
    return { end };
  };
  const warnings = /** @type {string[]} */ (editor.plan?.Warnings ?? []);
  return h(
    "div",
    { key: `editor-${name}`, class: "editor", attach },
    h(
      "div",
      { class: "editor-file" },
      !name && nameField(editor),
      editor.kept === "" &&
        name &&
        !editor.file &&
        h("p", { class: "hint" }, isAllowed("operates") ? NO_FILE : "The file is shown to operators."),
      editor.isFromCommandLine && h("p", { class: "hint" }, FROM_COMMAND_LINE),
      fileField(editor),
      warnings.map((warning, i) => h("p", { key: i, class: "hint" }, warning)),
      variablesField(editor),
    ),
    planPanel(editor),
    deployBar(editor),
  );
}

/** @param {Editor} editor */
function nameField(editor) {
  const mistake = nameError(editor.stack, editor.plan?.Services ?? []);
  const isTaken = !editor.isDeploying && servicesByStack().has(editor.stack);
  return h(
    "div",
    { class: "field" },
    h("label", { for: "stack-name" }, "Name"),
    h("input", {
      id: "stack-name",
      name: "stack",
      autofocus: true,
      placeholder: "shop",
      value: editor.stack,
      autocomplete: "off",
      "aria-invalid": mistake ? "true" : undefined,
      "aria-describedby": "name-mistake",
      oninput: (/** @type {any} */ event) => change(editor, { stack: event.target.value.trim() }),
    }),
    h(
      "p",
      { id: "name-mistake", class: mistake ? "error" : "hint" },
      mistake || (isTaken && "A stack with this name exists. It will be updated."),
    ),
  );
}

/**
 * The file with its line numbers.
 * @param {Editor} editor
 */
function fileField(editor) {
  const count = editor.file.split("\n").length;
  const wrong = editor.mistake ? errorLine(editor.file, editor.mistake) : 0;
  const scrollLayers = (/** @type {any} */ { target }) => {
    for (const layer of target.parentElement.querySelectorAll("pre"))
      layer.scrollTo(target.scrollLeft, target.scrollTop);
  };
  return h(
    "div",
    { class: "code" },
    h(
      "pre",
      { class: "numbers", "aria-hidden": "true" },
      Array.from({ length: count }, (_, i) =>
        h("span", { key: i, class: i + 1 === wrong ? "is-wrong" : "" }, `${i + 1}\n`),
      ),
    ),
    highlighted(editor.file),
    h("textarea", {
      "aria-label": "Stack file",
      "aria-invalid": editor.mistake ? "true" : undefined,
      "aria-describedby": "mistake",
      spellcheck: "false",
      autocapitalize: "off",
      wrap: "off",
      rows: Math.min(Math.max(count + 1, 14), 34),
      value: editor.file,
      oninput: (/** @type {any} */ event) => change(editor, { file: event.target.value }),
      onscroll: scrollLayers,
      onkeydown: indent,
    }),
  );
}

/**
 * Variables that the file names.
 * @param {Editor} editor
 */
const variablesField = (editor) =>
  h(
    "div",
    { class: "field" },
    h("label", { for: "stack-variables" }, "Variables"),
    h("textarea", {
      id: "stack-variables",
      name: "variables",
      rows: Math.min(Math.max(editor.variables.split("\n").length, 2), 12),
      spellcheck: "false",
      autocapitalize: "off",
      placeholder: "TAG=1.29",
      value: editor.variables,
      oninput: (/** @type {any} */ event) => change(editor, { variables: event.target.value }),
    }),
    h("p", { class: "hint" }, "Same format as an .env file. Refer to them as ${TAG}. They are stored with the stack."),
    h("p", { class: "hint" }, "All users can read the file and its variables. Keep passwords in external secrets."),
  );

/** @param {Editor} editor */
const planPanel = ({ plan, stack, mistake }) =>
  h(
    "div",
    { class: "editor-plan" },
    h("h2", null, "Planned changes"),
    plan
      ? h("div", { class: mistake ? "is-old" : "" }, planPicture(plan, stack || "new"))
      : h("p", { class: "quiet" }, "…"),
  );

/** @param {Editor} editor @param {"prune" | "atomic"} option @param {string} text */
const checkbox = (editor, option, text) =>
  h(
    "label",
    { class: "check-line" },
    h("input", {
      type: "checkbox",
      checked: editor[option],
      onchange: (/** @type {any} */ event) => change(editor, { [option]: event.target.checked }),
    }),
    text,
  );

/**
 * Stays at the bottom of the window, however long the file and its plan are.
 * @param {Editor} editor
 */
function deployBar(editor) {
  const { plan, stack, mistake, isDeploying } = editor;
  const changes = changesOf(plan);
  const isChanging = changes.some((change) => change.verb !== "keep");
  const deployText = isDeploying ? "Deploying …" : isChanging || !changes.length ? "Deploy" : "Deploy again";
  const isDisabled = Boolean(mistake || !stack || nameError(stack, plan?.Services ?? []) || !plan || isDeploying);
  const throwAway = () => {
    editors.delete(editor.name);
    redraw();
  };
  return h(
    "div",
    { class: "deploy-bar" },
    editor.output.length > 0 && h("pre", { class: "said", role: "log", tabindex: 0 }, editor.output.join("\n")),
    editor.refusal && h("p", { class: "error", role: "alert" }, editor.refusal),
    h(
      "p",
      { id: "mistake", class: mistake ? "error" : "quiet", role: "status" },
      mistake || (plan && "The file is valid."),
    ),
    checkbox(editor, "prune", "Prune objects that are not in the file"),
    checkbox(editor, "atomic", "Roll back on failure (atomic)"),
    h(
      "div",
      { class: "buttons" },
      operatorButton(deployText, () => deployStack(editor), { kind: "main", disabled: isDisabled }),
      editor.isChanged && !isDeploying && button("Discard changes", throwAway, { kind: "plain" }),
    ),
  );
}

/**
 * A new line begins where the last one did.
 * @param {KeyboardEvent} event
 */
function indent(event) {
  const area = /** @type {HTMLTextAreaElement} */ (event.target);
  if (event.key !== "Enter" || event.isComposing || event.ctrlKey || event.metaKey) return;
  const line = area.value.slice(0, area.selectionStart).split("\n").pop() ?? "";
  const space = (/^\s*(?:- )?/.exec(line)?.[0] ?? "").replace("-", " ") + (/:\s*$/.test(line) ? "  " : "");
  event.preventDefault();
  area.setRangeText("\n" + space, area.selectionStart, area.selectionEnd, "end");
  area.dispatchEvent(new Event("input", { bubbles: true }));
}

/** @param {Editor} editor */
async function deployStack(editor) {
  const { name, stack, file: text, variables, prune, atomic } = editor;
  Object.assign(editor, { isDeploying: true, output: [], refusal: "" });
  redraw();
  try {
    if (name) await refuseOthersChanges(editor);
    const answer = await request("POST", "/stack/deploy", { name: stack, text, variables, prune, atomic });
    let error = "The connection ended before the result arrived. See the stack's releases.";
    const onBytes = splitJsonLines((line) => {
      if (line.say) editor.output.push(line.say);
      if (line.done) error = "";
      if (line.error) error = line.error;
      redraw();
    });
    const reader = answer.body?.getReader();
    for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) onBytes(part.value);
    if (error) throw new Error(error);
    notify(`${stack} deployed.`);
    Object.assign(editor, { kept: text, isChanged: editor.file !== text || editor.variables !== variables });
    if (!name) {
      editors.delete(name);
      if (location.hash.startsWith("#/stacks/-")) location.hash = `#/stacks/${encodeURIComponent(stack)}`;
    }
  } catch (error) {
    editor.refusal = error instanceof Error ? error.message : String(error);
  }
  editor.isDeploying = false;
  // What was made stays, also where the rest failed.
  invalidate();
  checkLater(editor);
}

/**
 * Fails once if another user has deployed a different file since this one was opened.
 * @param {Editor} editor
 */
async function refuseOthersChanges(editor) {
  const kept = await keptText("stack", editor.name);
  if (kept === editor.kept || kept === editor.file) return;
  editor.kept = kept;
  throw new Error(
    "Another user has deployed this stack since you opened it. Discard your changes to see their file, or deploy again to overwrite it.",
  );
}
