/**
 * What deploys a stack without a user: its Git branch, its followed images and its expiry.
 * @module
 */

import { post, requestJson } from "./api.js";
import { invalidate, recentGet } from "./cache.js";
import { attempt, openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { dateText, shellQuote, shortId } from "./format.js";
import { badge, card, facts, formField, link, operatorButton, setUi, timeElement, ui } from "./ui.js";

/** No event reports a check or the progress of a build. */
const STATUS_POLL_SECONDS = 2;
const LIST_POLL_SECONDS = 30;

/** @type {{ [outcome: string]: string }} */
const TONES = { releasing: "soon", deployed: "good", failed: "bad" };

/** @param {string} stack */
const stackPath = (stack) => `/stacks/${encodeURIComponent(stack)}`;

/** @returns {string[]} the names of the stacks that follow Git, also those without a service */
export const gitStacks = () => recentGet("/stacks/git", "", LIST_POLL_SECONDS).data ?? [];

export const fromGitButton = () => operatorButton("From Git", connectRepository);

function connectRepository() {
  setUi({ stack: "", address: "", secret: "", file: "" });
  const typed = (/** @type {string} */ field) => ui[field].trim();
  const flag = (/** @type {string} */ name, /** @type {string} */ field) =>
    typed(field) ? `${name} ${shellQuote(typed(field))} ` : "";
  openDialog({
    title: "New stack from Git",
    verb: "Deploy",
    content: () => [
      formField("Name", "stack", { autofocus: true, required: true }),
      formField(
        "Repository",
        "address",
        { required: true, placeholder: "https://git.example.com/shop.git#main:deploy" },
        "URL#BRANCH:DIRECTORY. The branch and the directory are optional.",
      ),
      formField("Secret", "secret", {}, "The name of a secret with a token or an SSH key, for a private repository."),
      formField("Stack file", "file", { placeholder: "compose.yaml" }),
      h("p", null, "Every new commit is built and deployed. Whoever can push is as powerful as an operator."),
    ],
    isReady: () => Boolean(typed("stack") && typed("address")),
    command: () =>
      `skep stack deploy ${flag("--git", "address")}${flag("--git-secret", "secret")}${flag("-c", "file")}` +
      shellQuote(typed("stack") || "NAME"),
    act: async () => {
      const path = stackPath(typed("stack"));
      const source = {
        Address: typed("address"),
        Secret: typed("secret"),
        ComposeFiles: [typed("file")].filter(Boolean),
      };
      const accepted = await requestJson("PUT", `/api${path}/git`, source);
      invalidate();
      location.hash = `#${path}`;
      return ["The branch is being deployed.", ...accepted.Warnings].join(" ");
    },
  });
}

/**
 * Nothing for a stack that only users deploy.
 * @param {string} stack @returns {Child}
 */
export function automationCard(stack) {
  const { data } = recentGet(`${stackPath(stack)}/automation`, "", STATUS_POLL_SECONDS);
  if (!data) return null;
  const { Git: git, Images: images, Paused: paused, Expires: expires } = data;
  const isFollowing = Boolean(git) || images.length > 0;
  if (!isFollowing && !expires) return null;
  const action = (/** @type {string} */ text, /** @type {string} */ route, /** @type {string} */ done) =>
    operatorButton(text, () =>
      attempt(() => post(`${stackPath(stack)}/${route}`).then(() => invalidate(stackPath(stack))), done),
    );
  const showsLog = git?.Log.length > 0 && (git.Deploying || git.Attempt?.Outcome === "failed");
  return card(
    isFollowing ? "Automatic deployment" : "Preview",
    facts([
      ["Repository", git && h("code", null, git.Source.Address)],
      ["Last commit", git?.Attempt && lastCommit(stack, git.Attempt)],
      ["Warnings", git?.Attempt?.Warnings.length > 0 && git.Attempt.Warnings.map(warningLine)],
      ["Deploying", git?.Deploying && h("code", null, shortId(git.Deploying))],
      ["Last check", git?.Check && [timeElement(git.Check.Time * 1000), errorLine(git.Check.Error)]],
      ["Images", images.length > 0 && images.map(followedImage)],
      ["Paused", paused],
      ["Expires", expires && dateText(expires * 1000)],
    ]),
    showsLog && h("pre", { class: "said", tabindex: 0 }, git.Log.join("\n")),
    isFollowing &&
      h(
        "div",
        { class: "buttons" },
        git && !paused && action("Sync", "sync", "The branch is being deployed."),
        paused ? action("Resume", "resume", `${stack} is resumed.`) : action("Pause", "pause", `${stack} is paused.`),
      ),
  );
}

/** @param {string} error */
const errorLine = (error) => error && h("p", { class: "error" }, error.split("\n")[0]);

/** @param {string} warning */
const warningLine = (warning) => h("p", null, warning);

/** @param {{ Service: string, Rule: string, State: string }} image */
const followedImage = ({ Service, Rule, State }) => h("p", { key: Service }, `${Service} follows ${Rule}: ${State}`);

/** @param {string} stack @param {any} attempt @returns {Child} */
function lastCommit(stack, { Commit: commit, Outcome: outcome, Release: release, Error: error }) {
  return [
    h("code", null, shortId(commit.Id)),
    ` by ${commit.Author}: ${commit.Subject} `,
    badge(TONES[outcome] ?? "past", outcome),
    release && [" ", link(`#${stackPath(stack)}/releases/${release}`, `Release ${release}`)],
    errorLine(error),
  ];
}
